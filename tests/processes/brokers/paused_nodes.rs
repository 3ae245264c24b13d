//! Tests which brokers are removed, and when, if nodes are paused, down or killed.

use crate::client::{Client, registration};
use crate::leases::{
    TIMEOUT, TIMEOUT_MIN, assert_live_broker_stayed, live_broker_on_all_nodes, outlast, silent_broker,
};
use crate::process::{
    Node, StoppedNode, all_ready, cluster, leader, metric, removed, stable_cluster, until,
    until_broker_count, why_removed,
};
use std::io::Read;
use std::net::TcpStream;
use std::time::Duration;

/// A paused process sees no heartbeats, but that does not mean the broker is dead.
#[test]
fn leader_paused_beyond_the_timeout_removes_no_broker() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    let _live = live_broker_on_all_nodes(&nodes);
    let paused = nodes.remove(leader(&nodes));
    paused.pause(true);
    outlast(&nodes[leader(&nodes)], TIMEOUT);
    paused.pause(false);
    // This write is ordered after anything that the node proposed when it resumed.
    crate::sample_data::write(&paused, &["kv", "put", "NS", "key", "value"]);
    assert_live_broker_stayed(nodes.iter().chain([&paused]));
}

/// Cluster downtime must not count toward broker timeouts.
#[test]
fn cluster_down_beyond_the_timeout_removes_no_broker() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster(dir.path());
    let _live = live_broker_on_all_nodes(&nodes);
    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    // This sleep is the outage. A longer one would not affect the test.
    std::thread::sleep(TIMEOUT);
    let nodes: Vec<_> = stopped.iter().map(StoppedNode::start_unready).collect();
    all_ready(&nodes);
    outlast(&nodes[0], TIMEOUT_MIN);
    assert_live_broker_stayed(&nodes);
}

/// The broker's connection closes, but no surviving node can report that.
#[test]
fn broker_known_only_to_a_killed_node_expires() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = stable_cluster(dir.path());
    let follower = nodes.remove((leader(&nodes) + 1) % 3);
    let _broker = silent_broker(&follower, "10.0.0.1:10911", 2 * TIMEOUT_MIN);
    follower.kill();
    for node in &nodes {
        until("the broker is removed", || removed(node) != (0, 0));
        assert_eq!(removed(node), (1, 0), "expired, disconnected");
    }
}

/// Brokers that are connected only to a paused node time out and disconnect. Some reconnect before the node
/// resumes, and some shortly after.
#[test]
fn brokers_that_reconnect_to_a_paused_node_stay() {
    /// Longer than a broker's request timeout.
    const PAUSED: Duration = Duration::from_millis(3_200);
    const BROKERS: usize = 20;
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    let follower = &nodes[(leader(&nodes) + 1) % 3];
    let address = |broker: usize| format!("10.0.0.1:{}", 10_000 + broker);
    let register = |broker: usize| registration(&format!("b{broker}"), "0", &address(broker), &["t0", "t1"]);
    let connect = || Client::connect(follower.address).unwrap();
    let registered = |broker: usize| {
        let mut connection = connect();
        connection.call_ok(&register(broker));
        connection
    };
    let mut connections: Vec<_> = (0..BROKERS).map(registered).collect();
    until_broker_count(&nodes, BROKERS);

    follower.pause(true);
    let late = connections.split_off(BROKERS / 2);
    for (broker, connection) in connections.iter_mut().enumerate() {
        connection.send(&register(broker)).unwrap();
    }
    std::thread::sleep(PAUSED);
    drop(late);
    // The kernel accepts the connections and their bytes.
    for (broker, connection) in connections.iter_mut().enumerate() {
        *connection = connect();
        connection.send(&register(broker)).unwrap();
    }
    follower.pause(false);
    for connection in &mut connections {
        assert_eq!(connection.next().unwrap().code, 0);
    }
    let open = || metric::<usize>(follower, "rocketmq_namesrv_connections_open");
    until("the node has seen the disconnects", || open() <= BROKERS / 2);
    connections.extend((BROKERS / 2..BROKERS).map(registered));

    until("disconnects count again, seconds after the pause", || {
        drop(registered(BROKERS));
        removed(follower) != (0, 0)
    });
    for broker in 0..BROKERS {
        assert_eq!(why_removed(follower, &address(broker)), [""; 0], "broker {broker}");
    }
    assert_eq!(removed(follower).0, 0, "expired");
}

/// While a node is paused, its kernel accepts the peers' connections, which they then give up.
#[test]
fn abandoned_peer_connections_are_not_logged_as_strangers() {
    const WARNING: &str = "Restrict this port";
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let connect =
        |count| -> Vec<_> { (0..count).map(|_| TcpStream::connect(node.peers()).unwrap()).collect() };
    node.pause(true);
    drop(connect(100));
    node.pause(false);
    // The node closes this one after the handshake timeout, by when it has judged the others.
    connect(1)[0].read_to_end(&mut Vec::new()).unwrap();
    assert!(!node.has_logged(WARNING));
    let _strangers = connect(40);
    node.logged_until(WARNING);
}
