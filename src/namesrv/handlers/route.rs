//! Route lookups (105), and the rules for what a route contains: the zone filter, acting masters,
//! overrides, suspensions and the order configuration.

use super::{ReadContext, View};
use crate::namesrv::route_cache::{Form, Fragment, Lookup, RouteCache};
use crate::namesrv::suspensions::{Offer, closed, diverts, is_diverting, is_exempt};
use crate::namesrv::zones::{Visibility, Zone};
use crate::remoting::protocol::body::{ORDER_TOPIC_NAMESPACE, RouteEntry, RouteExtras, encode_route};
use crate::remoting::protocol::{GetRoute, JsonStyle, Reply, remarks};
use crate::remoting::wire::codes::result::TOPIC_NOT_EXIST;
use bytes::Bytes;
use std::borrow::Cow;
use storage::RouteInfo;
use storage::command::{Name, PERM_WRITE, QueueConfig};
use storage::route_info::BrokerData;

/// The prefix of the topics that brokers look up to discover their group. These routes report the registered
/// ids, never an acting master.
pub(super) const SYNC_MEMBERS_PREFIX: &str = "rmq_sys_SYNC_BROKER_MEMBER_";
const MASTER_ID: i64 = 0;

/// Handles GET_ROUTEINFO_BY_TOPIC.
pub(super) fn get(ask: &GetRoute<'_>, context: ReadContext<'_>, view: Option<View<'_>>) -> Reply {
    let body = context.routes.route(context.table, ask, view);
    body.map_or_else(|| Reply::refused(TOPIC_NOT_EXIST, remarks::no_route(ask.topic)), Reply::with_body)
}

// Defined here because the route rules decide what a fragment contains.
impl RouteCache {
    /// Returns what [`route`] would, from the cache where it can.
    pub(in crate::namesrv) fn route(
        &self,
        table: &RouteInfo,
        ask: &GetRoute<'_>,
        view: Option<View<'_>>,
    ) -> Option<Bytes> {
        let topic = ask.topic?;
        let Some(row) = table.topic_row(topic) else {
            self.misses.add_one();
            return None;
        };
        let form = Form { style: style_of(ask), view: view.map(|view| view.number) };
        let encode_fragment = |id| {
            let entry = table.queue_data(id).and_then(|queue_data| entry(table, queue_data, view, true));
            entry.map_or_else(Fragment::default, |entry| fragment(entry, form.style))
        };
        let lookup = Lookup {
            table,
            ids: row.ids,
            form,
            zone: ask.zone,
            extras: extras(table, topic),
            is_exempt: is_exempt(table, topic),
            encode_fragment,
        };
        may_show_acting_master(topic).then(|| self.get(&lookup)).flatten().or_else(|| {
            self.misses.add_one();
            route(table, ask, view)
        })
    }
}

fn fragment(entry: RouteEntry<'_>, style: JsonStyle) -> Fragment {
    let (encoded, visibility, offer) = (entry.encode(style), Visibility::of(&entry), entry.offer());
    let closed = (offer == Offer::LastResort && is_diverting(entry.table))
        .then(|| Box::new(RouteEntry { queues: closed(entry.queues), ..entry }.encode(style)));
    Fragment { encoded, visibility, offer, closed }
}

/// Encodes a topic's route. Returns `None` if the topic is unknown.
pub(crate) fn route(table: &RouteInfo, ask: &GetRoute<'_>, view: Option<View<'_>>) -> Option<Bytes> {
    let topic = ask.topic?;
    let zone = ask.zone.map(Zone::new);
    let mut entries: Vec<RouteEntry<'_>> = table
        .topic_row(topic)?
        .queues()
        .filter_map(|queue_data| entry(table, queue_data, view, may_show_acting_master(topic)))
        .filter(|entry| zone.as_ref().is_none_or(|zone| Visibility::of(entry).includes(zone)))
        .collect();
    let extras = extras(table, topic);
    if is_diverting(table) && diverts(is_exempt(table, topic), entries.iter().map(RouteEntry::offer)) {
        for entry in entries.iter_mut().filter(|entry| entry.offer() == Offer::LastResort) {
            entry.queues = closed(entry.queues);
        }
    }
    Some(encode_route(&entries, extras, style_of(ask)))
}

fn style_of(ask: &GetRoute<'_>) -> JsonStyle {
    // Java re-encodes a filtered route with its default writer, so every client gets the old style.
    if ask.zone.is_some() { JsonStyle::Old } else { ask.style }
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
    view: Option<View<'a>>,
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
        view: view.map(|view| view.addresses),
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
