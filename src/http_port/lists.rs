//! Paginated, searchable lists of topics, KV entries and history. Responses stay small however large the
//! tables are.

pub(crate) mod order;
mod topics;

use super::api::{route_body, route_json};
use super::history::{Handovers, RecordView, add_topic_details};
use crate::namesrv::health::{OrderEntry, Routeless};
use crate::namesrv::suspensions::routed_queues;
use crate::node::RunningNode;
use crate::security::access::AuditQuery;
use order::{directed, first, natural};
use serde::de::value::StrDeserializer;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use storage::RouteInfo;
use storage::command::Name;
use storage::directives::Directive;
use storage::route_info::Section;
use topics::TopicsQuery;

const PAGE_ITEMS: usize = 50;
/// KV values are truncated to this size in lists.
const VALUE_BYTES_MAX: usize = 1 << 10;

/// Selects a page of KV entries.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct KvQuery {
    /// Case-insensitive substring filter.
    search: String,
    /// Items to skip.
    offset: usize,
    /// Sorts in natural order. Without it, entries are sorted by the bytes of namespace and key.
    sort: Option<KvColumn>,
    descending: bool,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
enum KvColumn {
    Namespace,
    Key,
}

/// Selects a page of the topics that have lost their last route.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct LostTopicsQuery {
    search: String,
    offset: usize,
    broker: Option<String>,
}

/// Selects a page of the history.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ChangesQuery {
    search: String,
    offset: usize,
    /// Empty for all sections.
    #[serde(deserialize_with = "comma_separated")]
    sections: Vec<Section>,
}

fn comma_separated<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Section>, D::Error> {
    let list = String::deserialize(deserializer)?;
    let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
    names.map(|name| Section::deserialize(StrDeserializer::<D::Error>::new(name))).collect()
}

/// An item of `GET /api/v1/changes`.
#[derive(Debug, Serialize)]
struct SectionedRecord {
    #[serde(flatten)]
    record: RecordView,
    section: Section,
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
    /// The groups that the alert with this key is about.
    TroubledGroups(String),
}

impl Lookup {
    pub(super) fn answer(&self, running: &RunningNode) -> Value {
        let table = &running.node.table();
        match self {
            Self::Requests(query) => json!(running.service.audit.records(query)),
            Self::Topics(query) => topics::list(table, query),
            Self::Route(RouteQuery { topic }) => route(table, topic),
            Self::TroubledGroups(key) => json!(running.troubled_groups().remove(key).unwrap_or_default()),
        }
    }
}

fn route(table: &RouteInfo, topic: &str) -> Value {
    let writable_on: Vec<_> =
        routed_queues(table, topic).filter_map(|(broker, _, is_open)| is_open.then_some(broker)).collect();
    json!({
        "revision": table.revision().map(|id| id.index),
        "route": route_json(&route_body(table, topic)),
        "writable": !writable_on.is_empty(),
        "writableOn": writable_on,
        "orderEntry": OrderEntry::served(table, topic),
    })
}

fn matcher(search: &str) -> impl Fn(&[&str]) -> bool + use<> {
    let search = search.trim().to_lowercase();
    move |texts| search.is_empty() || texts.iter().any(|text| text.to_lowercase().contains(&search))
}

/// Renders one page of a list of `total` items, of which `offset` precede the page.
fn page(table: &RouteInfo, total: usize, offset: usize, items: impl Iterator<Item = Value>) -> Value {
    json!({
        "revision": table.revision().map(|id| id.index),
        "total": total,
        "offset": offset.min(total),
        "items": items.take(PAGE_ITEMS).collect::<Value>(),
    })
}

/// KV entries. The search ignores values, which may total gigabytes.
pub(super) fn kv(table: &RouteInfo, query: &KvQuery) -> Value {
    let matches = matcher(&query.search);
    let all = table.kv_namespaces().flat_map(|(namespace, keys)| {
        keys.iter().filter_map(move |(key, value)| Some((&**namespace, &**key, value.as_deref()?)))
    });
    let mut total = 0;
    // The history names an entry in this form.
    let found = all
        .filter(|(namespace, key, _)| query.search.is_empty() || matches(&[&format!("{namespace}/{key}")]))
        .inspect(|_| total += 1);
    let entries = first(found, query.offset.saturating_add(PAGE_ITEMS), |a, b| {
        let order = match query.sort {
            None => (a.0, a.1).cmp(&(b.0, b.1)),
            Some(KvColumn::Namespace) => natural(a.0, b.0).then_with(|| natural(a.1, b.1)),
            Some(KvColumn::Key) => natural(a.1, b.1).then_with(|| natural(a.0, b.0)),
        };
        directed(order, query.descending)
    });
    let items = entries.into_iter().skip(query.offset).map(|(namespace, key, value)| {
        let (shown, rest) = value.split_at(value.floor_char_boundary(VALUE_BYTES_MAX));
        json!({"namespace": namespace, "key": key, "value": shown, "bytesLeftOut": rest.len()})
    });
    page(table, total, query.offset, items)
}

pub(super) fn lost_topics(table: &RouteInfo, routeless: &Routeless, query: &LostTopicsQuery) -> Value {
    let matches = matcher(&query.search);
    let selects = |(topic, broker): &(Name, Name)| {
        query.broker.as_ref().is_none_or(|wanted| wanted == broker) && matches(&[topic, broker])
    };
    let by_topic = routeless.topics.chunk_by(|a, b| a.0 == b.0);
    let found: Vec<_> = by_topic.filter(|pairs| pairs.iter().any(selects)).collect();
    let items = found.iter().skip(query.offset).map(|pairs| {
        json!({"name": pairs[0].0, "brokers": pairs.iter().map(|(_, broker)| broker).collect::<Vec<_>>()})
    });
    page(table, found.len(), query.offset, items)
}

/// The history, newest first.
pub(super) fn changes(table: &RouteInfo, query: &ChangesQuery) -> Value {
    let matches = matcher(&query.search);
    let mut records = table.history();
    let handovers = Handovers::among(&table.history());
    if !query.search.trim().is_empty() {
        add_topic_details(table, &mut records, |topic, _| matches(&[topic]));
    }
    let selected = records.into_iter().rev().filter_map(|record| {
        let is_selected = |section: &Section| query.sections.is_empty() || query.sections.contains(section);
        let section = Section::of(&record.event).filter(is_selected)?;
        Some(SectionedRecord { record: RecordView::in_table(table, record, &handovers)?, section })
    });
    let found: Vec<_> = selected
        .filter(|SectionedRecord { record, .. }| {
            let revision = format!("revision {}", record.revision);
            let explained = with_drain_reason(table, record).unwrap_or_default();
            matches(&[&record.what, &record.kind, &record.peer, &revision, &explained])
        })
        .collect();
    page(table, found.len(), query.offset, found.iter().skip(query.offset).map(|record| json!(record)))
}

/// Returns the sentence as the page shows it, if the record began a drain that still lasts and has a reason.
fn with_drain_reason(table: &RouteInfo, record: &RecordView) -> Option<String> {
    let broker = record.broker.as_deref()?;
    let is_current = record.kind == "brokerDrained" && table.drain(broker)?.unix_ms == record.unix_ms;
    let given = table.directive(broker, Directive::Drain).filter(|_| is_current)?;
    Some(format!("{} ({})", record.what, given.reason))
}

#[cfg(test)]
mod tests;
