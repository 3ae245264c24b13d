//! A client's watch. `tests/processes/cluster/embedded.rs` pauses its node, and hides the HTTP port.

use super::faults::put;
use super::watch::end_of;
use super::{alone, await_event, on_free_ports};
use crate::nodes::PATIENCE;
use raft_namesrv::{Changes, Client, Error, Event, LocalCluster, SimulatedBroker, Watch};
use tokio::time::timeout;

/// Returns the changes up to the first that includes `revision`.
async fn read_to(watch: &mut Watch, revision: u64) -> Vec<Changes> {
    let mut all: Vec<Changes> = Vec::new();
    while all.last().is_none_or(|last| last.revision < revision) {
        all.push(timeout(PATIENCE, watch.recv()).await.unwrap().unwrap());
    }
    all
}

async fn await_kv_change(watch: &mut Watch) -> u64 {
    await_event(watch, |event| matches!(event, Event::KvChanged { .. })).await
}

/// Changes a KV entry through a node, and returns the revision of that change.
async fn change(cluster: &LocalCluster, id: u64, value: &str) -> u64 {
    let node = cluster.node(id).unwrap();
    let mut watch = node.watch(node.revision());
    put(&Client::new(node.address()).unwrap(), value).await;
    await_kv_change(&mut watch).await
}

#[tokio::test]
async fn watch_has_the_events_of_a_node_although_its_nodes_are_killed_and_cut_off() {
    let mut cluster = LocalCluster::start(3).await.unwrap();
    let broker =
        SimulatedBroker::builder("a").topic("orders", 8).start(cluster.namesrv_addr()).await.unwrap();
    broker.unregister().await.unwrap();
    // It begins at node 1, and moves on in the order of the addresses.
    let mut watch = Client::new(cluster.namesrv_addr()).unwrap().watch(0);
    let mut seen = read_to(&mut watch, change(&cluster, 3, "at node 1").await).await;

    change(&cluster, 3, "sent, but not read").await;
    cluster.kill(1).unwrap();
    seen.extend(read_to(&mut watch, change(&cluster, 3, "at node 2").await).await);

    cluster.restart(1).await.unwrap();
    cluster.partition([2]).unwrap();
    let last = change(&cluster, 3, "at node 3").await;
    seen.extend(read_to(&mut watch, last).await);
    assert_eq!(seen, read_to(&mut cluster.node(3).unwrap().watch(0), last).await);
}

#[tokio::test]
async fn watch_ends_if_the_cluster_lacks_its_revision_or_is_another() {
    let dir = tempfile::tempdir().unwrap();
    let address = crate::ports::free_address();
    let start = |name| {
        on_free_ports(&dir.path().join(name))
            .listen(&address)
            .peer_listen("127.0.0.1:0")
            .http_listen("127.0.0.1:0")
    };
    let node = alone(start("old")).await;
    let client = Client::new(&address).unwrap();
    assert_eq!(client.watch(5_000).recv().await, Err(Error::Compacted(5_000)));

    put(&client, "old").await;
    let mut watch = client.watch(0);
    await_kv_change(&mut watch).await;
    node.shutdown().await.unwrap();
    let _new = alone(start("new")).await;
    let writer = Client::new(&address).unwrap();
    for value in 0..20 {
        put(&writer, &value.to_string()).await;
    }
    assert!(matches!(end_of(watch).await, Error::Compacted(_)));
}

#[tokio::test]
async fn watch_waits_for_a_leader_unless_it_requires_one() {
    let mut cluster = LocalCluster::start(2).await.unwrap();
    let client = Client::new(cluster.namesrv_addr()).unwrap();
    let (mut waiting, mut ending) = (client.watch(0), client.watch(0).require_leader());
    let revision = change(&cluster, 1, "before").await;
    read_to(&mut waiting, revision).await;
    read_to(&mut ending, revision).await;
    cluster.kill(2).unwrap();
    let waiting = tokio::spawn(async move { await_kv_change(&mut waiting).await });
    assert!(matches!(end_of(ending).await, Error::Unavailable(_)));
    cluster.restart(2).await.unwrap();
    let revision = change(&cluster, 1, "after").await;
    assert_eq!(waiting.await.unwrap(), revision);
}
