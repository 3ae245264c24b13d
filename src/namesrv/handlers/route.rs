//! Route lookups (105), and the rules for what a route contains: the zone filter, acting masters and the
//! order configuration.

use super::ReadContext;
use super::replies::not_ready;
use crate::namesrv::route_cache::RouteCache;
use crate::remoting::protocol::body::{ORDER_TOPIC_NAMESPACE, RouteEntry, RouteView};
use crate::remoting::protocol::{GetRoute, JsonStyle, Reply, remarks};
use crate::remoting::wire::codes::result::TOPIC_NOT_EXIST;
use bytes::Bytes;
use std::borrow::Cow;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::{Name, PERM_WRITE, QueueConfig};
use storage::route_info::BrokerData;

/// The prefix of the topics that brokers look up to discover their group. These routes report the registered
/// ids, never an acting master.
pub(super) const SYNC_MEMBERS_PREFIX: &str = "rmq_sys_SYNC_BROKER_MEMBER_";
const MASTER_ID: i64 = 0;

/// Handles GET_ROUTEINFO_BY_TOPIC.
#[must_use]
pub fn get(ask: &GetRoute<'_>, context: ReadContext<'_>) -> Reply {
    let settings = context.table.settings();
    if settings.need_wait_for_service {
        let wait = Duration::from_secs(settings.wait_seconds_for_service.try_into().unwrap_or(0));
        if context.uptime < wait {
            return not_ready();
        }
    }
    let body = match (ask.topic, ask.zone) {
        (Some(topic), None) => {
            context.routes.body(context.table, topic, ask.style, || route(context.table, ask))
        }
        _ => route(context.table, ask),
    };
    body.map_or_else(|| Reply::refused(TOPIC_NOT_EXIST, remarks::no_route(ask.topic)), Reply::with_body)
}

// Defined here because the route rules decide which topics may share a body.
impl RouteCache {
    /// Returns the body of a topic's route as of `table`, calling `encode` on a miss. Returns `None` if the
    /// topic is unknown or `encode` returns `None`.
    pub fn body(
        &self,
        table: &RouteInfo,
        topic: &str,
        style: JsonStyle,
        encode: impl FnOnce() -> Option<Bytes>,
    ) -> Option<Bytes> {
        self.get_or_encode(table, topic, style, || route_follows_from_queues(table, topic), encode)
    }
}

/// Encodes a topic's route. Returns `None` if the topic is unknown or none of its groups is registered.
#[must_use]
pub fn route(table: &RouteInfo, ask: &GetRoute<'_>) -> Option<Bytes> {
    // Java re-encodes a filtered route with its default writer, so every client gets the old style.
    let style = if ask.zone.is_some() { JsonStyle::Old } else { ask.style };
    Some(view(table, ask.topic?, ask.zone)?.encode(style))
}

/// Returns whether a topic's route depends on no property of the topic other than its queues. Such topics
/// have identical routes if their queues are equal.
#[must_use]
pub fn route_follows_from_queues(table: &RouteInfo, topic: &str) -> bool {
    !topic.starts_with(SYNC_MEMBERS_PREFIX)
        && order_conf(table, topic).is_none()
        && table.static_topic(topic).is_none()
}

fn view<'a>(table: &'a RouteInfo, topic: &'a str, zone: Option<&str>) -> Option<RouteView<'a>> {
    let queues = &table.topic(topic)?.queues;
    let acting_master = table.settings().support_acting_master && !topic.starts_with(SYNC_MEMBERS_PREFIX);
    let mut entries: Vec<RouteEntry<'_>> =
        queues.iter().map(|(broker, queues)| entry(table, broker, *queues, acting_master)).collect();
    if entries.iter().all(|entry| entry.group.is_none()) {
        return None;
    }
    if let Some(zone) = zone {
        entries.retain(|entry| is_visible_in_zone(entry, zone));
    }
    Some(RouteView { table, topic, entries, order_conf: order_conf(table, topic) })
}

fn order_conf<'a>(table: &'a RouteInfo, topic: &str) -> Option<&'a Name> {
    table.settings().order_message_enable.then(|| table.kv(ORDER_TOPIC_NAMESPACE, topic)).flatten()
}

fn entry<'a>(
    table: &'a RouteInfo,
    broker: &'a Name,
    queues: QueueConfig,
    acting_master: bool,
) -> RouteEntry<'a> {
    let group = table.group(broker);
    let brokers = match group {
        Some(group) if acting_master && group.acting_master && queues.perm & PERM_WRITE == 0 => {
            with_acting_master(group)
        }
        Some(group) => Cow::Borrowed(&*group.brokers),
        None => Cow::Borrowed(&[][..]),
    };
    RouteEntry { broker, queues, group, brokers }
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

/// Returns whether a zone's route includes a group. It does if the group is in that zone, is not registered,
/// or has no master, since clients must then use the slaves wherever they are.
fn is_visible_in_zone(entry: &RouteEntry<'_>, zone: &str) -> bool {
    let Some(group) = entry.group else { return true };
    let same_zone = group.zone.as_deref().is_some_and(|own| own.to_lowercase() == zone.to_lowercase());
    same_zone || !entry.brokers.iter().any(|(id, _)| *id == MASTER_ID)
}
