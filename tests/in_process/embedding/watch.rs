//! The checks and events that the embedded watch shares with the HTTP watch.

use super::await_event;
use super::faults::put;
use crate::nodes::PATIENCE;
use raft_namesrv::{Client, Error, Event, LocalCluster, SimulatedBroker, Watch};
use tokio::time::timeout;

pub(super) async fn end_of(mut watch: Watch) -> Error {
    loop {
        if let Err(error) = timeout(PATIENCE, watch.recv()).await.unwrap() {
            return error;
        }
    }
}

#[tokio::test]
async fn revision_of_another_cluster_is_refused_and_a_reload_misses_nothing() {
    let cluster = LocalCluster::start(1).await.unwrap();
    let node = cluster.node(1).unwrap();
    assert_eq!(end_of(node.watch(5_000)).await, Error::Compacted(5_000));

    let broker = SimulatedBroker::builder("a").start(node.address()).await.unwrap();
    let topics = Client::new(node.address()).unwrap().topics().await.unwrap();
    broker.set_topic("meanwhile", 1).await.unwrap();
    let mut watch = node.watch(topics.revision);
    let is_added = |event: &Event| {
        let Event::TopicAdded { topic, .. } = event else { return false };
        assert_eq!(topic, "meanwhile");
        true
    };
    await_event(&mut watch, is_added).await;

    broker.unregister().await.unwrap();
    await_event(&mut watch, |event| matches!(event, Event::Other { kind, .. } if kind == "brokerNameGone"))
        .await;
}

#[tokio::test]
async fn watch_at_a_cut_off_node_fails_or_waits_as_asked() {
    let cluster = LocalCluster::start(3).await.unwrap();
    let cut_off = cluster.node(cluster.leader().await.unwrap()).unwrap();
    cluster.partition([cut_off.id()]).unwrap();
    let leader = cluster.node(cluster.leader().await.unwrap()).unwrap();
    let client = Client::new(leader.address()).unwrap();
    put(&client, "1").await;
    let mut resumed = cut_off.watch(leader.revision());
    let resumed = tokio::spawn(async move {
        await_event(&mut resumed, |event| matches!(event, Event::KvChanged { .. })).await
    });
    assert!(matches!(end_of(cut_off.watch(0).require_leader()).await, Error::Unavailable(_)));

    put(&client, "2").await;
    cluster.heal();
    resumed.await.unwrap();
}
