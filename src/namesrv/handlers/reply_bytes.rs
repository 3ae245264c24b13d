//! Estimates the size of a read's reply before it is encoded.

use crate::remoting::protocol::body::ORDER_TOPIC_NAMESPACE;
use crate::remoting::protocol::{GetRoute, Request};
use storage::RouteInfo;
use storage::limits::json_bytes_max;
use storage::route_info::BrokerKey;

/// Upper bound on the encoding overhead per address (its id) or per broker group (its field names).
const FIELDS_BYTES: usize = 128;
/// Upper bound on the size of a pair of queue ids in a static topic's mapping.
const QUEUE_ID_BYTES: usize = 28;

/// Returns whether a read scans the whole table. On a large table, that would delay lookups on its thread.
#[must_use]
pub(crate) fn reads_whole_table(request: &Request<'_>) -> bool {
    matches!(
        request,
        Request::ListTopics(_)
            | Request::ListClusterTopics(_)
            | Request::ListSystemTopics
            | Request::GetClusterInfo
            | Request::ListKv(..)
    )
}

/// Returns an upper bound in bytes on the reply body of a table scan or route lookup. Computing the bound for
/// a scan also scans the table.
#[must_use]
pub(crate) fn reply_bytes_max(request: &Request<'_>, table: &RouteInfo) -> usize {
    match request {
        Request::ListTopics(_) | Request::ListClusterTopics(_) => {
            FIELDS_BYTES + table.topic_rows().map(|topic| json_bytes_max(topic.name)).sum::<usize>()
        }
        Request::ListSystemTopics | Request::GetClusterInfo => brokers_bytes_max(table),
        Request::ListKv(Some(namespace), _) => FIELDS_BYTES + table.kv_namespace_bytes(namespace),
        Request::GetRoute(ask) => route_bytes(ask, table, json_bytes_max),
        _ => 0,
    }
}

/// Estimates the size of a route in bytes, using `text_bytes` to measure each string.
pub(crate) fn route_bytes(ask: &GetRoute<'_>, table: &RouteInfo, text_bytes: fn(&str) -> usize) -> usize {
    let Some((name, topic)) = ask.topic.and_then(|name| Some((name, table.topic_row(name)?))) else {
        return 0;
    };
    let mut bytes = FIELDS_BYTES + table.kv(ORDER_TOPIC_NAMESPACE, name).map_or(0, |conf| text_bytes(conf));
    for (broker, _) in topic.queues() {
        bytes += 2 * (FIELDS_BYTES + text_bytes(broker));
        let Some(group) = table.group(broker) else { continue };
        bytes += text_bytes(&group.cluster) + group.zone.as_deref().map_or(0, text_bytes);
        for (_, address) in group.brokers.iter() {
            let key = BrokerKey { cluster: group.cluster.clone(), address: address.clone() };
            let servers = table.filter_servers(&key).into_iter().flat_map(|servers| servers.iter());
            bytes += FIELDS_BYTES
                + 2 * text_bytes(address)
                + servers.map(|server| text_bytes(server)).sum::<usize>();
        }
    }
    for (broker, info) in table.static_topic(name).into_iter().flatten() {
        let texts = [Some(broker), info.broker.as_ref(), info.scope.as_ref(), info.topic.as_ref()];
        bytes += 2 * FIELDS_BYTES + texts.into_iter().flatten().map(|text| text_bytes(text)).sum::<usize>();
        bytes += QUEUE_ID_BYTES * info.current_ids.as_ref().map_or(0, |ids| ids.len());
    }
    bytes
}

/// Bounds the size of all cluster names, broker names and broker addresses.
fn brokers_bytes_max(table: &RouteInfo) -> usize {
    let clusters = table.clusters().map(|(cluster, brokers)| {
        json_bytes_max(cluster) + brokers.iter().map(|broker| json_bytes_max(broker)).sum::<usize>()
    });
    let groups = table.groups().map(|(broker, group)| {
        let addresses = group.brokers.iter().map(|(_, address)| FIELDS_BYTES + json_bytes_max(address));
        let zone = group.zone.as_ref().map_or(0, |zone| json_bytes_max(zone));
        let names = 2 * json_bytes_max(broker) + json_bytes_max(&group.cluster) + zone;
        FIELDS_BYTES + names + addresses.sum::<usize>()
    });
    FIELDS_BYTES + clusters.sum::<usize>() + groups.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namesrv::handlers::{kv, route, topic};
    use crate::remoting::protocol::{JsonStyle, Reply, TopicFilter, body};
    use storage::command::{Change, Origin, PutKv, Registration, TopicConfig};
    use storage::{Command, LogId};

    #[test]
    fn no_reply_exceeds_its_estimate() {
        let mut table = RouteInfo::default();
        let mut index = 0;
        let mut apply = |change| {
            index += 1;
            table.apply_entry(LogId { term: 1, index }, &[Command { origin: Origin::default(), change }]);
        };
        for name in ["b", "\u{1}\u{2}\"quoted/", "\u{1F980}"] {
            let mut master =
                Registration::of_master("c\u{7f}".into(), name.into(), format!("{name}:1").into());
            let queues = storage::command::QueueConfig { read: 1, write: 1, perm: 6, sys_flag: 0 };
            master.topics =
                ["", "0"].map(|n| TopicConfig { topic: format!("{n}{name}").into(), queues }).into();
            master.zone = Some(name.into());
            master.filter_servers = Some(vec![name.into(); 100]);
            apply(Change::RegisterBroker(Box::new(master)));
            apply(Change::PutKv(PutKv { namespace: "n".into(), key: name.into(), value: Some(name.into()) }));
        }
        let clusters = Reply::with_body(body::cluster_info(&table, None));
        for (request, reply) in [
            (Request::ListTopics(TopicFilter::All), topic::list(TopicFilter::All, &table)),
            (Request::ListClusterTopics(Some("c\u{7f}")), topic::list_of_cluster(Some("c\u{7f}"), &table)),
            (Request::ListSystemTopics, topic::list_system(&table, None)),
            (Request::GetClusterInfo, clusters),
            (Request::ListKv(Some("n"), None), kv::list(Some("n"), &table)),
        ] {
            assert!(reads_whole_table(&request) && reply.body.len() > body::topic_list([], None).len());
            let max = reply_bytes_max(&request, &table);
            assert!(reply.body.len() <= max, "{request:?}: {} of {max}", reply.body.len());
        }
        for topic in table.topic_rows().map(|topic| topic.name) {
            let ask = GetRoute { topic: Some(topic), style: JsonStyle::Standard, zone: None };
            let bytes = route::route(&table, &ask, None).unwrap().len();
            assert!(bytes <= reply_bytes_max(&Request::GetRoute(ask), &table), "{topic}");
        }
    }
}
