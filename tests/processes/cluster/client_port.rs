//! A node that cannot serve closes its RocketMQ port, so that clients fail over to the next node.

use crate::client::{Client, registration, request};
use crate::cluster::partitions::{behind_proxies, partition};
use crate::leases::{TIMEOUT, assert_live_broker_stayed, live_broker_on_all_nodes, outlast};
use crate::process::{
    Node, all_ready, failure_of, free_address, free_default_addresses, get, leader, status, stdout_of, until,
};
use raft_namesrv::test_kit::wire::codes::request as code;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

fn refuses(at: SocketAddr) -> bool {
    TcpStream::connect(at).is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

/// Connects to the first node that accepts the connection, as the Java client does.
fn connect_to_first(nodes: [SocketAddr; 2]) -> Client {
    nodes.into_iter().find_map(|at| Client::connect(at).ok()).expect("no node accepts a connection")
}

/// Starts a node whose cluster never bootstraps, because the other member is not running.
fn unbootstrapped(dir: &Path, listen: &str) -> Node {
    unbootstrapped_with_http(dir, listen, "127.0.0.1:0")
}

fn unbootstrapped_with_http(dir: &Path, listen: &str, http: &str) -> Node {
    let peers = free_address();
    let other = free_address();
    let members = format!("1={peers},2={other}");
    let flags = ["--node-id", "1", "--members", &members, "--listen", listen, "--peer-listen", &peers];
    let http = ["--http-listen", http];
    Node::start_unready(dir, &[&flags[..], &http].concat())
}

#[test]
fn clients_fail_over_from_a_node_that_has_not_bootstrapped() {
    let dir = tempfile::tempdir().unwrap();
    let unbootstrapped = unbootstrapped(&dir.path().join("1"), "127.0.0.1:0");
    let ready = Node::start(&dir.path().join("2"), &[]);
    let mut broker = Client::connect(ready.address).unwrap();
    broker.call_ok(&registration("b", "0", "10.0.0.1:10911", &["t0", "t1"]));
    until("the alert is raised, which takes two seconds", || {
        assert!(refuses(unbootstrapped.address));
        status(&unbootstrapped)["alerts"].to_string().contains("not bootstrapped")
    });
    assert!(get(&unbootstrapped.http(), "/livez").starts_with("HTTP/1.1 200"));
    assert!(get(&unbootstrapped.http(), "/readyz").starts_with("HTTP/1.1 503"));
    assert!(!unbootstrapped.has_booted());
    let mut client = connect_to_first([unbootstrapped.address, ready.address]);
    client.call_ok(&request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "t0")]));
    let (_, text) = failure_of(&["topics", "-n", &unbootstrapped.at()]);
    assert!(text.contains("not ready") && text.contains("raft-namesrv probe"), "{text}");
    assert_eq!(unbootstrapped.terminate(), 0);
}

#[test]
fn command_does_not_take_an_unready_neighbor_for_the_node_that_it_names() {
    let dir = tempfile::tempdir().unwrap();
    let [named, assumed] = free_default_addresses();
    let error = || failure_of(&["status", "--timeout-ms", "20000", "-n", &named]).1;
    let neighbor = unbootstrapped_with_http(&dir.path().join("1"), &free_address(), &assumed);
    assert!(error().contains(&format!("cannot connect to {named}")), "{}", error());
    let other = Node::start(&dir.path().join("2"), &["--http-listen", &named]);
    assert!(error().contains("is an HTTP port"), "{}", error());

    drop((neighbor, other));
    let _node = unbootstrapped_with_http(&dir.path().join("3"), &named, &assumed);
    assert!(error().contains("the cluster is not healthy"), "{}", error());
}

/// The first node is not listening, but still holds its port.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs bound ports that refuse connections")]
fn node_that_refuses_clients_keeps_its_port_reserved() {
    let dir = tempfile::tempdir().unwrap();
    let node = unbootstrapped(&dir.path().join("1"), &free_address());
    let data = dir.path().join("2");
    let ports = ["--peer-listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0"];
    let serve = ["serve", "--data", data.to_str().unwrap(), "--listen", &node.at()];
    let (code, text) = failure_of(&[&serve[..], &ports].concat());
    assert!(code == 3 && text.contains(&node.at()), "{code}: {text}");
}

/// After `stalenessMaxMillis`, the node's responses would be too stale.
#[test]
fn partitioned_node_drops_its_clients_and_removes_no_broker() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, proxies) = behind_proxies(dir.path(), &["-DstalenessMaxMillis=2000"]);
    let _live = live_broker_on_all_nodes(&nodes);
    let leader_index = leader(&nodes);
    let at = (leader_index + 1) % nodes.len();
    let mut client = Client::connect(nodes[at].address).unwrap();
    client.call_ok(&request(code::GET_BROKER_CLUSTER_INFO, &[]));
    partition(at, true, &proxies);
    let closed = client.next().unwrap_err().kind();
    assert!([ErrorKind::UnexpectedEof, ErrorKind::ConnectionReset].contains(&closed), "{closed}");
    until("the node refuses connections", || refuses(nodes[at].address));
    assert!(get(&nodes[at].http(), "/readyz").starts_with("HTTP/1.1 503"));
    assert!(get(&nodes[at].http(), "/livez").starts_with("HTTP/1.1 200"));
    outlast(&nodes[leader_index], TIMEOUT);
    assert!(refuses(nodes[at].address));

    partition(at, false, &proxies);
    all_ready(&nodes);
    stdout_of(&["topics", "-n", &nodes[at].at()]);
    assert_live_broker_stayed(&nodes);
}
