//! Nodes that join while brokers are registered, and that no broker connects to.

use crate::client::{Client, request};
use crate::leases::{TIMEOUT, assert_live_broker_stayed, live_broker_at_all, outlast, until_registered};
use crate::process::{
    Node, Play, STABLE, failure_of, removed, run, stable_cluster, status, stdout_of, until,
};
use raft_namesrv::wire::codes::request::PUT_KV_CONFIG;
use std::path::Path;

/// A node that joins and is promoted to a voter.
fn voter(id: &str, members: &[Node], dir: &Path) -> Node {
    let contact = format!("1={}", members[0].peers());
    let node =
        Node::start_unready(&dir.join(id), &[&["--node-id", id, "--members", &contact], STABLE].concat());
    let contact_client = members[0].at();
    stdout_of(&["members", "add", &format!("{id}={}", node.peers()), "-n", &contact_client]);
    // Refused until it has caught up.
    until("it is a voter", || run(&["members", "promote", id, "-n", &contact_client]).status.success());
    node.boot_line();
    node
}

#[test]
fn promote_waits_for_a_learner_that_is_behind_and_for_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    let leader = Node::start(&dir.path().join("1"), &[]);
    let (at, contact) = (leader.at(), format!("1={}", leader.peers()));
    let promote = ["members", "promote", "2", "--wait", "-n", &at];
    assert!(failure_of(&promote).1.contains("add it first"));
    let learner = Node::start_unready(&dir.path().join("2"), &["--node-id", "2", "--members", &contact]);
    stdout_of(&["members", "add", &format!("2={}", learner.peers()), "-n", &at]);
    learner.pause(true);
    let mut client = Client::connect(leader.address).unwrap();
    for key in 0..150 {
        client
            .done(&request(PUT_KV_CONFIG, &[("namespace", "N"), ("key", &key.to_string()), ("value", "v")]));
    }
    std::thread::scope(|scope| {
        let promoting = scope.spawn(|| stdout_of(&promote));
        leader.logged_until("has not caught up yet");
        learner.pause(false);
        assert!(!promoting.join().unwrap().contains("learner"));
    });
}

#[test]
fn a_leader_without_connections_of_brokers_keeps_the_living_and_removes_the_dead() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = stable_cluster(dir.path());
    let addresses: Vec<_> = nodes.iter().map(Node::at).collect();
    let _live = live_broker_at_all(&nodes);
    let killed = Play::start(&addresses.join(","), &["--brokers", "1", "--topics", "3", "--first", "1"]);
    until_registered(&nodes, 2);
    nodes.push(voter("4", &nodes, dir.path()));
    until("the node that joined leads", || {
        run(&["transfer", "--to", "4", "-n", &addresses[0]]);
        status(&nodes[3])["leading"] == true
    });
    drop(killed);
    outlast(&nodes[0], TIMEOUT);
    assert_live_broker_stayed(&nodes);
    for node in &nodes {
        until("the silent broker has expired, and the killed one is disconnected", || {
            removed(node) == (1, 1)
        });
    }
}
