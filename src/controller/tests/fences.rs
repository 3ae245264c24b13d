//! The fence of a switchover from replica 1 to replica 2.

use super::*;
use crate::controller::decisions::fence::{self, Progress};
use crate::controller::request::SyncStateSet;

/// Has set epoch 1.
fn started() -> ControlledGroup {
    fence::start(&three(), 2, 0, fence::limit(ms(10_000))).group
}

fn propose(master_epoch: i32, members: &[i64], epoch: i32) -> Option<ControlledGroup> {
    let set = SyncStateSet { members: members.iter().copied().collect(), epoch };
    let decision =
        Fleet::new(1, &started()).ask(&GroupRequest::AlterSet { master: 1, master_epoch, set }, &[]);
    assert_ne!(decision.reply.code, 0);
    Some(decision.update?.group)
}

fn at(id: i64, idle: u64, max_offset: i64) -> Sighting {
    let sighting = heard(id, idle);
    Sighting { heartbeat: Heartbeat { max_offset, ..sighting.heartbeat }, ..sighting }
}

#[test]
fn only_a_proposal_with_both_current_epochs_confirms_the_fence() {
    let fleet = Fleet::new(1, &started());
    for request in [GroupRequest::ReplicaInfo, GroupRequest::Elect(3)] {
        let decision = fleet.ask(&request, &[heard(1, 0)]);
        assert!(
            decision.update.is_none() && String::from_utf8_lossy(&decision.reply.body).contains("[-2,1,2,3]")
        );
    }
    assert_eq!([propose(1, &[1, 2, 3], 0), propose(0, &[1, 2, 3], 1)], [None, None]);
    assert!(propose(1, &[1, 2, 3], 1).unwrap().notes.fence.unwrap().is_confirmed);
}

#[test]
fn winner_must_reach_the_masters_second_heartbeat() {
    let mut fleet = Fleet::new(1, &propose(1, &[1, 2, 3], 1).unwrap());
    for (time, master, winner) in [
        (0, at(1, 100, 100), 100),
        (900, at(1, 0, 100), 100),
        (1_800, at(1, 800, 100), 100),
        (1_900, at(1, 0, 200), 199),
    ] {
        assert_eq!(fleet.decide(NOW + time, &[master, at(2, 0, winner)]), [], "{time}");
    }
    assert_eq!(fleet.decide(NOW + 2_900, &[at(1, 0, 300), at(2, 0, 200)]), [Some(2)]);
}

#[test]
fn abort_tells_the_real_set_in_a_new_set_epoch() {
    let told = |group: ControlledGroup| {
        (group.master_epoch, Vec::from_iter(fence::told_set(&group)), group.set_epoch)
    };
    for epoch in [0, 1] {
        assert_eq!(told(propose(1, &[-2, 1, 3], epoch).unwrap()), (1, vec![1, 3], 2));
    }
    let running = [heard(1, 0), heard(2, 0)];
    let at_new_leader = |group: &ControlledGroup, unix_ms| {
        Fleet::new(1, group)
            .apply(&running, |seen| Progress::default().advance(seen, None, ms(NOW), unix_ms))
            .map(|update| told(update.group))
    };
    assert_eq!(at_new_leader(&started(), 19_999), None);
    assert_eq!(at_new_leader(&started(), 20_000), Some((1, vec![1, 2, 3], 2)));
    let mut fleet = Fleet::new(1, &started());
    let restarted = fleet.register(2, address(2), &running[..1]).update.unwrap().group;
    assert_eq!(at_new_leader(&restarted, 0), Some((1, vec![1, 2, 3], 2)));
    assert_eq!(fleet.decide(NOW, &running), []);
    assert_eq!(fleet.decide(NOW + 20_000, &running), [Some(1)], "the wall clock stands still");
}

#[test]
fn loss_of_the_master_ends_the_fence() {
    let mut fleet = Fleet::new(1, &started());
    assert_eq!(fleet.decide(NOW, &[closed(1), heard(3, 0)]), [Some(3)]);
    assert_eq!(fleet.register(1, address(1), &[]).update.unwrap().group.notes.fence, None);
}

#[test]
fn master_that_polls_rarely_gets_more_time() {
    let mut fleet = Fleet::new(1, &fence::start(&three(), 2, 0, fence::limit(ms(65_000))).group);
    let decided = [0, 74_999, 75_000].map(|time| fleet.decide(NOW + time, &[heard(1, 0), heard(2, 0)]).len());
    assert_eq!(decided, [0, 0, 1]);
}
