//! Routes, topics and KV entries.

use crate::namesrv::health::{OrderEntry, TopicClass};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use storage::command::Name;

/// How fresh the returned tables must be. By default, as fresh as a ready node's lookups.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Freshness {
    /// Accept the local state even if this node is not ready.
    pub(crate) stale: bool,
    /// Include every acknowledged write.
    pub(crate) linearizable: bool,
}

/// Up to 50 items of a list.
#[derive(Debug, Serialize)]
pub(crate) struct Page<T> {
    pub(crate) revision: Option<u64>,
    pub(crate) total: usize,
    pub(crate) offset: usize,
    pub(crate) items: Vec<T>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RouteQuery {
    pub(crate) topic: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RouteLookup {
    pub(crate) revision: Option<u64>,
    pub(crate) route: Value,
    pub(crate) writable: bool,
    pub(crate) writable_on: Vec<Name>,
    pub(crate) order_entry: Option<OrderEntry>,
}

/// Selects a page of topics. Pages start after a topic, so that nodes with different tables can be compared.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct TopicsQuery {
    pub(crate) search: String,
    /// The name of the previous page's last topic.
    pub(crate) after: Option<String>,
    /// That topic's value in the `sort` column.
    pub(crate) after_value: i64,
    /// Without it, topics are sorted by the bytes of their names.
    pub(crate) sort: Option<TopicColumn>,
    pub(crate) descending: bool,
    pub(crate) hide_system: bool,
    pub(crate) hide_retry: bool,
    /// Selects only topics without a writable queue.
    pub(crate) unwritable: bool,
    /// Selects only the topics on this broker name.
    pub(crate) broker: Option<String>,
}

/// A column to sort by. Topics with equal values are in the natural order of their names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum TopicColumn {
    Name,
    BrokerNames,
    ReadQueues,
    WriteQueues,
    /// 0 or 1.
    Writable,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TopicSummary {
    pub(crate) name: Name,
    pub(crate) broker_names: usize,
    pub(crate) read_queues: i64,
    pub(crate) write_queues: i64,
    pub(crate) route_digest: String,
    pub(crate) writable: bool,
    pub(crate) class: TopicClass,
}

/// Selects a page of the topics that have lost their last route.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct LostTopicsQuery {
    pub(crate) search: String,
    pub(crate) offset: usize,
    pub(crate) broker: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct LostTopic {
    pub(crate) name: Name,
    pub(crate) brokers: Vec<Name>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KvQuery {
    /// Leaves every namespace empty.
    #[serde(default)]
    pub(crate) namespaces_only: bool,
}

/// The entries of each KV namespace.
pub(crate) type Namespaces = BTreeMap<String, BTreeMap<String, String>>;

/// Selects a page of KV entries.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct KvPageQuery {
    /// Case-insensitive substring filter.
    pub(crate) search: String,
    /// Items to skip.
    pub(crate) offset: usize,
    /// Sorts in natural order. Without it, entries are sorted by the bytes of namespace and key.
    pub(crate) sort: Option<KvColumn>,
    pub(crate) descending: bool,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum KvColumn {
    Namespace,
    Key,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KvEntry {
    pub(crate) namespace: String,
    pub(crate) key: String,
    pub(crate) value: String,
    pub(crate) bytes_left_out: usize,
}
