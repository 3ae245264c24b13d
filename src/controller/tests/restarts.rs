//! Replicas that return with less than they had.

use super::*;

/// A replica that has just returned with a log of this length.
fn back(id: i64, max_offset: i64) -> Sighting {
    let sighting = heard(id, 0);
    Sighting { heartbeat: Heartbeat { max_offset, ..sighting.heartbeat }, steady: ms(0), ..sighting }
}

/// Sends code 1003 for each of the replicas.
fn restart(group: ControlledGroup, ids: &[i64], running: &[Sighting]) -> ControlledGroup {
    ids.iter().fold(group, |group, id| {
        Fleet::new(1, &group).register(*id, address(*id), running).update.unwrap().group
    })
}

#[test]
fn unbroken_member_replaces_a_master_that_returns_before_its_timeout() {
    let group = restart(three(), &[2, 1], &[heard(1, 4_000), heard(3, 0)]);
    assert_eq!((group.master, group.master_epoch, group.notes.is_empty()), (Some(3), 2, true));
    let delayed = Fleet::new(1, &three()).register(1, address(1), &[heard(1, 500), heard(2, 0)]);
    assert!(delayed.update.is_none());
}

#[test]
fn restarted_slave_ranks_last_until_it_has_caught_up() {
    let mut fleet = Fleet::new(1, &restart(three(), &[2], &[heard(1, 0)]));
    assert_eq!(fleet.elect(2, &[closed(1), heard(2, 0), heard(3, 0)]), Some((3, 2)));
    assert_eq!(fleet.decide(NOW, &[heard(1, 0), heard(2, 4_000), back(2, 99)]), []);
    assert_eq!(fleet.decide(NOW, &[heard(1, 0), back(2, 100)]), [Some(1)]);
}
