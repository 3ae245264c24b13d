//! The health of a route's brokers. The route itself shows missing masters and write permission, also when it
//! comes from a Java nameserver. Only a node's HTTP port reports the other marks.

use super::items;
use crate::api::{FleetQuery, FleetView, Freshness, MarkedName, routes};
use crate::cli::http::{self, Located};
use crate::cli::target::Target;
use crate::namesrv::health::{Mark, OrderEntry, Unlisted};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use storage::command::PERM_WRITE;

/// Fetches the marked broker names that host a topic.
pub(super) async fn fetch_marked(node: &Located, topic: &str, target: &Target) -> Option<FleetView> {
    let query = FleetQuery { topic: Some(topic.to_owned()), ..FleetQuery::MARKED };
    let request = routes::FLEET.request(&(query, Freshness::default()));
    http::api_at(&node.http, &request, target.timeout() / 2).await.ok()
}

pub(super) struct RouteHealth {
    /// The marks of each broker name in the route.
    marks: BTreeMap<String, Vec<Mark>>,
    /// Whether a name without marks is known to be healthy.
    is_complete: bool,
    /// Whether the route has a queue that producers send to.
    pub(super) writable: bool,
    /// The broker names in the route whose master lacks the topic.
    pub(super) unlisted: Vec<Unlisted>,
    pub(super) order_entry: Option<OrderEntry>,
}

impl RouteHealth {
    pub(super) fn new(route: &Value, fleet: Option<&FleetView>) -> Self {
        let with_master =
            items(route, "brokerDatas").filter(|broker| broker["brokerAddrs"].get("0").is_some());
        let with_master: BTreeSet<&str> = with_master.map(broker_name).collect();
        let groups = fleet.iter().flat_map(|fleet| &fleet.groups);
        let reported: BTreeMap<&str, &Vec<Mark>> =
            groups.map(|group| (&*group.broker, &group.marks)).collect();
        let marks_of = |name: &str| {
            let mut marks: BTreeSet<Mark> =
                reported.get(name).copied().into_iter().flatten().copied().collect();
            marks.extend((!with_master.contains(name)).then_some(Mark::NoMaster));
            (name.to_owned(), marks.into_iter().collect())
        };
        let accepts_writes = |queue: &Value| {
            queue["perm"].as_i64().is_some_and(|perm| perm & i64::from(PERM_WRITE) != 0)
                && queue["writeQueueNums"].as_i64().is_some_and(|count| count > 0)
                && with_master.contains(broker_name(queue))
        };
        let unlisted = fleet.iter().flat_map(|fleet| &fleet.unlisted);
        Self {
            unlisted: unlisted.filter(|found| with_master.contains(&*found.broker)).cloned().collect(),
            marks: items(route, "queueDatas").map(broker_name).map(marks_of).collect(),
            order_entry: route["orderTopicConf"].as_str().map(|value| order_entry(value, route)),
            is_complete: fleet.is_some(),
            writable: items(route, "queueDatas").any(accepts_writes),
        }
    }

    /// Formats the STATE column.
    pub(super) fn state(&self, broker: &str) -> String {
        match self.marks.get(broker) {
            Some(marks) if !marks.is_empty() => Mark::list(marks),
            _ if self.unlisted.iter().any(|found| found.broker == broker) => "not listed".to_owned(),
            _ if self.is_complete => "ok".to_owned(),
            _ => "-".to_owned(),
        }
    }

    pub(super) fn marked(&self) -> Vec<MarkedName> {
        let marked = self.marks.iter().filter(|(_, marks)| !marks.is_empty());
        marked
            .map(|(broker, marks)| MarkedName {
                broker: broker.into(),
                marks: marks.clone(),
                refused: Vec::new(),
            })
            .collect()
    }
}

/// Checks an order entry against a route.
pub(in crate::cli) fn order_entry(value: &str, route: &Value) -> OrderEntry {
    let counts = items(route, "queueDatas").filter_map(|queues| {
        Some((broker_name(queues), (queues["readQueueNums"].as_i64()?, queues["writeQueueNums"].as_i64()?)))
    });
    let counts: BTreeMap<_, _> = counts.collect();
    OrderEntry::new(value, |broker| counts.get(broker).copied())
}

fn broker_name(item: &Value) -> &str {
    item["brokerName"].as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn health(broker_id: &str, perm: u8, write_queues: u8) -> RouteHealth {
        let route = json!({
            "brokerDatas": [{"brokerName": "b", "brokerAddrs": {broker_id: "h:1"}}],
            "queueDatas": [{"brokerName": "b", "perm": perm, "writeQueueNums": write_queues}],
        });
        RouteHealth::new(&route, None)
    }

    #[test]
    fn writing_needs_a_master_permission_and_queues() {
        assert!(health("0", 6, 4).writable);
        assert!(!health("1", 6, 4).writable);
        assert!(!health("0", 4, 4).writable);
        assert!(!health("0", 6, 0).writable);
    }

    #[test]
    fn route_alone_shows_a_missing_master_but_never_ok() {
        assert_eq!(health("1", 6, 4).state("b"), "no master");
        assert_eq!(health("0", 6, 4).state("b"), "-");
    }
}
