//! The rules on hidden topics that depend on the wall clock.

use super::*;
use crate::controller::decisions::hidden_topics::HiddenTopics;
use std::collections::BTreeMap;
use storage::command::{DeleteTopic, QueueConfig, TopicConfig};
use storage::controller::Decided;

const HOUR_MS: u64 = 3_600_000;

fn apply(fleet: &mut Fleet, unix_ms: u64, change: Change) {
    let id = LogId { term: 1, index: fleet.table.revision().unwrap().index + 1 };
    fleet.table.apply_entry(id, &[Command { origin: Origin { unix_ms, ..Origin::default() }, change }]);
}

fn register(fleet: &mut Fleet, unix_ms: u64, topics: &[&str]) {
    let mut registration = Registration::of_master("c".into(), "g0".into(), address(1));
    let queues = QueueConfig { read: 4, write: 4, perm: 6, sys_flag: 0 };
    registration.topics = topics.iter().map(|topic| TopicConfig { topic: (*topic).into(), queues }).collect();
    registration.data_version.counter = unix_ms.try_into().unwrap();
    apply(fleet, unix_ms, Change::RegisterBroker(registration.into()));
}

/// Returns a group whose master gets the topic `new` at this time.
fn created_at(unix_ms: u64) -> Fleet {
    let mut fleet = Fleet::new(1, &three());
    register(&mut fleet, 0, &["a", "b"]);
    register(&mut fleet, unix_ms, &["a", "b", "new"]);
    fleet
}

/// Elects a replica without topics. Returns whether `new` is reported at each of the `times`.
fn reports<const N: usize>(mut fleet: Fleet, unix_ms: u64, times: [u64; N]) -> [bool; N] {
    let mut group = ControlledGroup { master: Some(2), former_master: Some(1), master_epoch: 2, ..three() };
    group.notes.elected = Some(Decided { revision: fleet.table.revision().unwrap().index, unix_ms });
    fleet.update(0, group, GroupChange::Confirmed { id: 2, master_epoch: 2 });
    let mut hidden = HiddenTopics::default();
    times.map(|now| {
        hidden.prune(&fleet.table, now);
        if hidden.follow(&fleet.names[0], None, &fleet.table, now) {
            hidden.note(&fleet.table, &fleet.names[0], Some(&BTreeMap::new()), now);
        }
        hidden.of("g0").any(|(topic, _)| topic == "new")
    })
}

#[test]
fn topic_of_any_age_is_reported_for_an_hour() {
    let elected = 100 * HOUR_MS;
    assert_eq!(
        reports(created_at(1), elected, [elected, elected + HOUR_MS - 1, elected + HOUR_MS]),
        [true, true, false]
    );
}

#[test]
fn deleted_topic_counts_again_unless_a_late_registration_may_have_brought_it_back() {
    for (back_at, is_reported) in [(30_001, false), (30_002, true)] {
        let mut fleet = created_at(1);
        apply(&mut fleet, 2, Change::DeleteTopic(DeleteTopic { topic: "new".into(), cluster: None }));
        register(&mut fleet, back_at, &["a", "b", "new"]);
        assert_eq!(reports(fleet, 40_000, [40_000]), [is_reported]);
    }
}
