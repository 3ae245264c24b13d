//! Route lookups (105), and the rules for what a route contains: the zone filter, acting masters,
//! overrides and the order configuration.

use super::ReadContext;
use super::replies::not_ready;
use crate::namesrv::route_cache::{Lookup, RouteCache};
use crate::remoting::protocol::body::{ORDER_TOPIC_NAMESPACE, RouteEntry, RouteExtras, encode_route};
use crate::remoting::protocol::{GetRoute, JsonStyle, Reply, remarks};
use crate::remoting::wire::codes::result::TOPIC_NOT_EXIST;
use bytes::Bytes;
use std::borrow::Cow;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::{Name, PERM_WRITE, QueueConfig};
use storage::overrides::AddressView;
use storage::route_info::BrokerData;

/// The prefix of the topics that brokers look up to discover their group. These routes report the registered
/// ids, never an acting master.
pub(super) const SYNC_MEMBERS_PREFIX: &str = "rmq_sys_SYNC_BROKER_MEMBER_";
const MASTER_ID: i64 = 0;

/// Handles GET_ROUTEINFO_BY_TOPIC.
#[must_use]
pub fn get(ask: &GetRoute<'_>, context: ReadContext<'_>) -> Reply {
    get_in(ask, context, None)
}

/// Like [`get`], with the addresses of a view.
pub(super) fn get_in(ask: &GetRoute<'_>, context: ReadContext<'_>, view: Option<&AddressView>) -> Reply {
    let settings = context.table.settings();
    if settings.need_wait_for_service {
        let wait = Duration::from_secs(settings.wait_seconds_for_service.try_into().unwrap_or(0));
        if context.uptime < wait {
            return not_ready();
        }
    }
    let body = match (ask.topic, ask.zone, view) {
        (Some(topic), None, None) => {
            context.routes.body(context.table, topic, ask.style, || route(context.table, ask))
        }
        _ => route_in(context.table, ask, view),
    };
    body.map_or_else(|| Reply::refused(TOPIC_NOT_EXIST, remarks::no_route(ask.topic)), Reply::with_body)
}

// Defined here because the route rules decide what a fragment contains.
impl RouteCache {
    /// Returns the body of a topic's route as of `table`, or `None` if the topic is unknown. Calls `encode`
    /// for a route that the cache cannot serve.
    pub fn body(
        &self,
        table: &RouteInfo,
        topic: &str,
        style: JsonStyle,
        encode: impl FnOnce() -> Option<Bytes>,
    ) -> Option<Bytes> {
        let Some(row) = table.topic_row(topic) else {
            self.misses.add_one();
            return None;
        };
        let encode_fragment = |id| {
            let entry = table.queue_data(id).and_then(|queue_data| entry(table, queue_data, true));
            entry.map(|entry| entry.encode(style)).unwrap_or_default()
        };
        let lookup = Lookup { table, ids: row.ids, style, extras: extras(table, topic), encode_fragment };
        may_show_acting_master(topic).then(|| self.get(&lookup)).flatten().or_else(|| {
            self.misses.add_one();
            encode()
        })
    }
}

/// Encodes a topic's route. Returns `None` if the topic is unknown.
#[must_use]
pub fn route(table: &RouteInfo, ask: &GetRoute<'_>) -> Option<Bytes> {
    route_in(table, ask, None)
}

fn route_in(table: &RouteInfo, ask: &GetRoute<'_>, view: Option<&AddressView>) -> Option<Bytes> {
    let topic = ask.topic?;
    let entries: Vec<RouteEntry<'_>> = table
        .topic_row(topic)?
        .queues()
        .filter_map(|queue_data| entry(table, queue_data, may_show_acting_master(topic)))
        .filter(|entry| ask.zone.is_none_or(|zone| is_visible_in_zone(entry, zone)))
        .map(|entry| RouteEntry { view, ..entry })
        .collect();
    // Java re-encodes a filtered route with its default writer, so every client gets the old style.
    let style = if ask.zone.is_some() { JsonStyle::Old } else { ask.style };
    Some(encode_route(&entries, extras(table, topic), style))
}

/// Returns whether a topic's route depends on no property of the topic other than its queues. Such topics
/// have identical routes if their queues are equal.
#[must_use]
pub fn route_follows_from_queues(table: &RouteInfo, topic: &str) -> bool {
    may_show_acting_master(topic) && extras(table, topic).is_empty()
}

fn may_show_acting_master(topic: &str) -> bool {
    !topic.starts_with(SYNC_MEMBERS_PREFIX)
}

fn extras<'a>(table: &'a RouteInfo, topic: &str) -> RouteExtras<'a> {
    let is_ordered = table.settings().order_message_enable;
    RouteExtras {
        order_conf: is_ordered.then(|| table.kv(ORDER_TOPIC_NAMESPACE, topic)).flatten(),
        static_mappings: table.static_topic(topic),
    }
}

fn entry<'a>(
    table: &'a RouteInfo,
    (broker, queues): &'a (Name, QueueConfig),
    may_show_acting_master: bool,
) -> Option<RouteEntry<'a>> {
    let group = table.group(broker)?;
    let shows_acting_master = may_show_acting_master
        && table.settings().support_acting_master
        && group.acting_master
        && queues.perm & PERM_WRITE == 0;
    let brokers =
        if shows_acting_master { with_acting_master(group) } else { Cow::Borrowed(&*group.brokers) };
    Some(RouteEntry {
        table,
        broker,
        queues: table.served_queues(broker, *queues),
        group,
        brokers,
        view: None,
    })
}

/// Reports the lowest id of a masterless group as its master, so that clients keep consuming.
fn with_acting_master(group: &BrokerData) -> Cow<'_, [(i64, Name)]> {
    if group.brokers.iter().any(|(id, _)| *id == MASTER_ID) {
        return Cow::Borrowed(&*group.brokers);
    }
    // Brokers are sorted by id, so the first is the lowest.
    let mut brokers = group.brokers.to_vec();
    if let Some((id, _)) = brokers.first_mut() {
        *id = MASTER_ID;
    }
    brokers.sort_by_key(|(id, _)| *id);
    Cow::Owned(brokers)
}

/// Returns whether a zone's route includes a group. It does if the group is in that zone or has no master,
/// since clients must then use the slaves wherever they are.
fn is_visible_in_zone(entry: &RouteEntry<'_>, zone: &str) -> bool {
    let same_zone = entry.group.zone.as_deref().is_some_and(|own| own.to_lowercase() == zone.to_lowercase());
    same_zone || !entry.brokers.iter().any(|(id, _)| *id == MASTER_ID)
}
