//! Entries that only a restart clears in Java. Our tables outlive restarts, so they must follow the brokers.

use crate::client::{Broker, Client, request};
use crate::convergence::listing;
use crate::late_requests::{at, registered};
use crate::nodes::{self, Node, simulated};
use raft_namesrv::test_kit::HistoryView;
use raft_namesrv::test_kit::wire::RemotingCommand;
use raft_namesrv::test_kit::wire::codes::request as code;
use serde_json::{Value, json};

fn member(cluster: &str, id: i64) -> Broker {
    Broker { cluster: cluster.into(), ..at(&format!("host-{id}:1"), id) }
}

/// Returns the clusters that list `b`, and the one that its route names.
async fn clusters(nodes: &[Node]) -> String {
    nodes::assert_hashes_agree(nodes).await;
    let route = Client::connect(nodes[0].address()).await.route("b_t0").await.unwrap();
    let table = nodes[0].running.node.table();
    let listed: Vec<&str> = table.clusters().map(|(cluster, _)| &**cluster).collect();
    format!("{}; {}", listed.join(" "), route["brokerDatas"][0]["cluster"].as_str().unwrap())
}

#[tokio::test(start_paused = true)]
async fn broker_name_follows_a_rolling_change_of_its_cluster() {
    for (order, unregisters) in [([1, 0], true), ([0, 1], true), ([1, 0], false), ([0, 1], false)] {
        let nodes = simulated::cluster(1).await;
        let mut connections = vec![
            registered(&nodes, 0, &member("old", 0)).await,
            registered(&nodes, 0, &member("old", 1)).await,
        ];
        for (id, expected) in order.into_iter().zip(["new old; old", "new; new"]) {
            if unregisters {
                connections[usize::try_from(id).unwrap()].done(&member("old", id).unregister()).await;
            }
            connections.push(registered(&nodes, 0, &member("new", id)).await);
            assert_eq!(clusters(&nodes).await, expected, "{order:?}, unregistering: {unregisters}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn broker_name_leaves_the_cluster_of_a_misconfigured_slave_with_it() {
    let nodes = simulated::cluster(1).await;
    let mut slave = registered(&nodes, 0, &member("typo", 1)).await;
    let _master = registered(&nodes, 0, &member("real", 0)).await;
    slave.done(&member("typo", 1).unregister()).await;
    assert_eq!(clusters(&nodes).await, "real; real");
}

/// Returns a registration in which `b_t0` is a static topic.
fn with_mapping(broker: &Broker) -> RemotingCommand {
    let mut body: Value = serde_json::from_slice(&broker.body()).unwrap();
    body["topicConfigSerializeWrapper"]["topicQueueMappingInfoMap"]["b_t0"] =
        json!({"bname": "b", "epoch": 7});
    broker.register_with(body.to_string().into_bytes())
}

fn deletion() -> RemotingCommand {
    request(code::DELETE_TOPIC_IN_NAMESRV, &[("topic", "b_t0")])
}

async fn is_static(connection: &mut Client) -> bool {
    connection.route("b_t0").await.unwrap()["topicQueueMappingByBroker"].get("b").is_some()
}

#[tokio::test(start_paused = true)]
async fn topic_does_not_inherit_the_mapping_of_a_static_one_that_had_its_name() {
    for is_deleted in [true, false] {
        let nodes = simulated::cluster(1).await;
        let mut connection = Client::connect(nodes[0].address()).await;
        connection.done(&with_mapping(&listing("b b_t0 k", 1))).await;
        assert!(is_static(&mut connection).await);
        if is_deleted {
            connection.done(&deletion()).await;
        } else {
            for _ in 0..3 {
                connection.done(&listing("b k", 2).register()).await;
            }
        }
        connection.done(&listing("b b_t0 k", 3).register()).await;
        assert!(!is_static(&mut connection).await, "deleted by an operator: {is_deleted}");
    }
}

#[tokio::test(start_paused = true)]
async fn static_topic_that_its_broker_still_has_returns_with_its_mapping() {
    let nodes = simulated::cluster(1).await;
    let mut connection = Client::connect(nodes[0].address()).await;
    connection.done(&with_mapping(&listing("b b_t0", 1))).await;
    let settled = with_mapping(&listing("b b_t0", 1));
    connection.done(&deletion()).await;
    connection.done(&settled).await;
    assert!(is_static(&mut connection).await);
}

#[tokio::test(start_paused = true)]
async fn mapping_leaves_after_three_rounds_without_it_and_returns_when_it_is_listed() {
    let without = "b b_t0";
    let nodes = simulated::cluster(3).await;
    let mut connection = Client::connect(nodes[0].address()).await;
    connection.done(&with_mapping(&listing(without, 1))).await;
    for is_expected in [true, true, false] {
        connection.done(&listing(without, 2).register()).await;
        assert_eq!(is_static(&mut connection).await, is_expected);
    }
    nodes::assert_hashes_agree(&nodes).await;
    let history = HistoryView::new(&nodes[0].running.node.table(), "b_t0", 1).records.remove(0).what;
    assert_eq!(history, "static mapping of b_t0 gone from b: its master no longer lists it");
    for _ in 0..2 {
        connection.done(&with_mapping(&listing(without, 2))).await;
    }
    assert!(is_static(&mut connection).await);
}

/// Only the last part of a split registration has the mappings, and an update of some topics has only theirs.
#[tokio::test(start_paused = true)]
async fn mapping_stays_through_partial_registrations() {
    let nodes = simulated::cluster(1).await;
    let mut connection = Client::connect(nodes[0].address()).await;
    connection.done(&with_mapping(&listing("C b b_t0 k", 1))).await;
    for counter in 2..10 {
        connection.done(&listing("b b_t0", counter).register()).await;
        assert!(is_static(&mut connection).await);
        connection.done(&with_mapping(&listing("C k", counter))).await;
    }
    for counter in 10..20 {
        connection.done(&listing("b k", counter).register()).await;
        assert!(is_static(&mut connection).await);
    }
}

#[tokio::test(start_paused = true)]
async fn zone_and_acting_master_flag_follow_the_broker_that_stays() {
    let nodes = simulated::cluster(1).await;
    let mut master = registered(&nodes, 0, &member("C", 0)).await;
    let mut slave = Client::connect(nodes[0].address()).await;
    let flags =
        || nodes[0].running.node.table().group("b").map(|group| (group.zone.clone(), group.acting_master));
    let zoned = member("C", 1).register().with("__ZONE_NAME", "east").with("enableActingMaster", "true");
    slave.done(&zoned).await;
    assert_eq!(flags(), Some((Some("east".into()), true)));
    slave.done(&member("C", 1).unregister()).await;
    assert_eq!(master.done(&member("C", 0).query_data_version()).await.field("changed"), Some("true"));
    master.done(&member("C", 0).register()).await;
    assert_eq!(flags(), Some((None, false)));
}
