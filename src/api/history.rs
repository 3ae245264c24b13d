//! What has changed, when, and at whose request.

use crate::namesrv::health::{LostTopics, Mark, OrderEntry, Unlisted};
use serde::de::value::StrDeserializer;
use serde::{Deserialize, Deserializer, Serialize};
use storage::command::Name;
use storage::route_info::Section;

#[derive(Debug, Default, Serialize, Deserialize)]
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
    /// Or a KV entry.
    pub(crate) namespace: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) limit: Option<usize>,
    /// Lists all lost topics instead of the first few.
    #[serde(default, rename = "allTopics")]
    pub(crate) all_topics: bool,
}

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
    /// The time since which the history is complete for this kind of subject, in milliseconds since the Unix epoch.
    pub since_unix_ms: Option<u64>,
}

/// One event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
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

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MarkedHistory {
    #[serde(flatten)]
    pub(crate) history: HistoryView,
    /// The marked broker names among the subject and those that host it.
    #[serde(default)]
    pub(crate) marked: Vec<MarkedName>,
    /// For a topic: whether it has a writable queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) writable: Option<bool>,
    /// For a topic or a broker name: where the topic, or which topics, are routed although the master lacks them.
    #[serde(default)]
    pub(crate) unlisted: Vec<Unlisted>,
    /// For a lost broker name: the topics that have had no route since.
    #[serde(default)]
    pub(crate) lost_topics: LostTopics,
    /// For a topic whose route has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) order_entry: Option<OrderEntry>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MarkedName {
    pub(crate) broker: Name,
    pub(crate) marks: Vec<Mark>,
}

/// Selects a page of the history.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ChangesQuery {
    pub(crate) search: String,
    pub(crate) offset: usize,
    /// Empty for all sections.
    #[serde(deserialize_with = "comma_separated")]
    pub(crate) sections: Vec<Section>,
}

fn comma_separated<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Section>, D::Error> {
    let list = String::deserialize(deserializer)?;
    let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
    names.map(|name| Section::deserialize(StrDeserializer::<D::Error>::new(name))).collect()
}

/// An item of `GET /api/v1/changes`.
#[derive(Debug, Serialize)]
pub(crate) struct SectionedRecord {
    #[serde(flatten)]
    pub(crate) record: RecordView,
    pub(crate) section: Section,
}
