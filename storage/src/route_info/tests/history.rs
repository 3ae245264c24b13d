//! Tests that the history is bounded in bytes for arbitrary names, and identical on all nodes.

use super::world::{Reg, World, asked, command};
use crate::limits::{HISTORY_BYTES_MAX, HISTORY_NAME_BYTES_MAX, TOPIC_BYTES_MAX};
use crate::outcome::Event;
use crate::route_info::tables::ring::{CountedRecord, Ring};
use crate::route_info::{ChangeRecord, FEED_RECORDS_MAX, RouteInfo};
use crate::testing::snapshots::reloaded;
use crate::{LogId, Position};

/// Uses unique names, so that only the history keeps them alive.
fn register_and_unregister(w: &mut World, round: usize, topics: usize, name_bytes: usize) {
    let name = |topic: usize| format!("{round:04}{topic:04}{}", "n".repeat(name_bytes - 8));
    let names: Vec<String> = (0..topics).map(name).collect();
    let topics: Vec<(&str, i32)> = names.iter().map(|name| (&**name, 4)).collect();
    w.reg(Reg::new("c", "b", 0, "a").topics(&topics));
    w.unreg("c", "b", "a");
}

/// Returns the encoded size of the history.
fn stored_bytes(table: &RouteInfo) -> usize {
    table.change_feed().map(|record| crate::format::encode("record", record).unwrap().len()).sum()
}

#[test]
fn huge_names_are_truncated_in_the_history() {
    let mut w = World::default();
    for round in 0..3 {
        register_and_unregister(&mut w, round, 14, 1 << 20);
    }
    let records = w.table.change_feed().len();
    assert!(stored_bytes(&w.table) < records * (HISTORY_NAME_BYTES_MAX + 200), "{records} records");
    let shortened = w.table.change_feed().find_map(|record| match &record.event {
        Event::TopicNew { topic, .. } => Some(topic.clone()),
        _ => None,
    });
    let shortened = shortened.unwrap();
    assert!(shortened.starts_with("00000000nnn") && shortened.ends_with("n…"));
    assert_eq!(shortened.len(), HISTORY_NAME_BYTES_MAX);
}

#[test]
fn history_stays_within_its_byte_limit() {
    let mut w = World::default();
    let per_round = 400;
    for round in 0..12 {
        register_and_unregister(&mut w, round, per_round, TOPIC_BYTES_MAX);
    }
    assert!(stored_bytes(&w.table) < HISTORY_BYTES_MAX);
    let bytes = w.table.history_bytes();
    assert!(bytes <= HISTORY_BYTES_MAX && bytes + 2 * TOPIC_BYTES_MAX > HISTORY_BYTES_MAX, "{bytes}");
    // Names within the limit are not truncated, and the newest records are kept.
    assert!(w.table.change_feed().all(|record| match &record.event {
        Event::TopicNew { topic, .. } | Event::TopicGone { topic, .. } => topic.len() == TOPIC_BYTES_MAX,
        _ => true,
    }));
    assert_eq!(w.table.change_feed().next_back().unwrap().at.index, w.next);
    assert_eq!(reloaded(&w.table).state_hash(), w.table.state_hash());
}

/// Loading a snapshot written without limits yields the same history as applying the same log.
#[test]
fn oversized_history_is_trimmed_on_load() {
    let mut w = World::default();
    register_and_unregister(&mut w, 0, 2, 1 << 20);
    let mut stored = w.table.clone();
    let record = |number: u32, topic: String| ChangeRecord {
        at: Position { index: 1, number },
        origin: command(asked("c", "b", "a")).origin,
        event: Event::TopicGone { topic: topic.into(), broker: None },
    };
    stored.feed = Ring::default();
    for number in 0..FEED_RECORDS_MAX as u32 {
        let record = record(number, format!("{number:05}{}", "n".repeat(5_000)));
        stored.feed.push(CountedRecord::unmodified(record));
    }
    assert!(stored_bytes(&stored) > 2 * HISTORY_BYTES_MAX);

    let mut applied = RouteInfo { feed: Ring::default(), ..stored.clone() };
    for old in stored.change_feed() {
        applied.record_in_feed(old.at, &old.origin, std::slice::from_ref(&old.event));
    }
    let mut loaded = reloaded(&stored);
    assert!(loaded.history_bytes() <= HISTORY_BYTES_MAX);
    assert_eq!(loaded.state_hash(), applied.state_hash());
    for table in [&mut loaded, &mut applied] {
        table.apply_entry(
            LogId { term: 0, index: w.next + 1 },
            &[command(Reg::new("c", "b", 0, "a").change())],
        );
        table.check_invariants().unwrap();
    }
    assert_eq!(loaded.state_hash(), applied.state_hash());
}
