//! The leader crashes while brokers keep running, hang or crash too.

use crate::leases::{
    TIMEOUT, assert_live_broker_stayed, live_broker_on_all_nodes, silent_broker, until_registered,
};
use crate::process::{
    Node, Play, all_ready, brokers, cluster, leader, removed, until, until_broker_count, why_removed,
};

/// Kills the leader, and restarts it once another node has taken over.
fn kill_leader(nodes: &mut Vec<Node>) {
    let killed = nodes.remove(leader(nodes)).kill();
    leader(nodes);
    nodes.push(killed.start());
}

#[test]
fn killed_leaders_keep_a_live_broker_and_expire_a_silent_one() {
    const SILENT: &str = "10.0.0.1:10911";
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    let _live = live_broker_on_all_nodes(&nodes);
    let _silent: Vec<_> = nodes.iter().map(|node| silent_broker(node, SILENT, TIMEOUT)).collect();
    kill_leader(&mut nodes);
    kill_leader(&mut nodes);
    all_ready(&nodes);
    for node in &nodes {
        until("the silent broker is removed", || !why_removed(node, SILENT).is_empty());
        let why = why_removed(node, SILENT);
        assert!(why.iter().all(|why| why.contains("idle for")), "{why:?}");
    }
    assert_live_broker_stayed(&nodes);
}

/// A host that runs both a broker and the leader dies. The survivors see the disconnect and do not wait for
/// the timeout.
#[test]
fn broker_that_dies_with_the_leader_is_removed_as_disconnected() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    let addresses = nodes.iter().map(Node::at).collect::<Vec<_>>().join(",");
    let play = |first| Play::start(&addresses, &["--brokers", "1", "--topics", "3", "--first", first]);
    let _live = play("0");
    let dies = play("1");
    until_broker_count(&nodes, 2);
    until_registered(&nodes, 2);
    let killed = nodes.remove(leader(&nodes)).kill();
    drop(dies);
    for node in &nodes {
        until("the broker is gone", || brokers(node) == ["127.0.0.1:30000"]);
        until("the removal counts as a disconnect, not an expiry", || removed(node) == (0, 1));
    }
    nodes.push(killed.start());
    until_broker_count(&nodes, 1);
}
