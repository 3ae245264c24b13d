//! Changes of the SyncStateSet.

use super::{Fleet, heard, three};
use crate::controller::request::{GroupRequest, SyncStateSet};
use storage::controller::ControlledGroup;

/// Sends a request to a group with this set in set epoch 5, of which only the master is alive. Returns the new set
/// epoch, or the code of the refusal.
fn set_epoch_after(set: &[i64], request: &GroupRequest) -> Result<i32, i32> {
    let group = ControlledGroup { sync_state_set: set.iter().copied().collect(), set_epoch: 5, ..three() };
    let decision = Fleet::new(1, &group).ask(request, &[heard(1, 0)]);
    decision.update.map(|update| update.group.set_epoch).ok_or(decision.reply.code)
}

fn alter(master: i64, master_epoch: i32, members: &[i64], epoch: i32) -> GroupRequest {
    let set = SyncStateSet { members: members.iter().copied().collect(), epoch };
    GroupRequest::AlterSet { master, master_epoch, set }
}

#[test]
fn only_cleaning_a_member_raises_the_set_epoch() {
    for (ids, expected) in [(&[2][..], 6), (&[1], 6), (&[3], 5), (&[], 5)] {
        let clean = GroupRequest::Clean { ids: ids.iter().copied().collect(), even_if_alive: true };
        assert_eq!(set_epoch_after(&[1, 2], &clean), Ok(expected), "{ids:?}");
    }
}

#[test]
fn only_new_members_must_be_alive() {
    assert_eq!(set_epoch_after(&[1, 2, 3], &alter(1, 1, &[1, 2], 5)), Ok(6));
}

/// The codes and remarks are Java's.
#[test]
fn refused_newcomer_is_left_out_of_a_new_set_epoch() {
    let group = ControlledGroup { sync_state_set: [1].into(), set_epoch: 5, ..three() };
    for (members, epoch, code, why, expected) in [
        (&[1, 3][..], 5, 2006, "{3} don't alive", &[1][..]),
        (&[1, 2, 3], 5, 2006, "{3} don't alive", &[1, 2]),
        (&[1, 9], 5, 2003, "{9} don't exist", &[1]),
        (&[-2, 1, 2, 3], 5, 2003, "{-2} don't exist", &[1, 2]),
        (&[1, 3, 9], 9, 2003, "{9} don't exist", &[1, 3]),
    ] {
        let request = alter(1, 1, members, epoch);
        let decision = Fleet::new(1, &group).ask(&request, &[heard(1, 0), heard(2, 0)]);
        let remark = format!("Rejecting alter syncStateSet request because the replicas {why}");
        assert_eq!((decision.reply.code, decision.reply.remark.as_deref()), (code, Some(&*remark)));
        let after = decision.update.unwrap().group;
        assert_eq!((Vec::from_iter(after.sync_state_set), after.set_epoch), (expected.to_vec(), epoch + 1));
    }
}

#[test]
fn master_with_a_later_set_epoch_corrects_the_set() {
    for members in [&[1][..], &[1, 2], &[1, 3]] {
        assert_eq!(set_epoch_after(&[1, 2], &alter(1, 1, members, 9)), Ok(10), "{members:?}");
    }
    for (request, code) in [
        (alter(2, 1, &[2], 9), 2002),
        (alter(1, 0, &[1], 9), 2000),
        (alter(1, 1, &[1], 4), 2001),
        (alter(1, 1, &[1], i32::MAX), 2001),
        (alter(1, 1, &[2], 9), 2013),
    ] {
        assert_eq!(set_epoch_after(&[1, 2], &request), Err(code), "{request:?}");
    }
}
