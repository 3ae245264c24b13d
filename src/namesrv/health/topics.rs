//! Which topics producers can send to.

use super::{has_master, is_wiped};
use crate::namesrv::suspensions::Offer;
use crate::util::phrases::{counted, first_of};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use storage::RouteInfo;
use storage::command::{Name, QueueConfig};
use storage::route_info::TopicRow;

/// The number of names in a [`TopicSample`].
pub(crate) const SAMPLE_TOPICS: usize = 20;

/// One scan of the topics has two bits for each zone: the lower says that a closed queue there had writes, and the upper
/// that a queue there is open.
const ZONES_PER_SCAN: usize = 31;
const OPEN_ANYWHERE: u64 = 1 << 63;

/// Topics that brokers create for their own use, apart from those named after a cluster or broker.
const SYSTEM_TOPICS: [&str; 7] = [
    "TBW102",
    "SCHEDULE_TOPIC_XXXX",
    "BenchmarkTest",
    "TRANS_CHECK_MAX_TIME_TOPIC",
    "SELF_TEST_TOPIC",
    "OFFSET_MOVED_EVENT",
    "CHECKPOINT_TOPIC",
];

/// Returns whether producers send to these registered queues, if only as a last resort.
pub(crate) fn accepts_writes(table: &RouteInfo, broker: &str, queues: QueueConfig) -> bool {
    Offer::of(table, broker, queues) != Offer::Nothing
}

/// Returns whether a topic has a queue that producers send to.
pub(crate) fn is_writable(table: &RouteInfo, topic: TopicRow<'_>) -> bool {
    topic.queues().any(|(broker, queues)| accepts_writes(table, broker, *queues))
}

/// Returns the users' topics that have no writable queue. Scans all topics.
pub(super) fn unwritable_topics(table: &RouteInfo) -> TopicSample {
    let topics = table.topics_without(|broker, queues| accepts_writes(table, broker, queues));
    topics.map(|topic| topic.name).filter(|name| TopicClass::of(table, name) == TopicClass::User).collect()
}

/// A zone whose clients have no writable queue of some topics, although other zones have one. A client in zone mode
/// gets only the masters of its own zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct StrandedZone {
    /// In lower case, as lookups compare it.
    pub(crate) zone: String,
    pub(crate) topics: TopicSample,
}

impl std::fmt::Display for StrandedZone {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { zone, topics } = self;
        write!(f, "{} without a writable queue in zone {zone}: {topics}", counted(topics.count, "topic"))
    }
}

/// Returns the zones in which the names that are `is_closed` have the only queues that `had_writes`.
pub(crate) fn stranded_zones(
    table: &RouteInfo,
    is_closed: impl Fn(&Name) -> bool,
    had_writes: impl Fn(&Name, QueueConfig) -> bool,
) -> Vec<StrandedZone> {
    let zones: BTreeMap<&Name, String> = table
        .groups()
        .filter_map(|(name, group)| Some((name, group.zone.as_ref()?.to_lowercase())))
        .collect();
    let affected: BTreeSet<&String> =
        zones.iter().filter(|(name, _)| is_closed(name)).map(|(_, z)| z).collect();
    let scan = |affected: &[&String]| {
        let bits_of = |broker: &Name, queues| {
            let zone =
                zones.get(broker).and_then(|zone| affected.binary_search(&zone).ok()).map_or(0, |at| 1 << at);
            if !is_closed(broker) && Offer::of(table, broker, queues) == Offer::Writable {
                OPEN_ANYWHERE | zone << ZONES_PER_SCAN
            } else {
                zone * u64::from(had_writes(broker, queues))
            }
        };
        let unnamed = |zone: &&String| StrandedZone { zone: (*zone).clone(), topics: TopicSample::default() };
        let mut found: Vec<_> = affected.iter().map(unnamed).collect();
        for (topic, bits) in table.topics_with_bits(bits_of) {
            let stranded = bits & !(bits >> ZONES_PER_SCAN) & ((1 << ZONES_PER_SCAN) - 1);
            if stranded != 0
                && bits & OPEN_ANYWHERE != 0
                && TopicClass::of(table, topic.name) == TopicClass::User
            {
                let zones = found.iter_mut().enumerate().filter(|(at, _)| stranded >> at & 1 != 0);
                zones.for_each(|(_, zone)| zone.topics.add(topic.name));
            }
        }
        found
    };
    let affected = Vec::from_iter(affected);
    affected.chunks(ZONES_PER_SCAN).flat_map(scan).filter(|zone| zone.topics.count > 0).collect()
}

/// Returns the zones that are stranded by a drain, a wipe or a missing master.
pub(super) fn zones_stranded_now(table: &RouteInfo) -> Vec<StrandedZone> {
    let is_closed = |broker: &&Name| {
        table.drain(broker).is_some() || !has_master(table, broker) || is_wiped(table, broker)
    };
    let closed: BTreeSet<&Name> = table.groups().map(|(name, _)| name).filter(is_closed).collect();
    stranded_zones(
        table,
        |broker| closed.contains(broker),
        |broker, queues| closed.contains(broker) && queues.write > 0,
    )
}

/// Who creates a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) enum TopicClass {
    User,
    /// Brokers create these for themselves. Some are never writable.
    System,
    /// A consumer group's retry or dead-letter topic.
    Retry,
}

impl TopicClass {
    pub(crate) fn of(table: &RouteInfo, topic: &str) -> Self {
        if topic.starts_with("%RETRY%") || topic.starts_with("%DLQ%") {
            return Self::Retry;
        }
        let is_system = SYSTEM_TOPICS.contains(&topic)
            || topic.starts_with("rmq_sys_")
            || topic.starts_with("RMQ_SYS_")
            || table.group(topic).is_some()
            || table.has_cluster(topic.strip_suffix("_REPLY_TOPIC").unwrap_or(topic));
        if is_system { Self::System } else { Self::User }
    }
}

/// A set of topics.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct TopicSample {
    pub(crate) count: usize,
    /// The first 20.
    pub(crate) names: Vec<Name>,
}

impl TopicSample {
    fn add(&mut self, topic: &Name) {
        self.count += 1;
        self.names.extend((self.count <= SAMPLE_TOPICS).then(|| topic.clone()));
    }

    pub(super) fn up_to<'a>(names_max: usize, mut topics: impl Iterator<Item = &'a Name>) -> Self {
        let names: Vec<Name> = topics.by_ref().take(names_max).cloned().collect();
        Self { count: names.len() + topics.count(), names }
    }
}

impl<'a> FromIterator<&'a Name> for TopicSample {
    fn from_iter<I: IntoIterator<Item = &'a Name>>(topics: I) -> Self {
        Self::up_to(SAMPLE_TOPICS, topics.into_iter())
    }
}

impl std::fmt::Display for TopicSample {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&first_of(&self.names, self.count))
    }
}
