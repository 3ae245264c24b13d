//! Encodes the body of GET_ROUTEINFO_BY_TOPIC. The route handler decides what a route contains.

use super::brokers::broker_data;
use super::writer::Writer;
use crate::remoting::protocol::JsonStyle;
use bytes::Bytes;
use std::borrow::Cow;
use storage::RouteInfo;
use storage::command::{Name, QueueConfig, StaticTopicInfo};
use storage::route_info::{BrokerData, BrokerKey};

/// The contents of a route, borrowed from the tables.
pub(crate) struct RouteView<'a> {
    /// The source of filter servers and static topic mappings, which are copied to the route unfiltered.
    pub(crate) table: &'a RouteInfo,
    pub(crate) topic: &'a str,
    pub(crate) entries: Vec<RouteEntry<'a>>,
    pub(crate) order_conf: Option<&'a Name>,
}

/// One broker group in a route.
pub(crate) struct RouteEntry<'a> {
    pub(crate) broker: &'a Name,
    pub(crate) queues: QueueConfig,
    /// `None` if the group has queues but is not registered.
    pub(crate) group: Option<&'a BrokerData>,
    /// The ids and addresses to report, which may differ from the registered ones.
    pub(crate) brokers: Cow<'a, [(i64, Name)]>,
}

impl RouteView<'_> {
    pub(crate) fn encode(&self, style: JsonStyle) -> Bytes {
        let mut writer = Writer::new(style, 160 + 240 * self.entries.len());
        writer.object(|w| write(w, self));
        writer.finish()
    }
}

fn write(w: &mut Writer, route: &RouteView<'_>) {
    let entries = &route.entries;
    let registered = || entries.iter().filter_map(|entry| entry.group.map(|group| (entry, group)));
    w.key("brokerDatas")
        .list(registered(), |w, (entry, group)| broker_data(w, entry.broker, group, &entry.brokers));
    w.key("filterServerTable").object(|w| {
        for (_, group) in registered() {
            filter_servers(w, route.table, group);
        }
    });
    if let Some(conf) = route.order_conf {
        w.key("orderTopicConf").text(conf);
    }
    w.key("queueDatas").list(entries, queue_data);
    if let Some(mappings) = route.table.static_topic(route.topic) {
        w.key("topicQueueMappingByBroker").object(|w| {
            for (broker, info) in mappings {
                w.text_key(broker);
                static_topic(w, info);
            }
        });
    }
}

fn filter_servers(w: &mut Writer, table: &RouteInfo, group: &BrokerData) {
    for (_, address) in group.brokers.iter() {
        let key = BrokerKey { cluster: group.cluster.clone(), address: address.clone() };
        if let Some(servers) = table.filter_servers(&key) {
            w.text_key(address).list(servers.iter(), |w, server| w.text(server));
        }
    }
}

fn queue_data(w: &mut Writer, entry: &RouteEntry<'_>) {
    w.object(|w| {
        w.key("brokerName").text(entry.broker);
        w.key("perm").int(entry.queues.perm);
        w.key("readQueueNums").int(entry.queues.read);
        w.key("topicSysFlag").int(entry.queues.sys_flag);
        w.key("writeQueueNums").int(entry.queues.write);
    });
}

fn static_topic(w: &mut Writer, info: &StaticTopicInfo) {
    w.object(|w| {
        if let Some(broker) = &info.broker {
            w.key("bname").text(broker);
        }
        if let Some(ids) = &info.current_ids {
            w.key("currIdMap").object(|w| {
                for (logical, physical) in ids {
                    w.int_key((*logical).into()).int(*physical);
                }
            });
        }
        w.key("dirty").boolean(info.dirty);
        w.key("epoch").int(info.epoch);
        if let Some(scope) = &info.scope {
            w.key("scope").text(scope);
        }
        if let Some(topic) = &info.topic {
            w.key("topic").text(topic);
        }
        w.key("totalQueues").int(info.total_queues);
    });
}
