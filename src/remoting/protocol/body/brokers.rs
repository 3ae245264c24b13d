//! Response bodies that list broker groups and their addresses.

use super::writer::Writer;
use crate::remoting::protocol::JsonStyle;
use bytes::Bytes;
use storage::RouteInfo;
use storage::command::{MASTER_ID, Name};
use storage::overrides::AddressView;
use storage::route_info::BrokerData;

/// Encodes the response body for GET_BROKER_CLUSTER_INFO.
pub(crate) fn cluster_info(table: &RouteInfo, view: Option<&AddressView>) -> Bytes {
    let mut writer = Writer::new(JsonStyle::Old, 64 + 160 * table.groups().len());
    writer.object(|w| {
        w.key("brokerAddrTable").object(|w| {
            for (broker, group) in table.groups() {
                w.text_key(broker);
                broker_data(w, broker, group, &group.brokers, view);
            }
        });
        w.key("clusterAddrTable").object(|w| {
            for (cluster, brokers) in table.clusters() {
                w.text_key(cluster).list(brokers, |w, broker| w.text(broker));
            }
        });
    });
    writer.finish()
}

/// Encodes the response body for GET_BROKER_MEMBER_GROUP: the registered ids and addresses, or none for an
/// unknown broker group. `cluster` is only echoed.
#[must_use]
pub fn member_group(table: &RouteInfo, cluster: Option<&str>, broker: Option<&str>) -> Bytes {
    let group = broker.and_then(|broker| table.group(broker));
    let mut writer = Writer::new(JsonStyle::Old, 256);
    writer.object(|w| {
        w.key("brokerMemberGroup").object(|w| {
            addresses(w, group.map_or(&[], |group| &group.brokers), None);
            if let Some(broker) = broker {
                w.key("brokerName").text(broker);
            }
            if let Some(cluster) = cluster {
                w.key("cluster").text(cluster);
            }
        });
    });
    writer.finish()
}

/// Writes a broker group as it appears in routes and in the cluster info, with the ids and addresses in
/// `brokers`.
pub(super) fn broker_data(
    w: &mut Writer,
    broker: &str,
    group: &BrokerData,
    brokers: &[(i64, Name)],
    view: Option<&AddressView>,
) {
    w.object(|w| {
        match view.and_then(|view| view.master(broker)) {
            // Even between two masters, since a client keeps this route for 30 s. A consumer that also knew the slaves
            // would be connected to the next master twice, and leave half of its queues to its double.
            Some(fixed) => addresses(w, &[(MASTER_ID, fixed.clone())], None),
            None => addresses(w, brokers, view),
        }
        w.key("brokerName").text(broker);
        w.key("cluster").text(&group.cluster);
        w.key("enableActingMaster").boolean(group.acting_master);
        if let Some(zone) = &group.zone {
            w.key("zoneName").text(zone);
        }
    });
}

fn addresses(w: &mut Writer, brokers: &[(i64, Name)], view: Option<&AddressView>) {
    w.key("brokerAddrs").object(|w| {
        for (id, address) in brokers {
            w.int_key(*id).text(&address_in(view, address));
        }
    });
}

/// Returns the address to report for a registered one.
pub(crate) fn address_in(view: Option<&AddressView>, address: &Name) -> Name {
    view.map_or_else(|| address.clone(), |view| view.map(address))
}
