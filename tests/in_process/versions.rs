//! Upgrades: of a cluster whose new build knows one cluster version more, of the data that the first builds have written,
//! and the way back, which there is not.

use super::nodes::{Node, Stopped, cluster_with, leader, same_revision, until};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command as Program;
use std::time::Duration;
use storage::command::{DataVersion, Origin, PutKv, QueueConfig, RetireNode};
use storage::files::{Files, SystemFiles};
use storage::route_info::BrokerKey;
use storage::user::Role;
use storage::{Change, ClusterVersion, Command, RouteInfo};
use tempfile::TempDir;
use tokio::time::Instant;

const FIRST: ClusterVersion = ClusterVersion::FIRST;
const NEXT: ClusterVersion = ClusterVersion::KNOWN;
/// The cluster version of the last release.
const RELEASED: u8 = 4;

fn command(change: Change) -> Command {
    Command { origin: Origin::default(), change }
}

fn entry(key: &str) -> PutKv {
    PutKv { namespace: "upgrade".into(), key: key.into(), value: Some("v".into()) }
}

/// Proposes a command that only builds which know [`NEXT`] can read. Gives why it is refused.
async fn put_of_the_next_version(node: &Node, key: &str) -> Result<(), String> {
    let new = command(Change::PutKvOfTheNextVersion(entry(key)));
    let deadline = Instant::now() + Duration::from_secs(5);
    node.running.node.propose(new, deadline).await.map(|_| ()).map_err(|e| e.to_string())
}

async fn put(node: &Node, key: &str) {
    let old = command(Change::PutKv(entry(key)));
    node.running.node.propose(old, Instant::now() + Duration::from_secs(5)).await.unwrap();
}

async fn all_refuse(nodes: &[Node]) {
    for node in nodes {
        let why = put_of_the_next_version(node, "new").await.unwrap_err();
        assert!(why.contains("needs cluster version 2, and the cluster has version 1"), "{why}");
    }
    same_revision(nodes).await;
    assert!(nodes.iter().all(|node| node.running.node.table().kv("upgrade", "new").is_none()));
}

/// All files of a directory with what is in them.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            let bytes = std::fs::read(&path).unwrap();
            found.insert(path, bytes);
        }
    }
    found
}

/// An older build refuses the directory in one sentence, and changes nothing in it.
async fn refused_by_an_older_build(stopped: Stopped) -> Stopped {
    // A thread of the node that was stopped may still write a snapshot.
    let locks = [stopped.data().join("lock"), stopped.data().join("snapshots/lock")];
    until("its files are closed", async || locks.iter().all(|lock| SystemFiles.lock(lock).is_ok())).await;
    let before = files(stopped.data());
    let stopped = stopped.knowing(FIRST);
    let why = stopped.refusal().await;
    let expected = format!(
        "data directory {} is refused: according to its marker file, the cluster has version {NEXT}, and this build knows 1; run a \
         build of raft-namesrv that knows version {NEXT}, or a later one",
        stopped.data().display()
    );
    assert_eq!(why, expected);
    let after = files(stopped.data());
    assert!(before.keys().eq(after.keys()), "{:?}", after.keys());
    assert!(before == after, "files were changed");
    stopped
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_upgraded_node_by_node_and_no_node_goes_back() {
    let mut nodes = cluster_with(3, |config| {
        config.known_version = FIRST;
        config.snapshots.entries = 8;
    })
    .await;
    put(&nodes[0], "old").await;
    all_refuse(&nodes).await;
    for upgraded in 1..=3 {
        assert_eq!(nodes[0].running.node.status().cluster_version, FIRST);
        let stopped = nodes.remove(0).stop().await;
        let node = stopped.knowing(NEXT).start().await;
        node.ready().await;
        nodes.push(node);
        if upgraded < 3 {
            all_refuse(&nodes).await;
        }
    }
    until("all have the version", async || {
        nodes.iter().all(|node| node.running.node.status().cluster_version == NEXT)
    })
    .await;
    for (number, node) in nodes.iter().enumerate() {
        node.settled().await;
        put_of_the_next_version(node, &format!("new-{number}")).await.unwrap();
    }
    // Of one node the snapshot says the version too, of the others perhaps the log alone.
    for number in 0..20 {
        put(&nodes[0], &format!("more-{number}")).await;
    }
    same_revision(&nodes).await;
    for key in ["old", "new-0", "new-1", "new-2", "more-19"] {
        assert!(nodes.iter().all(|node| node.running.node.table().kv("upgrade", key).is_some()), "{key}");
    }

    let follower = (leader(&nodes).await + 1) % 3;
    let refused = refused_by_an_older_build(nodes.remove(follower).stop().await).await;
    let again = refused.knowing(NEXT).start().await;
    again.ready().await;
    nodes.push(again);
    put_of_the_next_version(&nodes[2], "after").await.unwrap();
    same_revision(&nodes).await;
    let hashes: Vec<_> = nodes.iter().map(|node| node.running.node.table().state_hash()).collect();
    assert!(hashes.iter().all(|hash| *hash == hashes[0]));
    for node in nodes {
        node.stop().await;
    }
}

/// Killed, a node has its log and perhaps an unfinished write; also then an older build changes nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_of_a_killed_node_is_refused_by_an_older_build_too() {
    let node = Node::alone_with(|config| config.known_version = NEXT).await;
    until("it has the version", async || node.running.node.status().cluster_version == NEXT).await;
    put_of_the_next_version(&node, "new").await.unwrap();
    let refused = refused_by_an_older_build(node.kill().await).await;
    let node = refused.knowing(NEXT).start().await;
    node.ready().await;
    assert!(node.running.node.table().kv("upgrade", "new").is_some());
    node.stop().await;
}

/// Directories with two snapshots and a log behind them, as the last release and earlier builds wrote them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_of_each_earlier_version_is_opened_and_kept() {
    for version in 1..=RELEASED.max(NEXT.0 - 1) {
        opens_and_keeps(version).await;
    }
}

async fn opens_and_keeps(version: u8) {
    let dir = TempDir::new().unwrap();
    let archive =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/in_process/data/version-{version}.tar.gz"));
    let unpacked = Program::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status();
    assert!(unpacked.unwrap().success());
    let node = Node::on(dir).await;
    holds_what_was_written(&node.running.node.table(), version);
    put(&node, "later").await;
    let stopped = node.stop().await;
    let node = stopped.knowing(NEXT).start().await;
    node.ready().await;
    until("it has the version", async || node.running.node.status().cluster_version == NEXT).await;
    holds_what_was_written(&node.running.node.table(), version);
    put_of_the_next_version(&node, "new").await.unwrap();
    let stopped = node.stop().await;
    refused_by_an_older_build(stopped).await;
}

/// The backup was taken from the node that left `version-4.tar.gz`, after its last write.
#[test]
fn a_backup_of_version_4_has_all_its_state() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/processes/data/version-4.backup");
    let (head, table) = storage::backup::read(&std::fs::read(path).unwrap()[..]).unwrap();
    assert_eq!((head.node_id, head.stale, table.cluster_version().0), (1, false, 4));
    holds_what_was_written(&table, 4);
}

fn holds_what_was_written(table: &RouteInfo, version: u8) {
    for number in 1..=45 {
        let value = table.kv("fixture", &format!("key-{number}"));
        assert_eq!(value.map(|value| &**value), Some(&*format!("value-{number}")));
    }
    assert_eq!(table.kv("fixture", "last").map(|value| &**value), Some("one"));
    assert_eq!((table.topics().len(), table.live_brokers().len()), (3, 2));
    // From version 4 on, a fixture has every kind of state.
    if version >= 4 {
        holds_brokers(table);
        holds_topics(table);
        holds_administrative_state(table);
    }
}

fn holds_brokers(table: &RouteInfo) {
    assert_eq!((table.clusters().len(), table.groups().len()), (1, 1));
    let group = table.group("broker-a").unwrap();
    assert_eq!((&*group.cluster, group.zone.as_deref(), group.acting_master), ("C", Some("zone-1"), true));
    for id in [0, 1] {
        let key = BrokerKey { cluster: "C".into(), address: format!("a{id}.test:10911").into() };
        assert_eq!(group.address(id), Some(&key.address));
        let broker = table.live(&key).unwrap();
        assert_eq!((&*broker.broker, broker.id, broker.timeout_ms), ("broker-a", id, 3_600_000));
        assert_eq!(broker.ha_address, Some(format!("a{id}.test:10912").into()));
        assert_eq!(
            broker.data_version,
            DataVersion { state_version: 2, timestamp: 1_700_000_000_000, counter: 2 }
        );
        assert!(broker.body.is_some(), "broker {id} has no body digest");
        let filter_servers = table.filter_servers(&key).map(|servers| servers.join(","));
        assert_eq!(filter_servers.as_deref(), (id == 0).then_some("filter.test:1"));
    }
}

fn holds_topics(table: &RouteInfo) {
    for (topic, read, write) in [("orders", 8, 6), ("payments", 1, 1), ("static", 2, 2)] {
        // The write permission of the broker was wiped.
        assert_eq!(table.queue(topic, "broker-a"), Some(QueueConfig { read, write, perm: 4, sys_flag: 0 }));
        assert_eq!(table.topic(topic).unwrap().queues.len(), 1, "{topic}");
    }
    let mapping = &table.static_topic("static").unwrap()["broker-a"];
    assert_eq!((mapping.epoch, mapping.total_queues), (7, 2));
    assert_eq!(mapping.current_ids, Some(BTreeMap::from([(0, 0), (1, 1)])));
}

fn holds_administrative_state(table: &RouteInfo) {
    assert_eq!(table.kv_namespace("fixture").unwrap().len(), 46);
    let settings = table.settings().properties();
    assert_eq!([&settings["orderMessageEnable"], &settings["waitSecondsForService"]], ["true", "7"]);

    let users = table.users().map(|(name, user)| {
        (
            &**name,
            user.role,
            user.secrets.iter().map(|secret| str::from_utf8(secret.expose()).unwrap()).collect::<Vec<_>>(),
        )
    });
    assert_eq!(
        users.collect::<Vec<_>>(),
        [
            ("alice", Role::Admin, vec!["fixture-one", "fixture-two"]),
            ("bob", Role::Broker, vec!["fixture-three"])
        ]
    );

    assert_eq!(table.retired_nodes().collect::<Vec<_>>(), [RetireNode { node: 2, successor: None }]);
    assert!(table.addresses_of(1).is_some());
    assert_eq!(table.acknowledged_alerts().map(|(key, _)| &**key).collect::<Vec<_>>(), ["fixture-alert"]);
}
