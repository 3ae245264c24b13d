//! Paginated, searchable lists of topics, KV entries and history. Responses stay small however large the
//! tables are.

use super::api::{route_body, route_json};
use super::history::RecordView;
use crate::node::RunningNode;
use crate::security::access::AuditQuery;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use storage::RouteInfo;
use twox_hash::XxHash3_64;

const PAGE_ITEMS: usize = 50;
/// KV values are truncated to this size in lists.
const VALUE_BYTES_MAX: usize = 1 << 10;

/// Selects a page of a list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ListQuery {
    /// Case-insensitive substring filter.
    search: String,
    /// Items to skip.
    offset: usize,
}

/// Selects a page of topics. Pages start at a name, so that nodes with different tables can be compared.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct TopicsQuery {
    search: String,
    after: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RouteQuery {
    topic: String,
}

/// A JSON query between nodes, used to compare routes and to collect audit logs.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Lookup {
    Topics(TopicsQuery),
    Route(RouteQuery),
    Requests(AuditQuery),
}

impl Lookup {
    pub(super) fn answer(&self, running: &RunningNode) -> Value {
        let table = &running.node.table();
        match self {
            Self::Requests(query) => json!(running.service.audit.records(query)),
            Self::Topics(query) => topics(table, query),
            Self::Route(RouteQuery { topic }) => {
                let route = route_json(&route_body(table, topic));
                json!({"revision": table.revision().map(|id| id.index), "route": route})
            }
        }
    }
}

fn matcher(search: &str) -> impl Fn(&[&str]) -> bool + use<> {
    let search = search.trim().to_lowercase();
    move |texts| search.is_empty() || texts.iter().any(|text| text.to_lowercase().contains(&search))
}

/// Counts all items, and renders the first page of those that are not skipped. `skipped` receives each item
/// and its index.
fn page<T>(
    table: &RouteInfo,
    found: impl Iterator<Item = T>,
    skipped: impl Fn(usize, &T) -> bool,
    show: impl Fn(T) -> Value,
) -> Value {
    let mut total = 0;
    let mut offset = 0;
    let mut items = Vec::new();
    for item in found {
        if skipped(total, &item) {
            offset += 1;
        } else if items.len() < PAGE_ITEMS {
            items.push(show(item));
        }
        total += 1;
    }
    json!({"revision": table.revision().map(|id| id.index), "total": total, "offset": offset, "items": items})
}

/// Topics by name. Equal digests mean that clients get the same route.
fn topics(table: &RouteInfo, query: &TopicsQuery) -> Value {
    let matches = matcher(&query.search);
    let found =
        table.topics().map(|(name, topic)| (&**name, &topic.queues)).filter(|(name, _)| matches(&[name]));
    page(
        table,
        found,
        |_, (name, _)| Some(*name) <= query.after.as_deref(),
        |(name, queues)| {
            json!({
                "name": name,
                "brokerNames": queues.len(),
                "readQueues": queues.iter().map(|(_, queues)| i64::from(queues.read)).sum::<i64>(),
                "writeQueues": queues.iter().map(|(_, queues)| i64::from(queues.write)).sum::<i64>(),
                "routeDigest": format!("{:016x}", XxHash3_64::oneshot(&route_body(table, name))),
            })
        },
    )
}

/// KV entries by namespace and key. The search does not look at values, which may total gigabytes.
pub(super) fn kv(table: &RouteInfo, query: &ListQuery) -> Value {
    let matches = matcher(&query.search);
    let all = table.kv_namespaces().flat_map(|(namespace, keys)| {
        keys.iter().filter_map(move |(key, value)| Some([&**namespace, &**key, value.as_deref()?]))
    });
    let found = all.filter(|[namespace, key, _]| matches(&[namespace, key]));
    page(
        table,
        found,
        |at, _| at < query.offset,
        |[namespace, key, value]| {
            let (shown, rest) = value.split_at(value.floor_char_boundary(VALUE_BYTES_MAX));
            json!({"namespace": namespace, "key": key, "value": shown, "bytesLeftOut": rest.len()})
        },
    )
}

/// The history, newest first.
pub(super) fn changes(table: &RouteInfo, query: &ListQuery) -> Value {
    let matches = matcher(&query.search);
    let all = table.audit().rev().filter_map(RecordView::new);
    let found = all.filter(|record| matches(&[&record.what, &record.kind, &record.peer]));
    page(table, found, |at, _| at < query.offset, |record| json!(record))
}
