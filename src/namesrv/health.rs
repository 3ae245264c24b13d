//! The health of brokers and topics. Every command and the web page get their marks from here.

use crate::liveness::Liveness;
use crate::util::phrases::first_of;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use storage::RouteInfo;
use storage::command::{Cause, Name, PERM_WRITE, QueueConfig};
use storage::outcome::{Event, RemovedBy};
use storage::route_info::{BrokerKey, Section, TopicRow};
use tokio::time::Instant;

/// A broker is overdue once it has been idle for this share of its timeout. Java's longest registration period
/// is half of the default timeout.
const OVERDUE_PERCENT: u64 = 60;
/// How long a broker name that died stays marked. It may have been shut down for good.
const LOST_FOR_MS: u64 = 60 * 60 * 1000;
/// The number of names in a [`TopicSample`].
const SAMPLE_TOPICS: usize = 20;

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

/// Something about a broker name or process that an operator should see.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Mark {
    /// No process with id 0 is registered.
    NoMaster,
    /// The name's last process died within the last hour, without unregistering.
    Lost,
    /// The name's registered queues are read-only.
    WriteWiped,
    Drained,
    /// A process is late with its heartbeat.
    Overdue,
    /// A process seems dead, but the mass eviction guard keeps it in the routes.
    Held,
    /// A mark of a newer release.
    #[serde(other)]
    Unknown,
}

impl Mark {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::NoMaster => "no master",
            Self::Lost => "lost",
            Self::WriteWiped => "write permission wiped",
            Self::Drained => "drained",
            Self::Overdue => "heartbeat overdue",
            Self::Held => "held by the eviction guard",
            Self::Unknown => "unknown mark",
        }
    }

    /// Formats marks as a comma-separated list.
    pub(crate) fn list(marks: &[Self]) -> String {
        marks.iter().map(|mark| mark.text()).collect::<Vec<_>>().join(", ")
    }
}

/// What only the leader knows about the brokers.
#[derive(Debug, Default)]
pub(crate) struct Observations {
    pub(crate) idle_ms: BTreeMap<BrokerKey, u64>,
    /// The brokers held by the mass eviction guard; `None` if the leader did not answer.
    pub(crate) held: Option<BTreeSet<BrokerKey>>,
}

impl Observations {
    pub(crate) async fn collect(liveness: &Liveness, deadline: Instant) -> Self {
        let (idle_ms, held) = tokio::join!(liveness.idle_times(deadline), liveness.held(deadline));
        Self { idle_ms, held: held.map(BTreeSet::from_iter) }
    }

    /// Returns the marks of one process.
    pub(crate) fn marks(&self, table: &RouteInfo, key: &BrokerKey) -> Vec<Mark> {
        let times = self.idle_ms.get(key).zip(table.live(key));
        let is_overdue =
            times.is_some_and(|(idle, live)| *idle > live.timeout_ms.saturating_mul(OVERDUE_PERCENT) / 100);
        let is_held = self.held.as_ref().is_some_and(|held| held.contains(key));
        present([(is_overdue, Mark::Overdue), (is_held, Mark::Held)])
    }
}

fn present<const N: usize>(marks: [(bool, Mark); N]) -> Vec<Mark> {
    marks.into_iter().filter_map(|(applies, mark)| applies.then_some(mark)).collect()
}

/// A broker name. It has no members if it is only drained, controlled or lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GroupHealth {
    pub(crate) broker: Name,
    pub(crate) cluster: Option<Name>,
    pub(crate) topics: usize,
    /// The name's own marks, and those of its members.
    pub(crate) marks: Vec<Mark>,
    pub(crate) drained_by: Option<Name>,
    pub(crate) drained_unix_ms: Option<u64>,
    pub(crate) members: Vec<MemberHealth>,
}

/// A registered broker process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MemberHealth {
    pub(crate) id: i64,
    pub(crate) address: Name,
    pub(crate) ha_address: Option<Name>,
    pub(crate) idle_ms: Option<u64>,
    pub(crate) timeout_ms: u64,
    pub(crate) marks: Vec<Mark>,
}

/// Returns all broker names, sorted. `unix_ms` is the current time.
pub(crate) fn groups(table: &RouteInfo, seen: &Observations, unix_ms: u64) -> Vec<GroupHealth> {
    let lost = lost_names(table, unix_ms);
    let mut names: BTreeSet<&Name> = table.groups().map(|(name, _)| name).collect();
    names.extend(table.drains().map(|(name, _)| name).chain(lost.keys().copied()));
    names.extend(table.controlled_groups().filter(|_| table.is_controller()).map(|(name, _)| name));
    names.into_iter().map(|name| group(table, seen, name, lost.get(name).copied())).collect()
}

fn group(table: &RouteInfo, seen: &Observations, broker: &Name, lost_from: Option<&Name>) -> GroupHealth {
    let registered = table.group(broker);
    let member = |(id, address): &(i64, Name)| {
        let key = table.broker_key(broker, address)?;
        let live = table.live(&key)?;
        Some(MemberHealth {
            id: *id,
            address: address.clone(),
            ha_address: live.ha_address.clone(),
            idle_ms: seen.idle_ms.get(&key).copied(),
            timeout_ms: live.timeout_ms,
            marks: seen.marks(table, &key),
        })
    };
    let members: Vec<_> =
        registered.iter().flat_map(|group| group.brokers.iter()).filter_map(member).collect();
    let drain = table.drain(broker);
    let mut marks = name_marks(table, broker);
    marks.extend(lost_from.map(|_| Mark::Lost));
    marks.extend(members.iter().flat_map(|member| &member.marks).collect::<BTreeSet<_>>());
    GroupHealth {
        broker: broker.clone(),
        cluster: registered.map(|group| &group.cluster).or(lost_from).cloned(),
        topics: table.topic_count(broker),
        marks,
        drained_by: drain.map(|origin| origin.peer.clone()),
        drained_unix_ms: drain.map(|origin| origin.unix_ms),
        members,
    }
}

/// Returns the marks that follow from the tables alone.
pub(crate) fn name_marks(table: &RouteInfo, broker: &str) -> Vec<Mark> {
    present([
        (!has_master(table, broker), Mark::NoMaster),
        (is_wiped(table, broker), Mark::WriteWiped),
        (table.drain(broker).is_some(), Mark::Drained),
    ])
}

/// Returns the lost names, each with its cluster. They have left the tables, so only the history knows them.
fn lost_names(table: &RouteInfo, unix_ms: u64) -> BTreeMap<&Name, &Name> {
    let mut lost = BTreeMap::new();
    for record in table.history_section(Section::Removals) {
        let Event::BrokerRemoved { cluster, broker, cause, .. } = &record.event else { continue };
        let has_died = matches!(cause, RemovedBy::Removal(Cause::Expired { .. } | Cause::Disconnected));
        if has_died && unix_ms.saturating_sub(record.origin.unix_ms) < LOST_FOR_MS {
            lost.insert(broker, cluster);
        } else {
            lost.remove(broker);
        }
    }
    lost.retain(|broker, _| table.group(broker).is_none());
    lost
}

fn has_master(table: &RouteInfo, broker: &str) -> bool {
    table.group(broker).is_some_and(|group| group.master().is_some())
}

pub(crate) fn is_wiped(table: &RouteInfo, broker: &str) -> bool {
    let last_was_wipe = || {
        table.history_section(Section::Admin).rev().find_map(|record| match &record.event {
            Event::PermissionChanged { broker: name, writable, .. } if name == broker => Some(!writable),
            _ => None,
        })
    };
    // A topic that is created after a wipe is writable, and leaves the others as they are.
    let (read_only, all) = (table.read_only_topic_count(broker), table.topic_count(broker));
    read_only > all / 2 && (read_only == all || last_was_wipe() == Some(true))
}

/// Returns whether producers send to these registered queues.
pub(crate) fn accepts_writes(table: &RouteInfo, broker: &str, queues: QueueConfig) -> bool {
    queues.write > 0
        && table.served_queues(broker, queues).perm & PERM_WRITE != 0
        && has_master(table, broker)
}

/// Returns whether a topic has a queue that producers send to.
pub(crate) fn is_writable(table: &RouteInfo, topic: TopicRow<'_>) -> bool {
    topic.queues().any(|(broker, queues)| accepts_writes(table, broker, *queues))
}

/// Returns the users' topics that have no writable queue. Scans all topics.
pub(crate) fn unwritable_topics(table: &RouteInfo) -> TopicSample {
    let topics = table.topics_without(|broker, queues| accepts_writes(table, broker, queues));
    topics.map(|topic| topic.name).filter(|name| TopicClass::of(table, name) == TopicClass::User).collect()
}

/// Who creates a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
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

/// The size of a set of topics, and its first names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TopicSample {
    pub(crate) count: usize,
    pub(crate) names: Vec<Name>,
}

impl<'a> FromIterator<&'a Name> for TopicSample {
    fn from_iter<I: IntoIterator<Item = &'a Name>>(topics: I) -> Self {
        let mut topics = topics.into_iter();
        let names: Vec<Name> = topics.by_ref().take(SAMPLE_TOPICS).cloned().collect();
        Self { count: names.len() + topics.count(), names }
    }
}

impl std::fmt::Display for TopicSample {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&first_of(&self.names, self.count))
    }
}

#[cfg(test)]
pub(crate) mod tests;
