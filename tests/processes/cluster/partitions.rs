//! Partitions between nodes, while brokers stay connected to all of them.

use crate::client::Client;
use crate::leases::{TIMEOUT, assert_live_broker_stayed, live_broker_on_all_nodes, outlast};
use crate::operator::until_prints;
use crate::process::{
    Node, Play, SLOW_ELECTIONS, brokers, cluster_behind, json_of, leader, removed, status, until,
    until_broker_count,
};
use crate::tcp_proxy::{State, TcpProxy};
use std::collections::BTreeMap;
use std::path::Path;

/// Partitions a node from the other two, or heals the partition.
pub(crate) fn partition(at: usize, partitioned: bool, proxies: &BTreeMap<usize, TcpProxy>) {
    for (to, proxy) in proxies {
        if *to == at {
            proxy.set(if partitioned { State::Blocked } else { State::Open });
        } else {
            proxy.set_blocked(at + 1, partitioned);
        }
    }
}

/// Waits until all nodes have applied the same revision, and asserts that their states are equal.
pub(crate) fn until_states_are_equal(nodes: &[Node]) {
    let addresses: Vec<_> = nodes.iter().map(Node::at).collect();
    until("all nodes are at the same revision", || {
        let shown = json_of(&["status", "--wait", "60s", "--json", "--hash", "-n", &addresses.join(",")]);
        // The cluster is unhealthy if two states differ at the same revision.
        let statuses: Vec<_> =
            shown["nodes"].as_array().unwrap().iter().map(|node| &node["status"]).collect();
        assert!(statuses.iter().all(|node| node["stateHash"].is_string()), "{statuses:?}");
        statuses.iter().all(|node| node["revision"] == statuses[0]["revision"])
    });
}

/// Starts three nodes that reach each other through proxies.
pub(crate) fn behind_proxies(dir: &Path, flags: &[&str]) -> (Vec<Node>, BTreeMap<usize, TcpProxy>) {
    let mut proxies = BTreeMap::new();
    let nodes = cluster_behind(dir, flags, |at, own| {
        let proxy = TcpProxy::to_peer_port(own);
        let address = proxy.address;
        proxies.insert(at, proxy);
        address
    });
    (nodes, proxies)
}

/// Waits until the partitioned node is stale and another node is the leader.
fn until_partitioned(at: usize, nodes: &[Node]) {
    until("the partitioned node is stale", || status(&nodes[at])["stale"] == true);
    until("another node is the leader", || {
        nodes.iter().enumerate().any(|(other, node)| other != at && status(node)["leading"] == true)
    });
}

/// `client_port` partitions a follower.
#[test]
fn partitioned_leader_removes_no_broker() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, proxies) = behind_proxies(dir.path(), &[]);
    let addresses: Vec<_> = nodes.iter().map(Node::at).collect();
    let _live = live_broker_on_all_nodes(&nodes);
    let at = leader(&nodes);
    partition(at, true, &proxies);
    until_partitioned(at, &nodes);
    std::thread::scope(|scope| {
        let alerts = format!("alerts -n {}", addresses.join(","));
        scope.spawn(move || until_prints(5, &alerts, &format!("stale-{}: ", at + 1)));
        outlast(&nodes[(at + 1) % 3], TIMEOUT);
    });
    assert_eq!(status(&nodes[at])["stale"], true, "the node is still partitioned");
    assert_eq!(brokers(&nodes[at]).len(), 1);
    partition(at, false, &proxies);
    until_states_are_equal(&nodes);
    assert_live_broker_stayed(&nodes);
}

/// Only the partitioned leader sees the disconnect. It cannot remove the broker, so the next leader does.
#[test]
fn disconnect_at_a_partitioned_leader_applies_after_healing() {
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
    until_broker_count(&nodes, 4);
    partition(at, true, &proxies);
    drop(leaving);
    until_partitioned(at, &nodes);
    for node in &nodes {
        assert_eq!(brokers(node).len(), 4, "at {}", node.at());
    }
    partition(at, false, &proxies);
    until_broker_count(&nodes, 3);
    for node in &nodes {
        until("the removal counts as a disconnect, not an expiry", || removed(node) == (0, 1));
    }
    until_states_are_equal(&nodes);
}

#[test]
fn node_closes_its_port_while_a_member_that_it_reaches_has_a_leader() {
    let dir = tempfile::tempdir().unwrap();
    let (mut nodes, proxies) = behind_proxies(dir.path(), SLOW_ELECTIONS);
    let leading = leader(&nodes);
    let cut = (leading + 1) % 3;
    let block = |is_blocked| {
        proxies[&cut].set_blocked(leading + 1, is_blocked);
        proxies[&leading].set_blocked(cut + 1, is_blocked);
    };
    let address = nodes[cut].address;
    let until_closed = |nodes: &[Node]| {
        until("it knows that it is cut off", || status(&nodes[cut])["notReadyCode"] == "left-behind");
        until("it refuses clients", || Client::connect(address).is_err());
    };
    block(true);
    until_closed(&nodes);
    block(false);
    until("it serves again", || status(&nodes[cut])["ready"] == true && Client::connect(address).is_ok());

    block(true);
    until_closed(&nodes);
    let survivor = nodes.swap_remove(cut);
    drop(nodes);
    until("the last survivor serves", || {
        status(&survivor)["stale"] == true && Client::connect(address).is_ok()
    });
}
