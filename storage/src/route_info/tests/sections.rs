//! The sections of the history.

use super::overrides::{at_version_6, drain, reloaded};
use super::world::{Reg, World};
use crate::command::{ClusterEvent, PutKv};
use crate::limits::SECTION_RECORDS_MAX;
use crate::outcome::Event;
use crate::route_info::{FEED_RECORDS_MAX, Section};
use crate::{Change, ClusterVersion, Outcome};

/// A broker with its own topics.
fn broker(number: usize, topics: usize, queues: i32) -> Reg {
    let names: Vec<String> = (0..topics).map(|topic| format!("t{number}-{topic:04}")).collect();
    let topics: Vec<_> = names.iter().map(|name| (name.as_str(), queues)).collect();
    Reg::new("c", &format!("b{number}"), 0, &format!("a:{number}")).topics(&topics).version(queues.into())
}

fn count(w: &World, section: Section) -> usize {
    w.table.history_section(section).count()
}

#[test]
fn mass_restart_adds_three_records_per_broker_and_evicts_nothing() {
    let mut w = at_version_6();
    w.set("orderMessageEnable", "true");
    w.run(drain("b0", true));
    w.reg(broker(99, 2, 4));
    w.reg(broker(99, 3, 4).version(5));
    for number in 0..25 {
        w.reg(broker(number, 600, 4));
    }
    let before = w.table.history().len();
    for number in 0..25 {
        w.unreg("c", &format!("b{number}"), &format!("a:{number}"));
        w.reg(broker(number, 600, 4));
    }
    assert_eq!(w.table.change_feed().len(), FEED_RECORDS_MAX);
    assert_eq!(w.table.history().len(), before + 3 * 25);
    assert_eq!((count(&w, Section::Admin), count(&w, Section::Topics)), (2, 1));
    assert!(w.table.history().is_sorted_by_key(|record| record.at));
    assert_eq!(reloaded(&w.table).history(), w.table.history());
}

#[test]
fn summary_counts_all_topics_of_a_registration() {
    let mut w = at_version_6();
    w.reg(broker(1, 600, 4));
    w.reg(broker(1, 700, 8));
    let summaries = w.table.history().into_iter().map(|record| match &record.event {
        Event::Registration(s) => (s.joined, s.topics_new, s.topics_changed, s.examples.len()),
        other => panic!("{other:?}"),
    });
    assert_eq!(summaries.collect::<Vec<_>>(), [(true, 600, 0, 3), (false, 100, 600, 3)]);
}

#[test]
fn full_section_evicts_only_its_own_records() {
    let mut w = at_version_6();
    w.run(drain("b", true));
    let put =
        |key: usize| Change::PutKv(PutKv { namespace: "n".into(), key: key.to_string().into(), value: None });
    w.entry((0..=SECTION_RECORDS_MAX).map(put).collect());
    assert_eq!((count(&w, Section::Kv), count(&w, Section::Admin)), (SECTION_RECORDS_MAX, 1));
    assert_eq!(reloaded(&w.table).state_hash(), w.table.state_hash());
    let start = |sections| w.table.history_start(sections).unwrap().at.index;
    assert_eq!((start(&[Section::Admin]), start(&[Section::Admin, Section::Kv])), (w.next - 1, w.next));
}

#[test]
fn deleted_topics_do_not_count_as_removals() {
    let mut w = at_version_6();
    w.reg(broker(1, 2, 4));
    w.delete("t1-0000", None);
    assert_eq!((count(&w, Section::Removals), count(&w, Section::Topics)), (0, 1));
}

#[test]
fn upgrade_keeps_the_earlier_records() {
    let mut w = World::default();
    w.set("orderMessageEnable", "true");
    w.reg(broker(1, 2, 4));
    let before: Vec<_> = w.table.history().into_iter().cloned().collect();
    assert_eq!((before.len(), count(&w, Section::Admin)), (4, 0));
    for _ in 0..2 {
        w.run(Change::RaiseClusterVersion(ClusterVersion::SIXTH));
        assert!(w.table.history().into_iter().eq(&before));
    }
}

#[test]
fn repeated_and_outdated_cluster_events_are_dropped() {
    let mut w = at_version_6();
    let leader = |term| ClusterEvent::LeaderElected { node: 1, term };
    let members = |last| ClusterEvent::MembersChanged { voters: vec![1, last], learners: Vec::new() };
    let events = [leader(2), members(2), leader(2), leader(1), members(2), leader(3), members(3), members(2)];
    let recorded =
        events.map(|event| w.run(Change::ClusterAction(Box::new(event))) == Outcome::Done { changed: true });
    assert_eq!(recorded, [true, true, false, false, false, true, true, true]);
    assert_eq!((count(&w, Section::Cluster), w.table.change_feed().len()), (5, 0));
}
