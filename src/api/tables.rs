//! Routes, topics and KV entries.

use crate::namesrv::health::{OrderEntry, TopicClass};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use storage::command::Name;

/// How fresh the returned tables must be. By default, as fresh as a ready node's lookups.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct Freshness {
    /// Accept the local state even if this node is not ready.
    pub(crate) stale: bool,
    /// Include every acknowledged write, or return 503.
    pub(crate) linearizable: bool,
}

/// Up to 50 `items` of a list.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "{T}Page"))]
pub(crate) struct Page<T> {
    pub(crate) revision: Option<u64>,
    /// The number of items that match the query.
    pub(crate) total: usize,
    /// How many of them precede this page.
    pub(crate) offset: usize,
    pub(crate) items: Vec<T>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct RouteQuery {
    /// The topic's name.
    pub(crate) topic: String,
}

/// A topic on one node.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RouteLookup {
    pub(crate) revision: Option<u64>,
    #[cfg_attr(test, schemars(extend("$ref" = "#/components/schemas/Route")))]
    pub(crate) route: Value,
    /// Whether producers have a queue to send to.
    pub(crate) writable: bool,
    /// The broker names that they send to.
    pub(crate) writable_on: Vec<Name>,
    pub(crate) order_entry: Option<OrderEntry>,
}

/// Selects a page of topics. Pages start after a topic, so that nodes with different tables can be compared.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct TopicsQuery {
    /// A substring to match, ignoring case.
    pub(crate) search: String,
    /// The name of the previous page's last topic.
    pub(crate) after: Option<String>,
    /// That topic's value in the `sort` column; 0 or 1 for `writable`.
    pub(crate) after_value: i64,
    /// Select the page that ends before `after`, or without `after` the last page.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) backward: bool,
    /// Sort by this column, then by name in natural order. By default, names are compared by bytes.
    pub(crate) sort: Option<TopicColumn>,
    /// Reverse the order.
    pub(crate) descending: bool,
    /// Omit the class `system`.
    pub(crate) hide_system: bool,
    /// Omit the class `retry`.
    pub(crate) hide_retry: bool,
    /// Selects only topics without a writable queue.
    pub(crate) unwritable: bool,
    /// Selects only the topics on this broker name.
    pub(crate) broker: Option<String>,
}

/// A column to sort by. Topics with equal values are in the natural order of their names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) enum TopicColumn {
    Name,
    BrokerNames,
    ReadQueues,
    WriteQueues,
    /// 0 or 1.
    Writable,
}

/// A summary of a topic's route.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Topic"))]
pub(crate) struct TopicSummary {
    pub(crate) name: Name,
    /// The number of broker names that host it.
    pub(crate) broker_names: usize,
    /// The total on all of them.
    pub(crate) read_queues: i64,
    /// The total on all of them, writable or not.
    pub(crate) write_queues: i64,
    /// The write queues that producers send to.
    pub(crate) open_write_queues: i64,
    /// The first eight broker names that have those queues.
    #[serde(default)]
    pub(crate) first_writable_on: Vec<Name>,
    /// Equal digests mean equal routes.
    pub(crate) route_digest: String,
    /// Whether producers have a queue to send to.
    pub(crate) writable: bool,
    /// `system` for the brokers' own topics, and `retry` for retry and dead-letter topics.
    pub(crate) class: TopicClass,
}

/// Selects a page of the topics that have lost their last route.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct LostTopicsQuery {
    /// A substring to match, ignoring case.
    pub(crate) search: String,
    /// Items to skip.
    pub(crate) offset: usize,
    /// Select only those of this broker name.
    pub(crate) broker: Option<String>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "LostTopicPage"))]
pub(crate) struct LostTopicsPage {
    #[serde(flatten)]
    pub(crate) page: Page<LostTopic>,
    /// Whether there may be more than this node remembers.
    pub(crate) incomplete: bool,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct LostTopic {
    pub(crate) name: Name,
    /// The broker names that it left with.
    pub(crate) brokers: Vec<Name>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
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
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct KvPageQuery {
    /// A substring to match, ignoring case.
    pub(crate) search: String,
    /// Items to skip.
    pub(crate) offset: usize,
    /// Sort by this column in natural order. By default, namespace and key are compared by bytes.
    pub(crate) sort: Option<KvColumn>,
    /// Reverse the order.
    pub(crate) descending: bool,
    /// Select only the entry with this key in `namespace`, with its whole value.
    pub(crate) key: Option<String>,
    /// The namespace of `key`.
    pub(crate) namespace: String,
}

impl KvPageQuery {
    /// Returns the namespace and the key, if one entry is selected.
    pub(crate) fn entry(&self) -> Option<(&str, &str)> {
        Some((&self.namespace, self.key.as_deref()?))
    }
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) enum KvColumn {
    Namespace,
    Key,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline, rename = "Kv"))]
pub(crate) struct KvEntry {
    pub(crate) namespace: String,
    pub(crate) key: String,
    /// The value's first KiB, or all of it if the query has a `key`.
    pub(crate) value: String,
    /// The size of the rest.
    pub(crate) bytes_left_out: usize,
}

impl Freshness {
    /// Tables with every acknowledged write, whether or not the node is ready.
    pub(crate) const CURRENT: Self = Self { stale: true, linearizable: true };
}
