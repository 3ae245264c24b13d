//! A master whose heartbeats show an earlier epoch, because its own began at the same offset.

use super::*;
use crate::controller::decisions::restarts::{self, RestartRisk};
use crate::controller::decisions::shortfall;
use storage::controller::{Candidate, Decided, Election, ElectionReason};

const ELECTED_FOR: u64 = 60_000;

/// Replica 1 has won epoch 5 with an empty log, a minute ago.
fn after_drill(change: impl FnOnce(&mut ControlledGroup)) -> Fleet {
    let mut group = ControlledGroup { master_epoch: 5, sync_state_set: [1, 2].into(), ..three() };
    group.replicas.remove(&3);
    group.notes.elected = Some(Decided { revision: 1, unix_ms: NOW - ELECTED_FOR });
    change(&mut group);
    let mut fleet = Fleet { unix_ms: NOW, ..Fleet::new(1, &group) };
    let election = Election {
        id: 1,
        address: address(1),
        master_epoch: 5,
        reason: ElectionReason::Designated,
        is_unclean: false,
        candidates: vec![Candidate { id: 1, epoch: 3, max_offset: 0, priority: 0, is_in_sync: true }],
    };
    fleet.update(0, group, GroupChange::MasterElected(election));
    fleet
}

fn with_log(sighting: Sighting, epoch: i32, offset: i64) -> Sighting {
    let heartbeat = Heartbeat { epoch, max_offset: offset, confirmed: Some(offset), ..sighting.heartbeat };
    Sighting { heartbeat, ..sighting }
}

fn is_short(fleet: &Fleet, master: &[Sighting]) -> bool {
    let sightings = [master, &[with_log(heard(2, 0), 3, 100)]].concat();
    fleet.apply(&sightings, |seen| shortfall::of(seen, 2)).is_some()
}

#[test]
fn confirmed_offset_counts_if_it_has_arrived_since_the_election() {
    let (fleet, level) = (after_drill(|_| {}), with_log(closed(1), 3, 100));
    assert!(is_short(&fleet, &[with_log(closed(1), 3, 101)]));
    assert!(is_short(&fleet, &[level.clone(), with_log(closed_for(1, ELECTED_FOR - 1), 3, 500)]));
    assert!(!is_short(&fleet, &[level, with_log(closed_for(1, ELECTED_FOR), 3, 500)]), "a tail that was cut");
}

#[test]
fn delayed_heartbeat_does_not_count_beside_one_of_a_later_epoch() {
    for epoch in [3, 5] {
        let master = [with_log(closed_for(1, 5_000), epoch, 100), with_log(closed(1), 2, 500)];
        assert!(!is_short(&after_drill(|_| {}), &master), "epoch {epoch}");
    }
}

#[test]
fn clock_that_is_set_back_hides_no_shortfall() {
    assert!(is_short(&Fleet { unix_ms: 0, ..after_drill(|_| {}) }, &[with_log(closed(1), 3, 101)]));
}

#[test]
fn power_cut_that_takes_the_last_epoch_entry_hides_nothing() {
    let returned = with_log(heard(1, 0), 2, 50);
    let fleet = after_drill(|group| group.notes.restarted = [1].into());
    for epoch in [3, 5] {
        assert!(
            is_short(&fleet, &[returned.clone(), with_log(heard(1, 20_000), epoch, 500)]),
            "epoch {epoch}"
        );
    }
}

#[test]
fn lone_master_does_not_win_with_less_than_a_slave_that_shows_its_epoch_or_a_later_one() {
    let fleet = after_drill(|group| {
        (group.master, group.former_master, group.master_epoch) = (None, Some(1), 6);
        (group.sync_state_set, group.notes.restarted) = ([1].into(), [1].into());
    });
    // In the second case, the master has lost its last epoch entry. In the third, the slave has an earlier master's tail.
    for (of_master, of_slave, counts) in [(3, 3, true), (2, 3, true), (3, 2, false), (5, 3, false)] {
        let sightings = [with_log(heard(1, 0), of_master, 50), with_log(heard(2, 0), of_slave, 100)];
        let risk = fleet.apply(&sightings, |seen| restarts::hold(seen, 1));
        assert_eq!(risk, counts.then_some(RestartRisk::LongerLog(2)), "{of_master} and {of_slave}");
    }
}

#[test]
fn starting_master_does_not_resume_an_epoch_in_which_a_slave_has_joined() {
    let sightings = [with_log(heard(1, 0), 3, 50), with_log(heard(2, 0), 3, 100)];
    assert!(!names_a_master(after_drill(|_| {}).register(1, address(1), &sightings)));
    let just_elected = after_drill(|group| group.sync_state_set = [1].into());
    assert!(names_a_master(just_elected.register(1, address(1), &sightings)));
}
