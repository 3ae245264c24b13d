//! `GET /api/v1/history`: the history of a topic, broker, setting or KV entry, from the tables' audit ring.

use super::api::seconds;
use crate::namesrv::event_log::describe_conflict;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use storage::RouteInfo;
use storage::command::{Cause, Name, PERM_READ, PERM_WRITE, QueueConfig};
use storage::outcome::{Event, PermissionCause, RemovedBy};
use storage::route_info::AuditRecord;

/// The history of one name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryView {
    /// The name: a topic, a broker name, or a broker's `ip:port`.
    pub about: String,
    /// Whether the subject currently exists in the tables.
    pub known: bool,
    /// A sentence that describes the subject's current state.
    pub now: String,
    /// What happened, oldest first: the last `limit` records.
    pub records: Vec<RecordView>,
    /// Number of older records that were omitted.
    pub left_out: usize,
    /// Time of the oldest retained record on any subject, in milliseconds since the Unix epoch.
    pub since_unix_ms: Option<u64>,
}

/// One event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecordView {
    /// Wall clock of the proposing node, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// Index of the event's log entry.
    pub revision: u64,
    /// The node that proposed the change.
    pub node: u64,
    /// The peer that requested the change; empty if the leader initiated it.
    pub peer: String,
    /// The event kind, in camel case: `brokerRemoved`, `topicNew`, …
    pub kind: String,
    /// Broker name, if the event is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker: Option<String>,
    /// Topic, if the event is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// What happened and why, in a sentence.
    pub what: String,
}

impl HistoryView {
    /// Collects what the tables and the audit ring hold about a topic, a broker group or a broker's address.
    #[must_use]
    pub fn new(table: &RouteInfo, about: &str, limit: usize) -> Self {
        let subject = Subject::new(table, about);
        let now =
            now(table, about).ok_or_else(|| format!("{about} is neither a topic nor a broker in the table"));
        Self::collect(table, about.to_owned(), now, limit, |event| subject.concerns(event))
    }

    /// Collects the history of a replicated setting.
    #[must_use]
    pub fn of_setting(table: &RouteInfo, name: &str, limit: usize) -> Self {
        let now = table.settings().properties().get(name).map(|value| format!("setting {name} is {value}"));
        let now = now.ok_or_else(|| format!("{name} is not a replicated setting"));
        Self::collect(
            table,
            format!("setting {name}"),
            now,
            limit,
            |event| matches!(event, Event::SettingsChanged { changes } if changes.iter().any(|(key, ..)| **key == *name)),
        )
    }

    /// Collects the history of a KV entry.
    #[must_use]
    pub fn of_kv(table: &RouteInfo, namespace: &str, key: &str, limit: usize) -> Self {
        let about = format!("KV entry {namespace}/{key}");
        let now = table.kv(namespace, key).map(|value| format!("{about} is {value}"));
        let now = now.ok_or_else(|| format!("there is no {about}"));
        Self::collect(
            table,
            about,
            now,
            limit,
            |event| matches!(event, Event::KvChanged { namespace: n, key: k, .. } if **n == *namespace && **k == *key),
        )
    }

    /// Collects the history of a user.
    #[must_use]
    pub fn of_user(table: &RouteInfo, name: &str, limit: usize) -> Self {
        let now = table.user(name).map(|(_, user)| format!("user {name} has the role {}", user.role));
        let concerns =
            |event: &Event| matches!(event, Event::UserChanged { access_key, .. } if **access_key == *name);
        Self::collect(
            table,
            format!("user {name}"),
            now.ok_or_else(|| format!("there is no user {name}")),
            limit,
            concerns,
        )
    }

    /// `now` describes the current state: `Ok` if the subject exists, `Err` if not.
    fn collect(
        table: &RouteInfo,
        about: String,
        now: Result<String, String>,
        limit: usize,
        concerns: impl Fn(&Event) -> bool,
    ) -> Self {
        let records: Vec<&AuditRecord> = table.audit().filter(|record| concerns(&record.event)).collect();
        let left_out = records.len().saturating_sub(limit);
        Self {
            about,
            known: now.is_ok(),
            now: now.unwrap_or_else(|nothing| nothing),
            records: records.into_iter().skip(left_out).filter_map(RecordView::new).collect(),
            left_out,
            since_unix_ms: table.audit().next().map(|record| record.origin.unix_ms),
        }
    }
}

impl RecordView {
    pub(super) fn new(record: &AuditRecord) -> Option<Self> {
        let (topic, broker) = names(&record.event);
        let (kind, what) = describe(&record.event)?;
        Some(Self {
            unix_ms: record.origin.unix_ms,
            revision: record.at.index,
            node: record.origin.node,
            peer: record.origin.peer.to_string(),
            kind: kind.to_owned(),
            broker: broker.map(ToString::to_string),
            topic: topic.map(ToString::to_string),
            what,
        })
    }
}

/// The subject of a history.
pub(super) struct Subject<'a> {
    name: &'a str,
    /// Broker groups that host or hosted a topic with this name. Their events affect the topic.
    hosting_brokers: BTreeSet<Name>,
}

impl<'a> Subject<'a> {
    pub(super) fn new(table: &RouteInfo, name: &'a str) -> Self {
        let now =
            table.topic(name).into_iter().flat_map(|topic| topic.queues.iter()).map(|(broker, _)| broker);
        let before = table.audit().filter_map(|record| match names(&record.event) {
            (Some(topic), Some(broker)) if **topic == *name => Some(broker),
            _ => None,
        });
        Self { name, hosting_brokers: now.chain(before).cloned().collect() }
    }

    pub(super) fn concerns(&self, event: &Event) -> bool {
        match event {
            Event::TopicNew { topic, .. }
            | Event::TopicChanged { topic, .. }
            | Event::TopicGone { topic, .. } => **topic == *self.name,
            Event::BrokerRegistered { broker, address, .. }
            | Event::BrokerRemoved { broker, address, .. } => **address == *self.name || self.is(broker),
            Event::NameGone { broker, .. }
            | Event::PermissionChanged { broker, .. }
            | Event::Conflict { broker, .. } => self.is(broker),
            Event::ClusterGone { .. }
            | Event::MinBrokerIdChanged { .. }
            | Event::KvChanged { .. }
            | Event::SettingsChanged { .. }
            | Event::UserChanged { .. }
            | Event::EvictionGuardChanged { .. } => false,
        }
    }

    fn is(&self, broker: &Name) -> bool {
        **broker == *self.name || self.hosting_brokers.contains(broker)
    }
}

/// Describes the current state of a name; `None` if it is not in the tables.
fn now(table: &RouteInfo, name: &str) -> Option<String> {
    let mut found = Vec::new();
    if let Some(topic) = table.topic(name) {
        let brokers: Vec<String> = topic
            .queues
            .iter()
            .map(|(broker, queues)| format!("{broker} ({})", describe_queues(*queues)))
            .collect();
        found.push(format!("topic {name} is on {}", brokers.join(", ")));
    }
    if let Some(group) = table.group(name) {
        let processes: Vec<String> =
            group.brokers.iter().map(|(id, address)| format!("id {id} at {address}")).collect();
        let topics = table.topic_count(name);
        found.push(format!(
            "broker {name} of cluster {} has {}, and {topics} topics",
            group.cluster,
            processes.join(", ")
        ));
    }
    for (key, live) in table.live_brokers().filter(|(key, _)| *key.address == *name) {
        found.push(format!("{name} is id {} of broker {} in cluster {}", live.id, live.broker, key.cluster));
    }
    (!found.is_empty()).then(|| found.join("; "))
}

/// Returns the topic and the broker name that an event refers to.
fn names(event: &Event) -> (Option<&Name>, Option<&Name>) {
    match event {
        Event::TopicNew { topic, broker, .. } | Event::TopicChanged { topic, broker, .. } => {
            (Some(topic), Some(broker))
        }
        Event::TopicGone { topic, broker } => (Some(topic), broker.as_ref()),
        Event::BrokerRegistered { broker, .. }
        | Event::BrokerRemoved { broker, .. }
        | Event::NameGone { broker, .. }
        | Event::PermissionChanged { broker, .. }
        | Event::MinBrokerIdChanged { broker, .. }
        | Event::Conflict { broker, .. } => (None, Some(broker)),
        Event::ClusterGone { .. }
        | Event::KvChanged { .. }
        | Event::SettingsChanged { .. }
        | Event::UserChanged { .. }
        | Event::EvictionGuardChanged { .. } => (None, None),
    }
}

/// Returns an event's kind and description; `None` for events that histories omit.
fn describe(event: &Event) -> Option<(&'static str, String)> {
    Some(match event {
        Event::BrokerRegistered { cluster, broker, id, address, .. } => {
            ("brokerRegistered", format!("{broker} id {id} at {address} registered in cluster {cluster}"))
        }
        Event::BrokerRemoved { broker, id, address, cause, .. } => {
            ("brokerRemoved", format!("{broker} id {id} at {address} removed: {}", reason(*cause)))
        }
        Event::NameGone { cluster, broker } => (
            "brokerNameGone",
            format!("{broker} has no process left in cluster {cluster}; its topics were removed"),
        ),
        Event::TopicNew { topic, broker, queues, resurrected } => {
            let again =
                if *resurrected { ", though it had been deleted: the broker still has it" } else { "" };
            ("topicNew", format!("{topic} new on {broker}: {}{again}", describe_queues(*queues)))
        }
        Event::TopicChanged { topic, broker, old, new } => (
            "topicChanged",
            format!(
                "{topic} changed on {broker}: {}, before: {}",
                describe_queues(*new),
                describe_queues(*old)
            ),
        ),
        Event::TopicGone { topic, broker } => {
            let from = broker.as_ref().map_or_else(String::new, |broker| format!(" from {broker}"));
            ("topicGone", format!("{topic} gone{from}"))
        }
        Event::PermissionChanged { broker, writable, why, topics } => {
            let what = if *writable { "restored" } else { "wiped" };
            let why = match why {
                PermissionCause::Asked => "",
                PermissionCause::MasterGone => ": its master is gone, a slave acts as the master",
            };
            ("permissionChanged", format!("write permission of {broker} {what} ({topics} topics){why}"))
        }
        Event::Conflict { kind, broker, id, holder, claimant } => (
            "conflict",
            format!(
                "{}: {broker} id {id}, held by {holder}, claimed by {claimant}",
                describe_conflict(*kind)
            ),
        ),
        Event::KvChanged { namespace, key, deleted } => {
            ("kvChanged", format!("KV entry {namespace}/{key} {}", if *deleted { "deleted" } else { "put" }))
        }
        Event::SettingsChanged { changes } => {
            let texts = changes.iter().map(|(name, old, new)| format!("{name} changed from {old} to {new}"));
            ("settingsChanged", texts.collect::<Vec<_>>().join(", "))
        }
        Event::EvictionGuardChanged { active } => {
            let what = if *active { "began: most brokers are gone at once" } else { "ended" };
            ("evictionGuardChanged", format!("the mass eviction guard {what}"))
        }
        Event::UserChanged { access_key, role } => {
            let what = role.map_or_else(|| "deleted".to_owned(), |role| format!("set with role {role}"));
            ("userChanged", format!("user {access_key} {what}"))
        }
        Event::ClusterGone { .. } | Event::MinBrokerIdChanged { .. } => return None,
    })
}

fn reason(cause: RemovedBy) -> String {
    match cause {
        RemovedBy::Removal(Cause::Expired { idle_ms }) => {
            format!("idle for {}", seconds(idle_ms))
        }
        RemovedBy::Removal(Cause::Disconnected) => "it closed its last connection".to_owned(),
        RemovedBy::Removal(Cause::Asked) => "it unregistered".to_owned(),
        RemovedBy::Moved => "its address registered elsewhere".to_owned(),
        RemovedBy::Replaced => "another address took its id".to_owned(),
    }
}

fn describe_queues(queues: QueueConfig) -> String {
    let permission = match (queues.perm & PERM_READ != 0, queues.perm & PERM_WRITE != 0) {
        (true, true) => "read+write",
        (true, false) => "read only",
        (false, true) => "write only",
        (false, false) => "no access",
    };
    format!("{} read and {} write queues, {permission}", queues.read, queues.write)
}

#[cfg(test)]
mod tests;
