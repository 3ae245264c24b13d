//! Encodes the body of GET_ROUTEINFO_BY_TOPIC. The route handler decides what a route contains.

use super::brokers::{address_in, broker_data};
use super::writer::Writer;
use crate::remoting::protocol::JsonStyle;
use bytes::Bytes;
use imbl::OrdMap;
use std::borrow::Cow;
use std::sync::Arc;
use storage::RouteInfo;
use storage::command::{Name, QueueConfig, StaticTopicInfo};
use storage::overrides::AddressView;
use storage::route_info::{BrokerData, BrokerKey};

/// One broker group in a route.
pub(crate) struct RouteEntry<'a> {
    /// The source of filter servers.
    pub(crate) table: &'a RouteInfo,
    pub(crate) broker: &'a Name,
    pub(crate) queues: QueueConfig,
    pub(crate) group: &'a BrokerData,
    /// The ids and addresses to report, which may differ from the registered ones.
    pub(crate) brokers: Cow<'a, [(i64, Name)]>,
    /// Maps the addresses.
    pub(crate) view: Option<&'a AddressView>,
}

/// An encoded [`RouteEntry`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RouteFragment {
    bytes: Box<[u8]>,
    /// The offsets in `bytes` at which each [`Section`] starts, and the end of the last.
    offsets: [usize; 4],
}

/// The fields of a route that belong to the topic rather than to one broker group.
#[derive(Clone, Copy)]
pub(crate) struct RouteExtras<'a> {
    pub(crate) order_conf: Option<&'a Name>,
    pub(crate) static_mappings: Option<&'a OrdMap<Name, Arc<StaticTopicInfo>>>,
}

impl RouteExtras<'_> {
    pub(crate) fn is_empty(&self) -> bool {
        self.order_conf.is_none() && self.static_mappings.is_none()
    }
}

/// The containers of a route that each broker group adds to.
#[derive(Clone, Copy)]
pub(crate) enum Section {
    BrokerData,
    FilterServers,
    QueueData,
}

/// A broker group's share of a route, encoded or not.
pub(crate) trait RoutePart {
    /// Appends this group's items to a section.
    fn write(&self, section: Section, w: &mut Writer);

    /// Estimates the encoded size.
    fn size_hint(&self) -> usize;
}

/// Encodes a route.
pub(crate) fn encode_route(parts: &[impl RoutePart], extras: RouteExtras<'_>, style: JsonStyle) -> Bytes {
    let mut writer = Writer::new(style, 160 + parts.iter().map(RoutePart::size_hint).sum::<usize>());
    let items = |section| move |w: &mut Writer| parts.iter().for_each(|part| part.write(section, w));
    writer.object(|w| {
        w.key("brokerDatas").array(items(Section::BrokerData));
        w.key("filterServerTable").object(items(Section::FilterServers));
        if let Some(conf) = extras.order_conf {
            w.key("orderTopicConf").text(conf);
        }
        w.key("queueDatas").array(items(Section::QueueData));
        if let Some(mappings) = extras.static_mappings {
            w.key("topicQueueMappingByBroker").object(|w| {
                for (broker, info) in mappings {
                    w.text_key(broker);
                    static_topic(w, info);
                }
            });
        }
    });
    writer.finish()
}

impl RoutePart for RouteEntry<'_> {
    fn write(&self, section: Section, w: &mut Writer) {
        match section {
            Section::BrokerData => {
                broker_data(w.element(), self.broker, self.group, &self.brokers, self.view)
            }
            Section::FilterServers => filter_servers(w, self),
            Section::QueueData => queue_data(w.element(), self),
        }
    }

    fn size_hint(&self) -> usize {
        240
    }
}

impl RouteEntry<'_> {
    pub(crate) fn encode(&self, style: JsonStyle) -> RouteFragment {
        let mut bytes = Vec::with_capacity(self.size_hint());
        let mut offsets = [0; 4];
        for section in [Section::BrokerData, Section::FilterServers, Section::QueueData] {
            let mut writer = Writer::new(style, self.size_hint());
            self.write(section, &mut writer);
            bytes.extend_from_slice(&writer.finish());
            offsets[section as usize + 1] = bytes.len();
        }
        RouteFragment { bytes: bytes.into(), offsets }
    }
}

impl RouteFragment {
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }
}

impl RoutePart for &RouteFragment {
    fn write(&self, section: Section, w: &mut Writer) {
        w.encoded_items(&self.bytes[self.offsets[section as usize]..self.offsets[section as usize + 1]]);
    }

    fn size_hint(&self) -> usize {
        // One comma per section.
        self.len() + 3
    }
}

fn filter_servers(w: &mut Writer, &RouteEntry { table, group, view, .. }: &RouteEntry<'_>) {
    for (_, address) in group.brokers.iter() {
        let key = BrokerKey { cluster: group.cluster.clone(), address: address.clone() };
        if let Some(servers) = table.filter_servers(&key) {
            w.text_key(&address_in(view, address))
                .list(servers.iter(), |w, server| w.text(&address_in(view, server)));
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
