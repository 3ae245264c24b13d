//! A broker that loses its connections to some nodes, or to all.

use crate::leases::{
    TIMEOUT, TIMEOUT_MIN, assert_live_broker_stayed, live_broker, outlast, until_registered,
};
use crate::process::{Node, Play, leader, removed, stable_cluster, until};
use crate::tcp_proxy::{State, TcpProxy};

/// Starts a broker that reaches each node through a proxy. The leader's proxy comes first.
fn broker_behind_proxies(nodes: &[Node]) -> (Play, Vec<TcpProxy>) {
    let mut proxies: Vec<_> = nodes.iter().map(|node| TcpProxy::to(node.address)).collect();
    proxies.swap(0, leader(nodes));
    let addresses: Vec<_> = proxies.iter().map(|proxy| proxy.address.to_string()).collect();
    let play = live_broker(nodes, &addresses);
    until_registered(nodes, 1);
    (play, proxies)
}

#[test]
fn heartbeats_at_one_follower_keep_a_broker() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    let (_play, proxies) = broker_behind_proxies(&nodes);
    for proxy in proxies[..2].iter() {
        proxy.set(State::Blocked);
    }
    outlast(&nodes[0], TIMEOUT);
    assert_live_broker_stayed(&nodes);
}

#[test]
fn broker_stays_until_its_last_connection_closes() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    let (_play, proxies) = broker_behind_proxies(&nodes);
    for proxy in proxies[..2].iter() {
        proxy.set(State::Closed);
    }
    outlast(&nodes[0], TIMEOUT_MIN);
    assert_live_broker_stayed(&nodes);
    proxies[2].set(State::Closed);
    for node in &nodes {
        until("the silent broker has expired, and this one is disconnected", || removed(node) == (1, 1));
    }
}
