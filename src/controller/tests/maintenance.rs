//! Pauses, excluded replicas, and replicas that are about to stop.

use super::*;
use crate::controller::io::maintenance::{Order, plan};
use crate::controller::reports::alerts::Troubles;
use storage::directives::Directive::{self, Exclude, Pause, Stop};
use storage::directives::SetDirective;

pub(super) fn directed(group: &ControlledGroup, directives: &[Directive]) -> Fleet {
    let mut fleet = Fleet::new(1, group);
    for (index, &directive) in (50..).zip(directives) {
        let set =
            SetDirective { broker: "g0".into(), directive, reason: Some("".into()), group_version: None };
        let command = Command { origin: Origin::default(), change: Change::SetDirective(set.into()) };
        fleet.table.apply_entry(LogId { term: 1, index }, &[command]);
    }
    fleet
}

fn is_suspended(fleet: &Fleet, unix_ms: u64) -> bool {
    Troubles::default().summary(&fleet.table, tokio::time::Instant::now(), unix_ms).suspended == ["g0"]
}

#[test]
fn pause_leaves_a_dead_master_to_the_operator() {
    let mut fleet = directed(&three(), &[Pause]);
    for master in [heard(1, 3 * TIMEOUT), closed(1)] {
        let seen = [master, heard(2, 0)];
        assert_eq!((fleet.decide(NOW, &seen), fleet.elect(2, &seen)), (vec![], None));
        assert_eq!(fleet.watchdog.dead_masters, ["g0"]);
        assert_eq!(fleet.problem(0, &seen).unwrap(), "paused");
        assert_eq!(fleet.ask(&GroupRequest::Designate(2), &seen).update.unwrap().group.master, Some(2));
    }
    assert!(!is_suspended(&fleet, 3_599_999) && is_suspended(&fleet, 3_600_000));
}

#[test]
fn master_restarts_during_a_pause_unless_it_has_lost_messages() {
    let restart = directed(&three(), &[Pause]).register(1, address(1), &[heard(2, 0), heard(3, 0)]);
    let fleet = directed(&restart.update.unwrap().group, &[Pause]);
    let mut seen = [1, 2, 3].map(|id| heard(id, 0));
    assert_eq!([1, 2].map(|id| fleet.elect(id, &seen)), [Some((1, 3)); 2]);
    seen[0].heartbeat.max_offset -= 1;
    assert_eq!([1, 2].map(|id| fleet.elect(id, &seen)), [None; 2]);
}

#[test]
fn excluded_replica_wins_only_if_it_is_forced_by_its_id() {
    let mut fleet = directed(&three(), &[Exclude(2)]);
    assert_eq!(fleet.decide(NOW, &[closed(1), heard(2, 0), heard(3, 0)]), [Some(3)]);
    let alone = [closed(1), heard(2, 0)];
    assert_eq!((fleet.decide(NOW, &alone), fleet.elect(2, &alone)), (vec![None], None));
    assert_eq!(fleet.problem(0, &alone).unwrap(), "excluded");
    assert!(fleet.ask(&GroupRequest::Designate(2), &alone).update.is_none());
    let is_forced = |id| fleet.apply(&alone, |seen| recovery::force_election(seen, id, 0)).is_ok();
    assert!(!is_forced(None) && is_forced(Some(2)));
    assert!(!is_suspended(&fleet, 0) && is_suspended(&directed(&three(), &[Exclude(2), Exclude(3)]), 0));
}

#[test]
fn stopping_replica_is_the_last_resort() {
    let mut fleet = directed(&three(), &[Stop(2)]);
    assert_eq!(fleet.decide(NOW, &[closed(1), heard(2, 0), heard(3, 0)]), [Some(3)]);
    assert_eq!(fleet.decide(NOW, &[closed(1), heard(2, 0)]), [Some(2)]);
    assert!(fleet.ask(&GroupRequest::Designate(2), &[heard(1, 0), heard(2, 0)]).update.is_none());
}

#[test]
fn replica_is_spared_only_if_enough_others_stay() {
    let spare = |group: &ControlledGroup, given: &[Directive], running: &[i64], id, needed: Option<usize>| {
        let sightings: Vec<_> = running.iter().map(|id| heard(*id, 0)).collect();
        let needed_in_sync = needed.into_iter().map(|needed| (1, needed)).collect();
        let order = Order { needed_in_sync, ..Order::new(Stop(id), false) };
        let (result, set) = directed(group, given).apply(&sightings, |seen| plan(seen, &order)).unwrap();
        assert_eq!(result.obstacle.is_none(), set.is_some());
        set.map(|_| result.successor)
    };
    let (all, mut restarted) = ([1, 2, 3], three());
    restarted.notes.restarted.insert(3);
    assert_eq!(spare(&three(), &[], &all, 2, Some(2)), Some(None));
    assert_eq!(spare(&three(), &[], &[1, 2], 2, Some(1)), Some(None));
    assert_eq!(spare(&three(), &[Exclude(2)], &all, 1, Some(2)), Some(Some(3)));
    assert_eq!(spare(&three(), &[], &[1, 2], 2, None), None);
    assert_eq!(spare(&three(), &[], &[2, 3], 2, Some(1)), None);
    assert_eq!(spare(&three(), &[Stop(3)], &all, 2, Some(2)), None);
    assert_eq!(spare(&three(), &[Stop(1)], &all, 2, Some(1)), None);
    assert_eq!(spare(&three(), &[Exclude(2), Exclude(3)], &all, 1, Some(1)), None);
    assert_eq!(spare(&restarted, &[], &all, 2, Some(2)), None);
    assert_eq!(
        spare(&ControlledGroup { sync_state_set: [1, 2].into(), ..three() }, &[], &all, 2, Some(2)),
        None
    );
}

#[test]
fn unheard_replica_may_stop_unless_something_shows_that_it_works() {
    let may_stop = |fleet: &Fleet, sightings: &[Sighting]| {
        fleet.apply(sightings, |seen| plan(seen, &Order::new(Stop(2), false))).unwrap().0.obstacle.is_none()
    };
    assert!(may_stop(&Fleet::new(1, &three()), &[]));
    assert!(!may_stop(&Fleet::new(1, &three()), &[heard(1, 0)]), "the master keeps it in the set");
    assert!(!may_stop(&Fleet::new(1, &three()), &[heard(1, 0), cut_off(2)]));
    assert!(!may_stop(&Fleet::new(1, &ControlledGroup { phase: GroupPhase::Imported, ..three() }), &[]));

    let mut dropped = Fleet::new(1, &ControlledGroup { sync_state_set: [1].into(), ..three() });
    assert!(may_stop(&dropped, &[heard(1, 0), heard(2, TIMEOUT)]));
    dropped.route("c", 2, 2, 1);
    assert!(!may_stop(&dropped, &[heard(1, 0)]) && may_stop(&dropped, &[closed(2)]));
    dropped.is_partial = true;
    assert!(!may_stop(&dropped, &[closed(2)]));
}

#[test]
fn master_that_registers_an_earlier_epoch_works_once_its_set_has_grown() {
    for (set, is_spared) in [(&[1, 2, 3][..], true), (&[1], false)] {
        let group =
            ControlledGroup { master_epoch: 2, sync_state_set: set.iter().copied().collect(), ..three() };
        let mut fleet = Fleet::new(1, &group);
        fleet.route("c", 1, 0, 1);
        fleet.route("c", 2, 2, 1);
        let sightings = [1, 2, 3].map(|id| in_epoch(id, 2));
        let (result, _) = fleet.apply(&sightings, |seen| plan(seen, &Order::new(Stop(3), false))).unwrap();
        assert_eq!(result.obstacle.is_none(), is_spared, "{:?}", result.obstacle);
    }
}
