//! Tests of the pure rules, on observations that the test sets. `tests/in_process/controller` runs whole clusters.

mod adoption;
mod advice;
mod departures;
mod fences;
mod hidden_topics;
mod maintenance;
mod newcomers;
mod occasions;
mod problems;
mod readmissions;
mod restarts;
mod set;
mod strangers;
mod unrecorded_epochs;
mod winners;

use super::contact_address;
use super::decisions::notifier::Notifier;
use super::decisions::observed::{LossPolicy, Observed};
use super::decisions::recovery::{self, ForeignGroup};
use super::decisions::registered_roles::RegisteredRoles;
use super::decisions::rules::{self, Decision};
use super::decisions::watchdog::{Pass, Watchdog};
use super::reports::status::GroupStatus;
use super::request::GroupRequest;
use crate::liveness::{Heartbeat, Link, Sighting, Survey};
use serde_json::json;
use std::time::Duration;
use storage::command::{Name, Origin, Registration, UpdateSettings};
use storage::controller::{ControlledGroup, GroupChange, GroupPhase, Replica, UpdateGroup};
use storage::{Change, ClusterVersion, Command, LogId, RouteInfo};

const TIMEOUT: u64 = 10_000;
/// A time at which every node has long been in service.
const NOW: u64 = 100_000;

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

fn address(id: i64) -> Name {
    format!("b{id}").into()
}

/// Returns a group of three in-sync replicas, with replica 1 as the master in epoch 1.
fn three() -> ControlledGroup {
    let replica = |id| (id, Replica { address: address(id), check_code: Name::default() });
    ControlledGroup {
        cluster: "c".into(),
        replicas: [1, 2, 3].map(replica).into(),
        master: Some(1),
        master_epoch: 1,
        sync_state_set: [1, 2, 3].into(),
        phase: GroupPhase::Active,
        ..ControlledGroup::default()
    }
}

/// Returns a sighting of a replica in epoch 1 whose heartbeats stopped `idle` ms ago.
fn heard(id: i64, idle: u64) -> Sighting {
    let heartbeat = Heartbeat {
        id,
        address: address(id),
        cluster: "c".into(),
        epoch: 1,
        max_offset: 100,
        priority: 0,
        has_lost_log: false,
        confirmed: None,
        version: None,
        timeout: ms(TIMEOUT),
    };
    Sighting { heartbeat, link: Link::Open, idle: ms(idle), age: ms(idle), steady: ms(NOW), since_late: None }
}

fn in_epoch(id: i64, epoch: i32) -> Sighting {
    let sighting = heard(id, 0);
    Sighting { heartbeat: Heartbeat { epoch, ..sighting.heartbeat }, ..sighting }
}

/// A replica that has not come back since its close.
fn closed(id: i64) -> Sighting {
    closed_for(id, 1_250)
}

/// A replica that closed its connection `time` ms ago, right after a heartbeat.
fn closed_for(id: i64, time: u64) -> Sighting {
    Sighting { link: Link::ClosedByPeer, steady: ms(time), ..heard(id, time) }
}

/// TCP has given up on a replica that is cut off, which a node sees as a close.
fn cut_off(id: i64) -> Sighting {
    Sighting { link: Link::ClosedByPeer, steady: ms(1_000), ..heard(id, 9_000) }
}

/// Identical groups, as the leader sees them.
struct Fleet {
    names: Vec<Name>,
    table: RouteInfo,
    watchdog: Watchdog,
    notifier: Notifier,
    registered_roles: RegisteredRoles,
    policy: LossPolicy,
    unix_ms: u64,
    is_partial: bool,
    /// The number of masters outside `names`, which are healthy.
    other_masters: usize,
}

impl Fleet {
    fn new(count: usize, group: &ControlledGroup) -> Self {
        let names: Vec<Name> = (0..count).map(|n| format!("g{n}").into()).collect();
        let properties = vec![("enableControllerInNamesrv".into(), "true".into())];
        let mut changes = vec![
            Change::RaiseClusterVersion(ClusterVersion::KNOWN),
            Change::UpdateSettings(UpdateSettings { properties }),
        ];
        for broker in names.iter().cloned() {
            let change = GroupChange::Imported { master: group.master, master_epoch: group.master_epoch };
            let update = UpdateGroup {
                broker,
                group: ControlledGroup { version: storage::Position::default(), ..group.clone() },
                change,
                decided_in_term: None,
            };
            changes.push(Change::UpdateGroupWithNotes(Box::new(update), Box::new(group.notes.clone())));
        }
        let origin = Origin { node: 1, peer: Name::default(), unix_ms: 0 };
        let mut table = RouteInfo::default();
        for (index, change) in (1..).zip(changes) {
            table.apply_entry(LogId { term: 1, index }, &[Command { origin: origin.clone(), change }]);
        }
        let (watchdog, notifier) = (Watchdog::new(ms(0)), Notifier::default());
        Self {
            names,
            table,
            watchdog,
            notifier,
            registered_roles: RegisteredRoles::default(),
            policy: LossPolicy::Elect,
            unix_ms: 0,
            is_partial: false,
            other_masters: 0,
        }
    }

    /// Replaces the state of a group.
    fn update(&mut self, number: usize, group: ControlledGroup, change: GroupChange) {
        let broker = self.names[number].clone();
        let group = ControlledGroup { version: self.table.controlled_group(&broker).version, ..group };
        let change = UpdateGroup { broker, group, change, decided_in_term: None }.into_change();
        let id = LogId { term: 1, index: self.table.revision().unwrap().index + 1 };
        let applied = self.table.apply_entry(id, &[Command { origin: Origin::default(), change }]);
        assert!(!applied.outcomes[0].is_refusal(), "{applied:?}");
    }

    /// Puts a broker of the first group into the routes, under the id `role`.
    fn route(&mut self, cluster: &str, id: i64, role: i64, state_version: i64) {
        let mut registration = Registration::of_master(cluster.into(), self.names[0].clone(), address(id));
        registration.id = role;
        registration.data_version.state_version = state_version;
        let origin = Origin { node: 1, peer: Name::default(), unix_ms: 0 };
        let command = Command { origin, change: Change::RegisterBroker(registration.into()) };
        self.table.apply_entry(LogId { term: 1, index: 100 + id.unsigned_abs() }, &[command]);
        assert!(self.table.registered_at(&self.names[0], &address(id)).is_some());
    }

    fn survey(&self, now: u64, sightings: &[Sighting]) -> Survey {
        let groups = self.names.iter().map(|name| (name.clone(), sightings.to_vec())).collect();
        Survey { groups, in_service: ms(now), is_partial: self.is_partial }
    }

    /// Returns the new master of each group that the watchdog would change.
    fn decide(&mut self, now: u64, sightings: &[Sighting]) -> Vec<Option<i64>> {
        let survey = self.survey(now, sightings);
        let seen: Vec<_> = self.names.iter().map(|name| Observed::new(&self.table, name, &survey)).collect();
        let masters = self.names.len() + self.other_masters;
        let pass = Pass { now: ms(now), unix_ms: 0, masters };
        self.watchdog.decide(&seen, pass).into_iter().map(|(_, update)| update.group.master).collect()
    }

    /// Calls a rule for the first group.
    fn apply<T>(&self, sightings: &[Sighting], rule: impl Fn(&Observed<'_>) -> T) -> T {
        let survey = self.survey(NOW, sightings);
        let mut seen = Observed::new(&self.table, &self.names[0], &survey);
        seen.unix_ms = self.unix_ms;
        seen.registered_role = self.registered_roles.of(&seen, self.unix_ms);
        rule(&seen)
    }

    fn problem(&self, unix_ms: u64, sightings: &[Sighting]) -> Option<String> {
        Some(self.apply(sightings, |seen| GroupStatus::of(seen, unix_ms)).problem?.code)
    }

    fn ask(&self, request: &GroupRequest, sightings: &[Sighting]) -> Decision {
        self.apply(sightings, |seen| rules::decide(seen, request, None))
    }

    fn register(&self, id: i64, address: Name, sightings: &[Sighting]) -> Decision {
        let request = GroupRequest::Register { cluster: "c".into(), id: Some(id), address };
        self.ask(&request, sightings)
    }

    /// Returns the master and its epoch, if this replica's request causes an election.
    fn elect(&self, id: i64, sightings: &[Sighting]) -> Option<(i64, i32)> {
        let group = self.ask(&GroupRequest::Elect(id), sightings).update?.group;
        Some((group.master?, group.master_epoch))
    }

    /// Returns the addresses in the first group that are due a notice.
    fn notify(&mut self, now: u64, sightings: &[Sighting]) -> String {
        let survey = self.survey(now, sightings);
        let due = self.notifier.due(
            &Observed::new(&self.table, &self.names[0], &survey),
            &self.table,
            self.policy,
            ms(now),
        );
        due.iter().map(|(address, _)| &**address).collect::<Vec<_>>().join(" ")
    }
}

fn decide(sightings: &[Sighting]) -> Vec<Option<i64>> {
    Fleet::new(1, &three()).decide(NOW, sightings)
}

#[test]
fn silent_master_is_replaced_exactly_at_its_timeout() {
    assert_eq!(decide(&[heard(1, TIMEOUT - 1), heard(2, 0)]), []);
    assert_eq!(decide(&[heard(1, TIMEOUT), heard(2, 0)]), [Some(2)]);
}

#[test]
fn one_node_that_hears_the_master_outweighs_the_others() {
    assert_eq!(decide(&[closed(1), heard(1, TIMEOUT), heard(1, 5), heard(2, 0)]), []);
    assert_eq!(decide(&[closed(1), heard(1, TIMEOUT), heard(2, 0)]), [Some(2)]);
}

#[test]
fn connection_that_a_node_closed_is_no_disconnect() {
    assert_eq!(decide(&[Sighting { link: Link::Lost, ..heard(1, 0) }, heard(2, 0)]), []);
}

#[test]
fn silence_needs_a_witness() {
    let back_for = |steady| Sighting { steady: ms(steady), ..heard(2, 0) };
    assert_eq!(decide(&[heard(1, 3 * TIMEOUT), back_for(TIMEOUT - 1)]), []);
    assert_eq!(decide(&[heard(1, 3 * TIMEOUT), back_for(TIMEOUT)]), [Some(2)]);
    assert_eq!(decide(&[closed(1), back_for(1_250)]), [Some(2)]);
}

#[test]
fn close_counts_once_the_master_has_missed_a_heartbeat_and_another_replica_has_not() {
    assert_eq!(decide(&[closed_for(1, 1_249), heard(2, 0)]), []);
    assert_eq!(decide(&[closed_for(1, 1_250), heard(2, 1_051)]), []);
    assert_eq!(decide(&[closed_for(1, 1_250), heard(2, 1_050)]), [Some(2)]);
}

#[test]
fn witness_that_was_late_leaves_the_master_time_to_reconnect() {
    let late = |since| Sighting { since_late: Some(ms(since)), ..heard(2, 0) };
    for master in [closed(1), heard(1, TIMEOUT)] {
        assert_eq!(decide(&[master.clone(), late(2_999)]), []);
        assert_eq!(decide(&[master, late(3_000)]), [Some(2)]);
    }
    assert_eq!(decide(&[heard(1, 2 * TIMEOUT), late(0)]), [Some(2)]);
}

#[test]
fn group_that_is_gone_as_a_whole_keeps_its_master() {
    assert_eq!(decide(&[closed(1), closed(2), heard(3, TIMEOUT)]), []);
}

#[test]
fn master_is_lost_only_if_no_member_of_the_set_is_alive() {
    let mut fleet = Fleet::new(1, &ControlledGroup { sync_state_set: [1, 2].into(), ..three() });
    assert_eq!(fleet.decide(NOW, &[closed(1), heard(2, TIMEOUT - 1), heard(3, 0)]), []);
    assert_eq!(fleet.decide(NOW, &[closed(1), heard(2, TIMEOUT), heard(3, 0)]), [None]);
}

#[test]
fn heartbeat_counts_after_the_node_that_heard_it_is_gone() {
    let mut fleet = Fleet::new(1, &three());
    assert_eq!(fleet.decide(NOW, &[heard(1, 2 * TIMEOUT), heard(1, 0), heard(2, 0)]), []);
    assert_eq!(fleet.decide(NOW + TIMEOUT - 1, &[heard(1, 3 * TIMEOUT), heard(2, 0)]), []);
    assert_eq!(fleet.decide(NOW + TIMEOUT, &[heard(1, 3 * TIMEOUT), heard(2, 0)]), [Some(2)]);
}

#[test]
fn new_leader_that_misses_a_voter_waits_a_whole_timeout() {
    let mut fleet = Fleet { watchdog: Watchdog::new(ms(NOW)), is_partial: true, ..Fleet::new(1, &three()) };
    let sightings = [heard(1, 3 * TIMEOUT), heard(2, 0)];
    assert_eq!(fleet.decide(NOW + TIMEOUT - 1, &sightings), []);
    assert_eq!(fleet.decide(NOW + TIMEOUT, &sightings), [Some(2)]);
}

#[test]
fn mass_silence_triples_the_timeout() {
    let elections = |silent, other_masters, master: Sighting| {
        let mut fleet = Fleet { other_masters, ..Fleet::new(silent, &three()) };
        (fleet.decide(NOW, &[master, heard(2, 0)]).len(), fleet.watchdog.held.len())
    };
    assert_eq!(elections(5, 4, heard(1, 3 * TIMEOUT - 1)), (0, 5));
    assert_eq!(elections(5, 4, heard(1, 3 * TIMEOUT)), (5, 0));
    assert_eq!(elections(5, 5, heard(1, TIMEOUT)), (5, 0));
    assert_eq!(elections(4, 0, heard(1, TIMEOUT)), (4, 0));
    assert_eq!(elections(5, 0, closed(1)), (5, 0));
}

#[test]
fn imported_master_is_not_replaced_before_it_was_heard() {
    let mut fleet = Fleet::new(1, &ControlledGroup { phase: GroupPhase::Imported, ..three() });
    for now in [NOW, NOW + 100 * TIMEOUT] {
        assert_eq!(fleet.decide(now, &[heard(2, 0)]), []);
    }
    assert_eq!(fleet.decide(NOW + 101 * TIMEOUT, &[heard(1, 0), heard(2, 0)]), [Some(1)]);
}

#[test]
fn replica_from_a_later_epoch_stops_elections() {
    assert_eq!(decide(&[closed(1), in_epoch(2, 3)]), []);
}

#[test]
fn disconnect_is_doubted_while_a_node_that_heard_the_master_later_is_missing() {
    let mut fleet = Fleet::new(1, &three());
    let closed_earlier = closed_for(1, TIMEOUT / 2);
    assert_eq!(fleet.decide(NOW, &[closed_earlier.clone(), heard(1, 0), heard(2, 0)]), []);
    fleet.is_partial = true;
    assert_eq!(fleet.decide(NOW, &[closed_earlier, heard(2, 0)]), []);
    assert_eq!(fleet.decide(NOW, &[closed(1), heard(2, 0)]), [Some(2)]);
}

#[test]
fn request_leaves_silence_and_partial_surveys_to_the_watchdog() {
    let mut fleet = Fleet::new(1, &three());
    assert_eq!(fleet.elect(2, &[heard(1, 9 * TIMEOUT), heard(2, 0)]), None);
    assert_eq!(fleet.elect(2, &[closed(1), heard(2, 0)]), Some((2, 2)));
    fleet.is_partial = true;
    assert_eq!(fleet.elect(2, &[closed(1), heard(2, 0)]), None);
}

#[test]
fn disconnect_counts_only_if_another_replica_stayed_connected() {
    let master = Sighting { steady: ms(1_300), ..closed_for(1, 1_900) };
    for (connected_for, is_replaced) in [(1_299, false), (1_300, true)] {
        let sightings = [master.clone(), Sighting { steady: ms(connected_for), ..heard(2, 0) }];
        let mut fleet = Fleet::new(1, &three());
        assert_eq!(fleet.decide(NOW, &sightings) == [Some(2)], is_replaced);
        assert_eq!(fleet.elect(2, &sightings).is_some(), is_replaced);
        let problem = fleet.apply(&sightings, |seen| GroupStatus::of(seen, 0)).problem.unwrap();
        assert_eq!(problem.text.contains("interrupted too"), !is_replaced);
    }
}

#[test]
fn repeated_import_holds_failover_while_the_master_is_unheard() {
    let import = |group: &ControlledGroup| {
        Fleet::new(1, group)
            .apply(&[heard(2, 0)], |seen| recovery::import(seen, &source("c", "b1", 0)))
            .unwrap()
    };
    let mut active = ControlledGroup { last_id: 3, sync_state_set: [1].into(), ..three() };
    active.replicas.values_mut().skip(1).for_each(|joined| joined.check_code = "assigned here".into());
    let held = import(&active).unwrap().group;
    assert_eq!((held.phase, &held.replicas), (GroupPhase::Imported, &active.replicas));
    assert_eq!(import(&ControlledGroup { version: active.version, ..held }), None);
}

/// Returns the first heartbeat of a master that has restarted with a log of this length.
fn restarted(max_offset: i64) -> Sighting {
    let sighting = heard(1, 0);
    Sighting { heartbeat: Heartbeat { max_offset, ..sighting.heartbeat }, steady: ms(0), ..sighting }
}

fn names_a_master(decision: Decision) -> bool {
    decision.reply.ext.is_some_and(|fields| fields.get("masterBrokerId").is_some())
}

#[test]
fn restarted_master_never_resumes_an_epoch_that_has_messages() {
    let fleet = Fleet::new(1, &three());
    let before_restart = [Sighting { link: Link::Lost, ..heard(1, 0) }];
    assert!(names_a_master(fleet.register(2, address(2), &before_restart)));
    assert!(!names_a_master(fleet.register(1, address(1), &before_restart)));
    assert_eq!(fleet.elect(1, &[restarted(100)]), Some((1, 2)));
    assert_eq!(fleet.elect(1, &[restarted(100), heard(2, 0)]), Some((1, 2)));
    assert_eq!(fleet.elect(1, &[in_epoch(1, 0)]), None, "it has not begun the epoch");
}

#[test]
fn restarted_master_that_lost_messages_is_replaced() {
    let fleet = Fleet::new(1, &three());
    assert_eq!(fleet.elect(1, &[restarted(0), heard(2, 0)]), Some((2, 2)));
    let running = Sighting { steady: ms(TIMEOUT), ..restarted(99) };
    assert_eq!(fleet.elect(1, &[running, heard(2, 0)]), Some((1, 2)));
}

#[test]
fn running_replica_keeps_its_address() {
    let fleet = Fleet::new(1, &three());
    for id in [1, 2] {
        let refused = fleet.register(id, "copy".into(), &[heard(id, 0)]);
        assert!(refused.update.is_none() && refused.reply.remark.unwrap().contains("brokerIdentity"));
        assert!(fleet.register(id, "moved".into(), &[closed(id)]).update.is_some());
    }
}

#[test]
fn replica_that_joined_after_the_backup_can_register() {
    let fleet = Fleet::new(1, &ControlledGroup { phase: GroupPhase::Restored { revision: 9 }, ..three() });
    let group = fleet.register(4, address(4), &[]).update.unwrap().group;
    assert_eq!((group.address(4), group.last_id), (Some(&address(4)), 4));
    assert!(Fleet::new(1, &three()).register(4, address(4), &[]).update.is_none());
}

#[test]
fn restoring_one_backup_twice_does_not_repeat_a_set_epoch() {
    const DAY_MS: u64 = 86_400_000;
    let rebuilt = |set_epoch, day: u64| {
        let backup = ControlledGroup { phase: GroupPhase::Restored { revision: 9 }, set_epoch, ..three() };
        let force = |seen: &Observed<'_>| recovery::force_election(seen, None, day * DAY_MS);
        Fleet::new(1, &backup).apply(&[heard(2, 0)], force).unwrap().group.set_epoch
    };
    let today = 21_000;
    let first = rebuilt(5, today);
    assert!(first < rebuilt(first, today + 1) && rebuilt(first, today + 1) < rebuilt(first, today + 2));
    assert!(rebuilt(first, 0) > first + 1_000_000, "with a clock that is wrong");
}

/// Returns another controller's group, whose only replica is the master in epoch 1.
fn source(cluster: &str, address: &str, set_epoch: i32) -> ForeignGroup {
    let master = json!({"brokerName": "g0", "brokerId": 1, "brokerAddress": address, "alive": true});
    let state = json!({
        "masterBrokerId": 1, "masterAddress": address, "masterEpoch": 1, "syncStateSetEpoch": set_epoch,
        "inSyncReplicas": [master], "notInSyncReplicas": [],
    });
    serde_json::from_value(json!({"cluster": cluster, "nextId": 2, "state": state})).unwrap()
}

#[test]
fn repeated_import_keeps_the_ids_that_were_assigned_since() {
    let fleet = Fleet::new(1, &ControlledGroup { last_id: 3, sync_state_set: [1].into(), ..three() });
    let import = |set_epoch| {
        fleet.apply(&[heard(1, 0)], |seen| recovery::import(seen, &source("c", "b1", set_epoch))).unwrap()
    };
    assert_eq!(import(0), None);
    assert_eq!(import(1).unwrap().group.last_id, 3);
}

/// Returns one group in which replica 3 has just replaced replica 2.
fn after_switchover() -> Fleet {
    Fleet::new(1, &ControlledGroup { master: Some(3), former_master: Some(2), master_epoch: 2, ..three() })
}

#[test]
fn former_master_is_told_first_then_the_winner_then_the_slaves() {
    let mut fleet = after_switchover();
    let mut notify =
        |now, [a, b, c]: [i32; 3]| fleet.notify(now, &[in_epoch(1, a), in_epoch(2, b), in_epoch(3, c)]);
    assert_eq!(notify(0, [1, 1, 1]), "b2");
    assert_eq!(notify(10, [1, 1, 1]), "");
    assert_eq!(notify(20, [1, 2, 1]), "b3");
    assert_eq!(notify(30, [1, 2, 2]), "b1");
    assert_eq!(notify(NOW, [2, 2, 2]), "");
}

#[test]
fn slaves_are_told_before_the_winner_while_the_former_master_may_acknowledge_with_them() {
    let waiting = || Fleet { policy: LossPolicy::Wait, ..after_switchover() };
    let sightings = [heard(1, 0), cut_off(2), heard(3, 0)];
    let mut fleet = waiting();
    assert_eq!([0, 249, 250, 260].map(|now| fleet.notify(now, &sightings)), ["", "", "b1", ""]);
    assert_eq!(fleet.notify(270, &[in_epoch(1, 2), cut_off(2), heard(3, 0)]), "b3");
    let mut fleet = waiting();
    assert_eq!(
        [0, 250, 2_249, 2_250].map(|now| fleet.notify(now, &sightings)),
        ["", "b1", "b1", "b3"],
        "b1 ignores it"
    );

    assert_eq!(after_switchover().notify(0, &sightings), "b3", "a default group");
    assert_eq!(waiting().notify(0, &[closed(1), cut_off(2), heard(3, 0)]), "b3", "no other slave runs");
    assert_eq!(waiting().notify(0, &[heard(1, 0), heard(2, 0), heard(3, 0)]), "b2", "it can be told");
}

#[test]
fn broker_that_ignores_its_notice_delays_the_next_only_briefly() {
    let mut fleet = after_switchover();
    let sightings = [heard(1, 0), heard(2, 0), heard(3, 0)];
    assert_eq!([0, 499, 500, 1_000].map(|now| fleet.notify(now, &sightings)), ["b2", "", "b3", "b2 b1"]);
}

#[test]
fn epoch_that_ends_during_a_survey_is_not_announced() {
    let mut fleet = after_switchover();
    let survey = fleet.survey(0, &[heard(3, 0)]);
    let seen = Observed::new(&fleet.table, &fleet.names[0], &survey);
    for master in [None, Some(1), Some(3)] {
        let current = Fleet::new(1, &ControlledGroup { master, master_epoch: 3, ..three() }).table;
        assert_eq!(fleet.notifier.due(&seen, &current, fleet.policy, ms(0)).len(), 0, "{master:?}");
    }
    assert_eq!(fleet.notifier.due(&seen, &fleet.table, fleet.policy, ms(0)).len(), 1);
}

#[test]
fn notices_back_off_to_one_per_minute_and_skip_dead_brokers() {
    let mut fleet = after_switchover();
    let sightings = [heard(1, TIMEOUT), closed(2), heard(3, 0)];
    let notices = (0..200).map(|second| (second, fleet.notify(second * 1_000, &sightings)));
    let (seconds, targets): (Vec<_>, Vec<_>) = notices.filter(|(_, targets)| !targets.is_empty()).unzip();
    assert_eq!(seconds, [0, 1, 3, 7, 15, 31, 63, 123, 183]);
    assert_eq!(targets, ["b3"; 9]);
}

#[test]
fn contact_address_is_one_that_the_broker_can_reach() {
    for (published, local, expected) in [
        (Some("ns1.example:9876"), "10.0.0.1:9876", "ns1.example:9876"),
        (Some("192.0.2.1:19876"), "10.0.0.1:9876", "192.0.2.1:19876"),
        (Some("127.0.0.1:19876"), "127.0.0.1:9876", "127.0.0.1:19876"),
        (Some("127.0.0.1:9876"), "10.0.0.1:9876", "10.0.0.1:9876"),
        (Some("0.0.0.0:9876"), "127.0.0.1:9876", "127.0.0.1:9876"),
        (None, "10.0.0.1:9876", "10.0.0.1:9876"),
    ] {
        assert_eq!(contact_address(published.map(Name::from), local.parse().ok()).as_deref(), Some(expected));
    }
}
