//! Paginated, searchable lists of topics, KV entries and history. Responses stay small however large the
//! tables are.

mod topics;

use super::history::{Handovers, add_topic_details};
use super::route::{route_body, route_json};
use crate::api::{
    ChangesQuery, ClientsQuery, KvColumn, KvEntry, KvPageQuery, LostTopic, LostTopicsPage, LostTopicsQuery,
    Page, RecordView, RouteLookup, RouteQuery, SectionedRecord, TopicsQuery,
};
use crate::namesrv::health::{OrderEntry, Routeless};
use crate::namesrv::suspensions::routed_queues;
use crate::node::RunningNode;
use crate::security::access::AuditQuery;
use crate::util::order::{directed, first, natural};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::net::IpAddr;
use storage::command::Name;
use storage::route_info::Section;
use storage::{Change, RouteInfo};

const PAGE_ITEMS: usize = 50;
/// KV values are truncated to this size in lists.
const VALUE_BYTES_MAX: usize = 1 << 10;

/// A JSON query between nodes, used to compare routes and to collect audit logs and callers.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Lookup {
    Topics(TopicsQuery),
    Route(RouteQuery),
    Requests(AuditQuery),
    Clients(ClientsQuery),
    /// The groups that the alert with this key is about.
    TroubledGroups(String),
    /// When each secret was last used.
    SecretUses {},
    /// The names of the node's own tokens.
    Tokens {},
    /// What each connected broker has last signed with.
    BrokerClaims {},
    /// The connected callers that this change would lock out, after an address.
    LockedOutClients(Box<Change>, Option<IpAddr>),
}

impl Lookup {
    pub(super) fn answer(&self, running: &RunningNode) -> Value {
        let table = &running.node.table();
        match self {
            Self::Requests(query) => json!(running.service.audit.records(query)),
            Self::Clients(query) => json!(super::clients::part(running, table, query)),
            Self::SecretUses {} => json!(running.service.audit.secret_uses.of_users(table)),
            Self::Tokens {} => json!(super::tokens::own(running)),
            Self::BrokerClaims {} => json!(running.service.broker_proofs.claims()),
            Self::LockedOutClients(change, after) => {
                json!(super::clients::locked_out(running, table, change, *after))
            }
            Self::Topics(query) => json!(topics::list(table, query)),
            Self::Route(RouteQuery { topic }) => json!(route(table, topic)),
            Self::TroubledGroups(key) => json!(running.troubled_groups().remove(key).unwrap_or_default()),
        }
    }
}

fn route(table: &RouteInfo, topic: &str) -> RouteLookup {
    let open = routed_queues(table, topic).filter(|(_, _, is_open)| *is_open);
    let writable_on: Vec<Name> = open.map(|(broker, ..)| broker.clone()).collect();
    RouteLookup {
        revision: table.revision().map(|id| id.index),
        route: route_json(&route_body(table, topic)),
        writable: !writable_on.is_empty(),
        writable_on,
        order_entry: OrderEntry::served(table, topic),
    }
}

fn matcher(search: &str) -> impl Fn(&[&str]) -> bool + use<> {
    let search = search.trim().to_lowercase();
    move |texts| search.is_empty() || texts.iter().any(|text| text.to_lowercase().contains(&search))
}

/// Renders one page of a list of `total` items, of which `offset` precede the page.
fn page<T>(table: &RouteInfo, total: usize, offset: usize, items: impl Iterator<Item = T>) -> Page<T> {
    let revision = table.revision().map(|id| id.index);
    Page { revision, total, offset: offset.min(total), items: items.take(PAGE_ITEMS).collect() }
}

/// KV entries. The search ignores values, which may total gigabytes.
pub(super) fn kv(table: &RouteInfo, query: &KvPageQuery) -> Page<KvEntry> {
    let matches = matcher(&query.search);
    let all = table.kv_namespaces().flat_map(|(namespace, keys)| {
        keys.iter().filter_map(move |(key, value)| Some((&**namespace, &**key, value.as_deref()?)))
    });
    let mut total = 0;
    // The history names an entry in this form.
    let found = all
        .filter(|(namespace, key, _)| query.entry().is_none_or(|wanted| wanted == (*namespace, *key)))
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
        let bytes_max = if query.entry().is_some() { value.len() } else { VALUE_BYTES_MAX };
        let (shown, rest) = value.split_at(value.floor_char_boundary(bytes_max));
        KvEntry {
            namespace: namespace.into(),
            key: key.into(),
            value: shown.into(),
            bytes_left_out: rest.len(),
        }
    });
    page(table, total, query.offset, items)
}

pub(super) fn lost_topics(
    table: &RouteInfo,
    routeless: &Routeless,
    query: &LostTopicsQuery,
) -> LostTopicsPage {
    let (matches, broker) = (matcher(&query.search), query.broker.as_deref());
    let found: Vec<&Name> = routeless.topics(broker, |name| matches(&[name])).collect();
    let items = found.iter().skip(query.offset).map(|name| LostTopic {
        name: (*name).clone(),
        brokers: routeless.hosts_of(name).into_iter().cloned().collect(),
    });
    let page = page(table, found.len(), query.offset, items);
    LostTopicsPage { page, incomplete: routeless.is_incomplete(broker) }
}

/// The history, newest first.
pub(super) fn changes(table: &RouteInfo, query: &ChangesQuery) -> Page<SectionedRecord> {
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
            matches(&[&record.what, &record.kind, &record.peer, &revision])
        })
        .collect();
    page(table, found.len(), query.offset, found.into_iter().skip(query.offset))
}

#[cfg(test)]
mod tests;
