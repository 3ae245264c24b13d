//! A client's watch ends wherever a node's does.

use super::faults::put;
use super::{alone, await_event, on_free_ports};
use crate::nodes::{PATIENCE, until};
use futures_util::FutureExt;
use raft_namesrv::{Client, Error, Event, LocalCluster, Node, Watch};
use std::time::Duration;
use tokio::time::{sleep, timeout};

type Kind = fn(&Node, u64) -> Watch;
const OF_NODE: Kind = |node, revision| node.watch(revision);
const OF_CLIENT: Kind = |node, revision| Client::new(node.address()).unwrap().watch(revision);

/// Runs each case with both kinds of watch.
macro_rules! cases {
    ($($case:ident),*) => {$(
        mod $case {
            #[tokio::test]
            async fn of_node() {
                super::$case(super::OF_NODE).await;
            }

            #[tokio::test]
            async fn of_client() {
                super::$case(super::OF_CLIENT).await;
            }
        }
    )*};
}

cases!(
    ends_at_a_revision_that_does_not_exist,
    ends_where_a_backup_was_restored,
    ends_when_its_node_is_removed,
    survives_a_reader_that_pauses
);

/// Returns the error that ends a watch, and the last revision before it.
async fn read_all(watch: &mut Watch) -> (Error, Option<u64>) {
    let mut last = None;
    loop {
        match timeout(PATIENCE, watch.recv()).await.expect("the watch is silent") {
            Ok(changes) => last = Some(changes.revision),
            Err(error) => return (error, last),
        }
    }
}

fn is_put(event: &Event) -> bool {
    matches!(event, Event::KvChanged { .. })
}

async fn ends_at_a_revision_that_does_not_exist(watch: Kind) {
    let cluster = LocalCluster::start(1).await.unwrap();
    let ending = read_all(&mut watch(cluster.node(1).unwrap(), 5_000)).await;
    assert_eq!(ending, (Error::Compacted(5_000), None));
}

async fn ends_where_a_backup_was_restored(watch: Kind) {
    let dir = tempfile::tempdir().unwrap();
    let [old, new, file] = ["old", "new", "backup"].map(|name| dir.path().join(name));
    let node = alone(on_free_ports(&old)).await;
    let (client, seen) = (Client::new(node.address()).unwrap(), node.revision());
    put(&client, "saved").await;
    let saved = node.backup(&file).await.unwrap();
    put(&client, "undone").await;
    node.shutdown().await.unwrap();

    let node = alone(on_free_ports(&new).restore(&file).await.unwrap()).await;
    let restored = node.revision();
    put(&Client::new(node.address()).unwrap(), "new").await;
    let (error, last) = read_all(&mut watch(&node, seen)).await;
    assert!(
        matches!(error, Error::Compacted(_)) && last.is_some_and(|last| last <= saved),
        "{error} {last:?}"
    );
    await_event(&mut watch(&node, restored), is_put).await;
}

async fn ends_when_its_node_is_removed(watch: Kind) {
    let cluster = LocalCluster::start(3).await.unwrap();
    let node = cluster.node(cluster.leader().await.unwrap() % 3 + 1).unwrap();
    let mut watch = watch(node, 0);
    put(&Client::new(cluster.namesrv_addr()).unwrap(), "before").await;
    await_event(&mut watch, is_put).await;
    remove(&cluster, node).await;
    assert_eq!(read_all(&mut watch).await.0, Error::Removed);
    assert_eq!(timeout(PATIENCE, node.ready()).await.unwrap(), Err(Error::Removed));
    assert!(node.failed().now_or_never().is_none());
}

async fn remove(cluster: &LocalCluster, node: &Node) {
    let other = cluster.node(node.id() % 3 + 1).unwrap();
    // A busy machine may have made it the leader.
    until("the node is removed", async || {
        other.transfer_leadership(Some(other.id())).await.is_ok()
            && other.remove_member(node.id()).await.is_ok()
    })
    .await;
    until("the node knows it", async || node.status().await.role == "removed").await;
}

async fn survives_a_reader_that_pauses(watch: Kind) {
    let cluster = LocalCluster::start(1).await.unwrap();
    let node = cluster.node(1).unwrap();
    // Each of them is left at another point of connecting.
    let mut watches = Vec::new();
    for _ in 0..12 {
        watches.push(watch(node, node.revision()));
        for watch in &mut watches {
            watch.recv().now_or_never().transpose().unwrap();
        }
        tokio::task::yield_now().await;
    }
    // Longer than a client tries to connect. Nothing of this runtime runs meanwhile.
    #[allow(clippy::disallowed_methods, reason = "the pause is the fault")]
    std::thread::sleep(Duration::from_secs(16));
    put(&Client::new(node.address()).unwrap(), "later").await;
    for watch in &mut watches {
        await_event(watch, is_put).await;
    }
}

#[tokio::test]
async fn client_moves_on_from_a_removed_node_and_waits_for_one_that_is_down() {
    let mut cluster = LocalCluster::start(3).await.unwrap();
    let [first, second] = [1, 2].map(|id| cluster.node(id).unwrap().address());
    let writer = Client::new(cluster.namesrv_addr()).unwrap();
    let mut watch = Client::new(format!("{first};{second}")).unwrap().watch(0);
    put(&writer, "before").await;
    await_event(&mut watch, is_put).await;
    remove(&cluster, cluster.node(1).unwrap()).await;
    cluster.kill(2).unwrap();
    let reading = tokio::spawn(async move { await_event(&mut watch, is_put).await });
    // The stream from the removed node ends within this time.
    sleep(Duration::from_secs(8)).await;
    cluster.restart(2).await.unwrap();
    put(&writer, "after").await;
    reading.await.unwrap();
}
