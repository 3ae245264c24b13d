//! Faults in a local cluster.

use crate::nodes::{PATIENCE, until};
use raft_namesrv::{Client, Error, LocalCluster, Node, SimulatedBroker};
use tokio::time::timeout;

/// Repeats the write, because a busy machine can cause an election at any time.
pub(super) async fn put(client: &Client, value: &str) {
    until("the write succeeds", async || client.put_kv("n", "k", value).await.is_ok()).await;
}

async fn value_at(node: &Node) -> Option<String> {
    Client::new(node.address()).unwrap().linearizable().get_kv("n", "k").await.unwrap().value
}

#[tokio::test]
async fn killed_nodes_lose_nothing() {
    let mut cluster = LocalCluster::start(3).await.unwrap();
    let _broker =
        SimulatedBroker::builder("a").topic("orders", 8).start(cluster.namesrv_addr()).await.unwrap();
    let client = Client::new(cluster.namesrv_addr()).unwrap();
    let leader = cluster.leader().await.unwrap();
    let handle = cluster.node(leader).unwrap().clone();
    cluster.kill(leader).unwrap();
    assert_eq!(handle.failed().await, Error::Stopped);
    until("the port is closed", async || crate::client::Client::is_refused(handle.address()).await).await;
    put(&client, "kept").await;
    assert!(client.route("orders").await.unwrap().value.is_some());

    (1..=3).for_each(|id| cluster.kill(id).unwrap());
    for id in 1..=3 {
        cluster.restart(id).await.unwrap();
    }
    cluster.ready().await.unwrap();
    assert_eq!(value_at(cluster.node(leader).unwrap()).await.as_deref(), Some("kept"));
    assert!(matches!(cluster.kill(4), Err(Error::Invalid(_))));
}

#[tokio::test]
async fn partitioned_leader_is_replaced_and_catches_up() {
    let cluster = LocalCluster::start(3).await.unwrap();
    let old = cluster.node(cluster.leader().await.unwrap()).unwrap();
    assert!(matches!(cluster.partition([1, 4]), Err(Error::Invalid(_))));
    cluster.partition([old.id()]).unwrap();
    let new = cluster.node(cluster.leader().await.unwrap()).unwrap();
    assert_ne!(new.id(), old.id());
    while let known @ Some(_) = old.leader() {
        assert_ne!(timeout(PATIENCE, old.leader_changed(known)).await.unwrap().unwrap(), known);
    }
    put(&Client::new(new.address()).unwrap(), "later").await;
    assert!(old.revision() < new.revision());

    cluster.heal();
    assert!(timeout(PATIENCE, old.leader_changed(None)).await.unwrap().unwrap().is_some());
    assert_eq!(value_at(old).await.as_deref(), Some("later"));
}

#[tokio::test]
async fn added_nodes_vote() {
    let mut cluster = LocalCluster::start(1).await.unwrap();
    put(&Client::new(cluster.namesrv_addr()).unwrap(), "first").await;
    assert_eq!([cluster.add_node().await, cluster.add_node().await], [Ok(2), Ok(3)]);
    cluster.kill(1).unwrap();
    assert_eq!(value_at(cluster.node(3).unwrap()).await.as_deref(), Some("first"));
}

#[tokio::test]
async fn client_leaves_a_cut_off_node_or_says_that_it_cannot() {
    let mut cluster = LocalCluster::start(3).await.unwrap();
    let [first, second] = [1, 2].map(|id| Client::new(cluster.node(id).unwrap().address()).unwrap());
    put(&first, "old").await;
    let client = Client::new(cluster.namesrv_addr()).unwrap();
    let reads = async |client: &Client, value, stale| {
        client
            .get_kv("n", "k")
            .await
            .is_ok_and(|answer| (answer.value.as_deref(), answer.stale) == (Some(value), stale))
    };
    until("the client reads", async || reads(&client, "old", false).await).await;
    cluster.partition([1]).unwrap();
    put(&second, "new").await;
    until("the cut-off node is stale", async || reads(&first, "old", true).await).await;
    until("the client has moved", async || reads(&client, "new", false).await).await;
    cluster.kill(3).unwrap();
    until("no node is current", async || reads(&client, "new", true).await).await;
}

#[tokio::test]
async fn restart_waits_only_for_a_node_that_can_become_ready() {
    let mut cluster =
        LocalCluster::start_with(3, |node| node.set("recoveryWaitSeconds", 3600)).await.unwrap();
    (1..=3).for_each(|id| cluster.kill(id).unwrap());
    cluster.restart(1).await.unwrap();
    cluster.partition([2]).unwrap();
    cluster.restart(2).await.unwrap();
    assert!(!cluster.nodes().any(Node::is_ready));
    cluster.restart(3).await.unwrap();
    assert!(cluster.node(3).unwrap().is_ready());
}
