//! The RocketMQ port of a node that cannot serve: closed, so that clients go on to the next node.

use crate::client::{Client, registration, request};
use crate::leases::{TIMEOUT, assert_live_broker_stayed, live_broker_at_all, outlast};
use crate::partitions::{behind_proxies, partition};
use crate::process::{Node, all_ready, failure_of, free_address, get, leader, status, stdout_of, until};
use raft_namesrv::wire::codes::request as code;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

fn refuses(at: SocketAddr) -> bool {
    TcpStream::connect(at).is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

/// As Java's client does: it takes the first node that accepts a connection, and stays with it.
fn connect_to_first(nodes: [SocketAddr; 2]) -> Client {
    nodes.into_iter().find_map(|at| Client::connect(at).ok()).expect("no node accepts a connection")
}

/// A node whose cluster never bootstraps: the other member does not run.
fn unborn(dir: &Path, listen: &str) -> Node {
    let (peers, other) = (free_address(), free_address());
    let members = format!("1={peers},2={other}");
    let flags = ["--node-id", "1", "--members", &members, "--listen", listen, "--peer-listen", &peers];
    let http = ["--http-listen", "127.0.0.1:0"];
    Node::start_unready(dir, &[&flags[..], &http].concat())
}

#[test]
fn a_node_that_waits_for_its_cluster_refuses_clients_and_they_go_on_to_the_next() {
    let dir = tempfile::tempdir().unwrap();
    let (unborn, ready) =
        (unborn(&dir.path().join("1"), "127.0.0.1:0"), Node::start(&dir.path().join("2"), &[]));
    let mut broker = Client::connect(ready.address).unwrap();
    broker.done(&registration("b", "0", "10.0.0.1:10911", &["t0", "t1"]));
    until("it alerts, after two seconds of waiting", || {
        assert!(refuses(unborn.address));
        status(&unborn)["alerts"].to_string().contains("not bootstrapped")
    });
    assert!(get(&unborn.http(), "/livez").starts_with("HTTP/1.1 200"));
    assert!(get(&unborn.http(), "/readyz").starts_with("HTTP/1.1 503"));
    assert!(!unborn.has_booted());
    let mut client = connect_to_first([unborn.address, ready.address]);
    client.done(&request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "t0")]));
    let (_, text) = failure_of(&["topics", "-n", &unborn.at()]);
    assert!(text.contains("not ready") && text.contains("raft-namesrv probe"), "{text}");
    assert_eq!(unborn.terminate(), 0);
}

/// The first one listens for nobody, and has the port nevertheless.
#[test]
fn the_port_of_a_node_that_refuses_clients_is_taken() {
    let dir = tempfile::tempdir().unwrap();
    let node = unborn(&dir.path().join("1"), &free_address());
    let data = dir.path().join("2");
    let ports = ["--peer-listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0"];
    let serve = ["serve", "--data", data.to_str().unwrap(), "--listen", &node.at()];
    let (code, text) = failure_of(&[&serve[..], &ports].concat());
    assert!(code == 3 && text.contains(&node.at()), "{code}: {text}");
}

/// Beyond `stalenessMaxMillis` its answers would be too old.
#[test]
fn a_node_cut_off_from_the_others_sends_its_clients_on_and_takes_no_broker_with_it() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, proxies) = behind_proxies(dir.path(), &["-DstalenessMaxMillis=2000"]);
    let _live = live_broker_at_all(&nodes);
    let leads = leader(&nodes);
    let at = (leads + 1) % nodes.len();
    let mut client = Client::connect(nodes[at].address).unwrap();
    client.done(&request(code::GET_BROKER_CLUSTER_INFO, &[]));
    partition(at, true, &nodes, &proxies);
    let closed = client.next().unwrap_err().kind();
    assert!([ErrorKind::UnexpectedEof, ErrorKind::ConnectionReset].contains(&closed), "{closed}");
    until("it refuses clients", || refuses(nodes[at].address));
    assert!(get(&nodes[at].http(), "/readyz").starts_with("HTTP/1.1 503"));
    assert!(get(&nodes[at].http(), "/livez").starts_with("HTTP/1.1 200"));
    outlast(&nodes[leads], TIMEOUT);
    assert!(refuses(nodes[at].address));

    partition(at, false, &nodes, &proxies);
    all_ready(&nodes);
    stdout_of(&["topics", "-n", &nodes[at].at()]);
    assert_live_broker_stayed(&nodes);
}
