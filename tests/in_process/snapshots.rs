//! Recovery from lost snapshots, following the runbook for damaged snapshots.

use super::client::{Broker, Client, request};
use super::nodes::{self, Node, PATIENCE, Stopped};
use raft::{SnapshotPolicy, Status};
use raft_namesrv::test_kit::NodeConfig;
use raft_namesrv::test_kit::wire::codes::request as code;
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::marker::Marker;
use tempfile::TempDir;
use tokio::time::Instant;

/// Number of entries between snapshots.
const ENTRIES: u64 = 20;

fn frequent_snapshots(config: &mut NodeConfig) {
    config.snapshots = SnapshotPolicy { entries: ENTRIES, log_bytes_max: 1, ..SnapshotPolicy::default() };
}

async fn put(client: &mut Client, n: u64) {
    let (key, value) = (format!("k{}", n % 50), n.to_string());
    client.done(&request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", &key), ("value", &value)])).await;
}

async fn until_status(node: &Node, what: &str, condition: impl Fn(&Status) -> bool) {
    let begun = Instant::now();
    while !condition(&node.running.node.status()) {
        assert!(
            begun.elapsed() < PATIENCE,
            "timed out waiting until {what}: {:?}",
            node.running.node.status()
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Returns the number of entries applied since the newest snapshot.
fn ahead(status: &Status) -> u64 {
    let index = |id: Option<storage::LogId>| id.map_or(0, |id| id.index);
    index(status.applied).saturating_sub(index(status.snapshot))
}

async fn until_no_snapshot_is_due(node: &Node) {
    until_status(node, "the due snapshot is taken", |status| ahead(status) < ENTRIES).await;
}

/// Writes until there are two snapshots and the log is purged up to the older one.
async fn put_until_purged(client: &mut Client, nodes: &[Node]) {
    let begun = Instant::now();
    let mut n = 0;
    let purged = |node: &Node| {
        let status = node.running.node.status();
        status.purged.is_some() && status.snapshot > status.purged
    };
    while !nodes.iter().all(purged) {
        assert!(begun.elapsed() < PATIENCE, "the log was never purged");
        put(client, n).await;
        n += 1;
    }
}

/// Returns a stopped node's snapshot directories, oldest first. Skips incomplete ones, which end in `.new`.
fn kept(node: &Stopped) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(node.data().join("snapshots")).unwrap();
    let mut kept: Vec<PathBuf> = entries
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.metadata().is_ok_and(|found| found.is_dir()) && path.extension().is_none())
        .collect();
    kept.sort();
    kept
}

/// Changes one byte in the middle of a snapshot's database.
fn damage(snapshot: &Path) {
    let path = snapshot.join("db");
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(path, bytes).unwrap();
}

/// The older snapshot plus the log reproduce the same tables. If the older snapshot is missing too, the node
/// refuses to start and changes nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_newest_snapshot_can_be_moved_away() {
    let node = Node::alone_with(frequent_snapshots).await;
    let mut client = Client::connect(node.address()).await;
    client.done(&Broker::new("b", 3).register()).await;
    let nodes = [node];
    put_until_purged(&mut client, &nodes).await;
    let [node] = nodes;
    // This write is only in the log.
    put(&mut client, 1_000_000).await;
    let (revision, hash) = {
        let table = node.running.node.table();
        (table.revision(), table.state_hash())
    };
    until_no_snapshot_is_due(&node).await;
    let stopped = node.stop().await;
    let [_, newest]: [PathBuf; 2] = kept(&stopped).try_into().unwrap();
    damage(&newest);
    let why = stopped.refusal().await;
    assert!(why.contains("damaged") && why.contains(newest.to_str().unwrap()), "{why}");

    std::fs::remove_dir_all(newest).unwrap();
    let node = stopped.start().await;
    node.ready().await;
    let table = node.running.node.table();
    assert!(table.revision() >= revision);
    assert_eq!(table.kv("n", "k0").map(|kv| kv.to_string()), Some("1000000".to_owned()));
    // Only the election has been recorded since, if anything.
    let now = table.state_hash();
    assert!(matches!(now.differing(&hash)[..], [] | ["history"]), "{:?}", now.differing(&hash));
    drop(table);

    until_no_snapshot_is_due(&node).await;
    let stopped = node.stop().await;
    for snapshot in kept(&stopped) {
        std::fs::remove_dir_all(snapshot).unwrap();
    }
    let marker = || Marker::decode(&std::fs::read(stopped.data().join("marker")).unwrap()).unwrap();
    let before = marker();
    let why = stopped.refusal().await;
    assert!(
        why.contains("entries are missing between") && why.contains("the newest snapshot is at none"),
        "{why}"
    );
    // A refused boot is counted like any other.
    assert_eq!(marker(), Marker { starts: before.starts + 1, ..before });
}

/// A snapshot from the leader replaces the log, so no entries follow the node's own older snapshot.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_refuses_to_start_without_its_received_snapshot() {
    let mut nodes = nodes::cluster_with(3, frequent_snapshots).await;
    let mut client = Client::connect(nodes[0].address()).await;
    put_until_purged(&mut client, &nodes).await;
    nodes::same_revision(&nodes).await;
    let away = nodes.pop().unwrap();
    // Otherwise the node would take its own snapshot as soon as it rejoins.
    until_no_snapshot_is_due(&away).await;
    let before = away.revision();
    let away = away.stop().await;
    let begun = Instant::now();
    let mut n = 0;
    while !nodes.iter().all(|node| node.running.node.status().purged.is_some_and(|id| id.index > before)) {
        assert!(begun.elapsed() < PATIENCE, "the log was never purged");
        put(&mut client, n).await;
        n += 1;
    }
    // Write until no snapshot is due, so that the returning node installs the leader's and does not take its
    // own. Writes pause while a snapshot is due.
    while !nodes.iter().all(|node| ahead(&node.running.node.status()) < ENTRIES * 3 / 4) {
        put(&mut client, n).await;
        n += 1;
        for node in &nodes {
            until_no_snapshot_is_due(node).await;
        }
    }
    let target_revision = nodes::same_revision(&nodes).await;
    let back = away.start().await;
    until_status(&back, "the node has caught up", |status| {
        status.applied.is_some_and(|id| id.index >= target_revision)
    })
    .await;
    until_status(&back, "the log is purged up to the snapshot", |status| status.purged == status.snapshot)
        .await;
    let stopped = back.stop().await;

    let away = TempDir::new().unwrap();
    let moved = away.path().join("snapshot");
    // A superseded snapshot stays for as long as it has a reader, so there can be more than two.
    let received = kept(&stopped).pop().unwrap();
    std::fs::rename(&received, &moved).unwrap();
    let why = stopped.refusal().await;
    assert!(
        why.contains("entries are missing between") && why.contains("data-directory.md#a-damaged-snapshot"),
        "{why}"
    );
    // With the snapshot restored, the node starts.
    std::fs::rename(moved, received).unwrap();
    let back = stopped.start().await;
    back.ready().await;
    for node in nodes.into_iter().chain([back]) {
        node.stop().await;
    }
}
