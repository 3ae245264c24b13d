//! The way from release 0.1.4, whose cluster version this build no longer serves: `docs/runbooks/upgrade.md`.

use crate::cluster::partitions::until_states_are_equal;
use crate::operator::{address_list, until_exits};
use crate::process::{
    Node, Play, StoppedNode, all_ready, cluster_with, command_for, get, json_of, leader, status, until,
    until_broker_count,
};
use crate::security::Files;
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

fn old_release() -> Command {
    command_for(&std::env::var("OLD_BIN").expect("set OLD_BIN, or run scripts/upgrade-test.sh"))
}

fn put(node: &Node, key: &str) {
    until_exits(0, &format!("kv put n {key} v -n {}", node.at()));
}

/// Starts three nodes of 0.1.4 with brokers and KV entries. Each has another snapshot, and so replays
/// another stretch of the log.
fn old_cluster(dir: &Path) -> (Vec<Node>, Play) {
    let files = Files(dir);
    let secret = format!("peerSecretFile={}", files.write("secret", "sesame-of-all-peers"));
    let settings =
        |entries| files.write(&format!("every-{entries}"), &format!("{secret}\nsnapshotEntries={entries}"));
    let empty = cluster_with(dir, &["-c", &settings(100)]).into_iter().map(|node| node.kill().wiped());
    let empty: Vec<_> =
        empty.zip([100, 130, 100_000]).map(|(node, entries)| node.with("-c", &settings(entries))).collect();
    let nodes: Vec<_> = empty.iter().map(|node| node.start_with(old_release())).collect();
    all_ready(&nodes);
    let brokers = Play::start(&address_list(&nodes), &["--brokers", "2", "--topics", "3", "--period", "1"]);
    until_broker_count(&nodes, 2);
    for number in 0..150 {
        put(&nodes[number % 3], &number.to_string());
    }
    until("the snapshots differ", || {
        nodes.iter().map(|node| status(node)["snapshotIndex"].as_u64()).collect::<BTreeSet<_>>().len() == 3
    });
    assert!(nodes.iter().all(|node| status(node)["clusterVersion"] == 8));
    (nodes, brokers)
}

/// The KV entries and all routes, as one node serves them.
fn data(node: &Node) -> (Value, Vec<Value>) {
    let read =
        |words: &[&str]| json_of(&[words, &["--json", "--timeout-ms", "20000", "-n", &node.at()]].concat());
    let route = |topic: usize| {
        let response = get(&node.http(), &format!("/api/v1/route?topic=play-topic-{topic}"));
        assert!(response.contains("play-broker-"), "{response}");
        serde_json::from_str::<Value>(response.split_once("\r\n\r\n").unwrap().1).unwrap()["route"].take()
    };
    (read(&["kv", "list"]), (0..3).map(route).collect())
}

/// Waits until the node says why it serves nothing.
fn until_unready(node: &Node, advice: &str) {
    until(advice, || status(node)["notReadyBecause"].as_str().is_some_and(|why| why.contains(advice)));
    assert_eq!(status(node)["notReadyCode"], "old-cluster-version");
    assert!(get(&node.http(), "/readyz").starts_with("HTTP/1.1 503"));
    assert!(TcpStream::connect(node.address).is_err(), "the RocketMQ port is open");
}

fn until_upgraded(nodes: &[Node]) {
    all_ready(nodes);
    until("the cluster version is raised", || {
        nodes.iter().map(status).all(|status| status["clusterVersion"] == status["knownVersion"])
    });
    until_states_are_equal(nodes);
}

#[test]
#[ignore = "needs earlier builds: run scripts/upgrade-test.sh"]
fn all_nodes_restart_at_once_with_all_their_data() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, brokers) = old_cluster(dir.path());
    let before = data(&nodes[leader(&nodes)]);
    // No broker may register anew, or the routes would prove nothing. Paused nodes do not see the brokers go.
    nodes.iter().for_each(|node| node.pause(true));
    drop(brokers);
    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let nodes: Vec<_> = stopped.iter().map(StoppedNode::start_unready).collect();
    until_upgraded(&nodes);
    for node in &nodes {
        assert_eq!(data(node), before);
    }
}

#[test]
#[ignore = "needs earlier builds: run scripts/upgrade-test.sh"]
fn one_upgraded_node_is_refused_and_can_go_back() {
    let dir = tempfile::tempdir().unwrap();
    let (mut nodes, _brokers) = old_cluster(dir.path());
    let upgraded = nodes.remove(0).stop().start_unready();
    until_unready(&upgraded, "Upgrade through each release in turn, or stop all nodes");
    upgraded.logged_until("is refused: it knows cluster version 8");
    nodes[leader(&nodes)].logged_until("Run a newer release of raft-namesrv on node");
    // A node with tables of a served version would serve them by now.
    upgraded.logged_until("quorum");
    put(&nodes[0], "meanwhile");
    until_unready(&upgraded, "No data is lost");

    nodes.push(upgraded.stop().start_with(old_release()));
    all_ready(&nodes);
    until_states_are_equal(&nodes);
    assert_eq!(data(&nodes[2]).0["n"]["meanwhile"], "v");
    assert!(nodes.iter().all(|node| status(node)["clusterVersion"] == 8));
}
