//! Topics with equal queues share a list.

use super::world::{Reg, World};
use crate::format;
use crate::route_info::chunks::{CHUNK_HEAD_BYTES, Record, split_topic};
use crate::route_info::{Loader, RouteInfo};
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::sync::Arc;

const TOPICS: usize = 400;

/// Registers three brokers that share topics of two sizes and have one private topic each.
fn cluster() -> World {
    let mut w = World::default();
    let names: Vec<String> = (0..TOPICS).map(|n| format!("t{n:03}")).collect();
    for broker in ["a", "b", "c"] {
        let mut topics: Vec<(&str, i32)> =
            names.iter().zip(0..).map(|(name, n)| (&**name, 4 + n % 2)).collect();
        topics.push((broker, 1));
        w.reg(Reg::new("c", broker, 0, broker).topics(&topics));
    }
    w
}

/// Counts the distinct queue list allocations.
fn lists(table: &RouteInfo) -> usize {
    let lists: BTreeSet<_> =
        table.topics().map(|(_, topic)| Arc::as_ptr(&topic.queues).cast::<u8>()).collect();
    lists.len()
}

fn loaded(table: &RouteInfo) -> RouteInfo {
    let mut loader = Loader::new();
    table.chunks().for_each(|chunk| loader.chunk(&chunk.unwrap()).unwrap());
    loader.finish().unwrap()
}

#[test]
fn lists_stay_shared_across_changes() {
    let mut w = cluster();
    // One list per size, and one per private topic.
    assert_eq!(lists(&w.table), 2 + 3);
    assert_eq!(lists(&loaded(&w.table)), 2 + 3);
    w.write_permission("b", false);
    assert_eq!(lists(&w.table), 2 + 3);
    w.unreg("c", "a", "a");
    assert_eq!((lists(&w.table), w.route("t001")), (2 + 2, "b:5/4 c:5/6".into()));
    w.delete("t001", None);
    w.reg(Reg::new("c", "c", 0, "c").topics(&[("t000", 9)]).version(2));
    assert_eq!((w.route("t000"), w.route("t002")), ("b:4/4 c:9/6".into(), "b:4/4 c:4/6".into()));
    assert_eq!(lists(&w.table), 3 + 2, "one topic has a list of its own");
}

#[test]
fn a_broker_that_drops_its_topics_leaves_few_lists() {
    let mut w = cluster();
    w.set("deleteTopicWithBrokerRegistration", "true");
    w.reg(Reg::new("c", "b", 0, "b").topics(&[("t000", 4)]).version(2));
    assert_eq!((w.route("t000"), w.route("t001")), ("a:4/6 b:4/6 c:4/6".into(), "a:5/6 c:5/6".into()));
    // Two sizes without broker b, one with it, and two private topics.
    assert_eq!(lists(&w.table), 2 + 1 + 2);
}

#[test]
fn topics_created_one_at_a_time_share_lists() {
    let mut w = cluster();
    for (version, topic) in (2..).zip(["u1", "u2", "u0"]) {
        for broker in ["c", "a", "b"] {
            w.reg(Reg::new("c", broker, 0, broker).topics(&[(topic, 7)]).version(version));
        }
    }
    assert_eq!((lists(&w.table), w.route("u0")), (2 + 3 + 1, "a:7/6 b:7/6 c:7/6".into()));
}

proptest! {
    /// Uses more distinct lists than the cache holds, in random order.
    #[test]
    fn sharing_affects_neither_snapshot_nor_hash(sizes in prop::collection::vec(1..14i32, 2..60)) {
        let mut w = World::default();
        let names: Vec<_> = (0..sizes.len()).map(|n| format!("t{n:02}")).collect();
        let topics: Vec<_> = names.iter().map(String::as_str).zip(sizes).collect();
        w.reg(Reg::new("c", "a", 0, "a").topics(&topics));
        w.reg(Reg::new("c", "b", 0, "b").topics(&topics));
        let mut unshared = w.table.clone();
        for name in &names {
            let topic = unshared.topics.get_mut(name.as_str()).unwrap();
            topic.queues = topic.queues.iter().cloned().collect();
        }
        prop_assert_eq!(unshared.state_hash(), w.table.state_hash());

        let chunk = w.table.chunks().next().unwrap().unwrap();
        let stream = lz4_flex::block::decompress(&chunk[CHUNK_HEAD_BYTES..], 1 << 20).unwrap();
        for (name, topic) in w.table.topics() {
            let record = format::encode("record", &Record::Topic(name.clone(), topic.clone())).unwrap();
            let framed = [&(record.len() as u32).to_le_bytes()[..], &record].concat();
            prop_assert!(stream.windows(framed.len()).any(|bytes| bytes == framed), "{}", name);
            let queues = format::encode("queues", &topic.queues).unwrap();
            prop_assert_eq!(split_topic(&record), Some((name.clone(), topic.version, &queues[1..])));
        }
        let loaded = loaded(&unshared);
        prop_assert!(loaded.topics().eq(w.table.topics()));
        prop_assert_eq!(lists(&loaded), lists(&w.table));
    }
}
