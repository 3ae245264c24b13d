//! Partitions between nodes, while brokers go on at all of them.

use crate::leases::{TIMEOUT, assert_live_broker_stayed, live_broker_at_all, outlast};
use crate::operator::until_prints;
use crate::process::{
    Node, Play, brokers, cluster_behind, json_of, leader, removed, status, until, until_there_are,
};
use crate::tcp_proxy::{State, TcpProxy};
use std::collections::BTreeMap;
use std::path::Path;

/// Partitions a node from both others, or heals that.
pub(crate) fn partition(at: usize, partitioned: bool, nodes: &[Node], proxies: &BTreeMap<usize, TcpProxy>) {
    for (to, proxy) in proxies {
        if *to == at {
            proxy.set(if partitioned { State::Blocked } else { State::Open });
        } else {
            proxy.set_blocked(nodes[at].process(), partitioned);
        }
    }
}

/// Waits until all nodes have applied one revision; their states must be equal there.
fn until_states_are_equal(nodes: &[Node]) {
    let addresses: Vec<_> = nodes.iter().map(Node::at).collect();
    until("all are at one revision", || {
        let shown = json_of(&["status", "--wait", "60s", "--json", "--hash", "-n", &addresses.join(",")]);
        // It is not healthy when two states differ at one revision.
        let statuses: Vec<_> =
            shown["nodes"].as_array().unwrap().iter().map(|node| &node["status"]).collect();
        assert!(statuses.iter().all(|node| node["stateHash"].is_string()), "{statuses:?}");
        statuses.iter().all(|node| node["revision"] == statuses[0]["revision"])
    });
}

/// Three nodes that reach each other through proxies.
pub(crate) fn behind_proxies(dir: &Path, flags: &[&str]) -> (Vec<Node>, BTreeMap<usize, TcpProxy>) {
    let mut proxies = BTreeMap::new();
    let nodes = cluster_behind(dir, flags, |at, own| {
        let proxy = TcpProxy::to(own);
        let address = proxy.address;
        proxies.insert(at, proxy);
        address
    });
    (nodes, proxies)
}

/// Waits until a partitioned node is stale, and one of the others leads.
fn until_partitioned(at: usize, nodes: &[Node]) {
    until("it knows no leader", || status(&nodes[at])["stale"] == true);
    until("one of the others leads", || {
        nodes.iter().enumerate().any(|(other, node)| other != at && status(node)["leading"] == true)
    });
}

/// `client_port` partitions a follower.
#[test]
fn a_partitioned_leader_takes_no_broker_with_it() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, proxies) = behind_proxies(dir.path(), &[]);
    let addresses: Vec<_> = nodes.iter().map(Node::at).collect();
    let _live = live_broker_at_all(&nodes);
    let at = leader(&nodes);
    partition(at, true, &nodes, &proxies);
    until_partitioned(at, &nodes);
    std::thread::scope(|scope| {
        let alerts = format!("alerts -n {}", addresses.join(","));
        scope.spawn(move || until_prints(5, &alerts, &format!("stale-{}: ", at + 1)));
        outlast(&nodes[(at + 1) % 3], TIMEOUT);
    });
    assert_eq!(status(&nodes[at])["stale"], true, "it is still partitioned");
    assert_eq!(brokers(&addresses[at]).len(), 1);
    partition(at, false, &nodes, &proxies);
    until_states_are_equal(&nodes);
    assert_live_broker_stayed(&nodes);
}

/// It alone knows of the disconnect, and cannot remove them: the next leader does.
#[test]
fn a_disconnect_at_a_partitioned_leader_counts_once_the_partition_heals() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, proxies) = behind_proxies(dir.path(), &[]);
    let addresses: Vec<_> = nodes.iter().map(Node::at).collect();
    let at = leader(&nodes);
    let play = |addresses: &[String], first: &str, count: &str| {
        let flags = ["--first", first, "--brokers", count, "--topics", "3", "--period", "3600"];
        Play::start(&addresses.join(","), &flags)
    };
    let _living = play(&addresses, "0", "3");
    let leaving = play(&addresses[at..=at], "10", "1");
    until_there_are(&nodes, 4);
    partition(at, true, &nodes, &proxies);
    drop(leaving);
    until_partitioned(at, &nodes);
    for node in &nodes {
        assert_eq!(brokers(&node.at()).len(), 4, "at {}", node.at());
    }
    partition(at, false, &nodes, &proxies);
    until_there_are(&nodes, 3);
    for node in &nodes {
        until("it was disconnected, and did not expire", || removed(node) == (0, 1));
    }
    until_states_are_equal(&nodes);
}
