//! What has changed, when, and at whose request.

use crate::namesrv::health::{LostTopics, Mark, OrderEntry, Unlisted};
use crate::security::access::broker_proofs::RefusedBroker;
use serde::de::value::StrDeserializer;
use serde::{Deserialize, Deserializer, Serialize};
use storage::command::Name;
use storage::route_info::Section;

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct HistoryQuery {
    /// A topic, a broker name, or a broker's `ip:port`.
    pub(crate) about: Option<String>,
    /// Or a replicated setting.
    pub(crate) setting: Option<String>,
    /// Or the access key of a user.
    pub(crate) user: Option<String>,
    /// Or the name of an address view.
    pub(crate) view: Option<String>,
    /// Or `admin`, `cluster` or another section.
    pub(crate) section: Option<Section>,
    /// The namespace of a KV entry.
    pub(crate) namespace: Option<String>,
    /// The key of a KV entry.
    pub(crate) key: Option<String>,
    /// Return only this many of the newest records.
    #[cfg_attr(test, schemars(extend("default" = HistoryQuery::LIMIT)))]
    pub(crate) limit: Option<usize>,
    /// Lists all lost topics instead of the first few.
    #[serde(default, rename = "allTopics")]
    pub(crate) all_topics: bool,
}

impl HistoryQuery {
    pub(crate) const LIMIT: usize = 100;
}

/// The history of one name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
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
    /// The time since which the history is complete for this kind of subject, in milliseconds since the Unix epoch.
    pub since_unix_ms: Option<u64>,
}

/// One event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "HistoryRecord"))]
pub struct RecordView {
    /// Wall-clock time on the proposing node, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// Index of the event's log entry.
    pub revision: u64,
    /// The node that proposed the change.
    pub node: u64,
    /// The peer that requested the change; empty if the leader initiated it.
    pub peer: String,
    /// The event kind, in camel case: `brokerRemoved`, `topicNew`, …
    #[cfg_attr(test, schemars(extend("x-extensible-enum" = [
        "userChanged", "settingsChanged", "brokerDrained", "brokerUndrained", "brokerSuspended",
        "brokerResumed", "viewChanged", "permissionChanged", "mappingsDropped", "leaderElected",
        "membersChanged", "memberChangeAsked", "nodeDrained", "nodeUndrained", "clusterRestored", "versionRaised",
        "evictionGuardChanged", "brokerRemoved", "brokerNameGone", "topicGone", "brokerRegistered",
        "topicsChanged", "conflict", "replicaAdded", "replicaRestarted", "replicaCaughtUp",
        "switchoverStarted", "masterFenced", "switchoverAborted", "replicaMoved", "replicasRemoved",
        "masterElected", "masterLost", "masterConfirmed", "syncStateSetChanged", "groupImported",
        "maintenanceChanged", "topicNew", "topicChanged", "kvChanged"
    ])))]
    pub kind: String,
    /// The broker name, if the event is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker: Option<String>,
    /// The topic, if the event is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// What happened and why, in a sentence.
    pub what: String,
}

/// The current state of a subject, and how it came about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "History"))]
pub(crate) struct MarkedHistory {
    #[serde(flatten)]
    pub(crate) history: HistoryView,
    /// Only with `about`. The marked broker names among the subject and those that host it.
    #[serde(default)]
    #[cfg_attr(test, schemars(!default, skip_serializing_if = "without_about"))]
    pub(crate) marked: Vec<MarkedName>,
    /// Only for a topic: whether producers have a queue to send to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) writable: Option<bool>,
    /// For a topic or a broker name: where the topic, or which topics, are routed although the master lacks them.
    #[serde(default)]
    #[cfg_attr(test, schemars(!default, skip_serializing_if = "without_about"))]
    pub(crate) unlisted: Vec<Unlisted>,
    /// For a lost broker name: the topics that have had no route since.
    #[serde(default)]
    #[cfg_attr(test, schemars(!default, skip_serializing_if = "without_about"))]
    pub(crate) lost_topics: LostTopics,
    /// For a topic whose route has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) order_entry: Option<OrderEntry>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct MarkedName {
    pub(crate) broker: Name,
    pub(crate) marks: Vec<Mark>,
    /// With the mark `refused`, those processes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) refused: Vec<RefusedBroker>,
}

/// Selects a page of the history.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct ChangesQuery {
    /// A substring to match, ignoring case.
    pub(crate) search: String,
    /// Items to skip.
    pub(crate) offset: usize,
    /// Select only these sections, separated by commas.
    #[serde(deserialize_with = "comma_separated")]
    pub(crate) sections: Vec<Section>,
}

fn comma_separated<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Section>, D::Error> {
    let list = String::deserialize(deserializer)?;
    let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
    names.map(|name| Section::deserialize(StrDeserializer::<D::Error>::new(name))).collect()
}

/// A record with its section.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline, rename = "Change"))]
pub(crate) struct SectionedRecord {
    #[serde(flatten)]
    pub(crate) record: RecordView,
    pub(crate) section: Section,
}
