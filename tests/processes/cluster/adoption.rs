//! `serve --adopt-from`. Single-node clusters stand in for the Java nameservers.

use crate::client::{Client, registration, request};
use crate::process::{Node, all_ready, free_address, get, run, until};
use raft_namesrv::test_kit::wire::codes::request::GET_ROUTEINFO_BY_TOPIC;
use std::path::Path;
use std::slice::from_ref;

/// Registers a broker, which stays registered while the connection is open.
fn broker_at(node: &Node, number: u8) -> Client {
    let mut broker = Client::connect(node.address).unwrap();
    broker.call_ok(&registration(
        &format!("broker-{number}"),
        "0",
        &format!("10.0.0.{number}:10911"),
        &["T", "U"],
    ));
    broker
}

fn until_status_says(node: &Node, text: &str) {
    until(text, || String::from_utf8_lossy(&run(&["status", "-n", &node.at()]).stdout).contains(text));
}

#[test]
fn node_rejects_clients_until_all_old_brokers_have_registered() {
    let dir = tempfile::tempdir().unwrap();
    let old = ["a", "b"].map(|name| Node::start(&dir.path().join(name), &[]));
    let _at_old = [broker_at(&old[0], 1), broker_at(&old[1], 2)];
    let own = free_address();
    let list = format!("{own};{};{}", old[0].at(), old[1].at());
    let ports = ["--listen", &own, "--peer-listen", &free_address(), "--http-listen", &free_address()];
    let node = Node::start(&dir.path().join("new"), &[&ports[..], &["--adopt-from", &list]].concat());
    // The wait survives a restart.
    let node = node.kill().start();
    until_status_says(&node, "2 of 2 brokers");
    drop(old);
    let _first = broker_at(&node, 1);
    until_status_says(&node, "1 of 2 brokers have not registered: 10.0.0.2:10911");
    assert!(get(&node.http(), "/readyz").starts_with("HTTP/1.1 503"));
    let lookup = request(GET_ROUTEINFO_BY_TOPIC, &[("topic", "T")]);
    let mut client = Client::connect(node.address).unwrap();
    assert_eq!(client.call(&lookup).unwrap().code, 1, "a partial route was served");
    assert!(client.call(&lookup).is_err(), "the connection stayed open");

    let _second = broker_at(&node, 2);
    all_ready(from_ref(&node));
    Client::connect(node.address).unwrap().call_ok(&lookup);
    // A restart does not wait again, although the flag is still set and the old nameservers are gone.
    all_ready(&[node.kill().start()]);
}

/// Returns the codes for a topic of [`broker_at`] and for an unknown one, which must not close the connection.
fn codes(node: &Node) -> [i32; 2] {
    let mut client = Client::connect(node.address).unwrap();
    let mut code = |topic| client.call(&request(GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)])).unwrap().code;
    let unknown = code("unknown");
    [code("T"), unknown]
}

fn has_alert(node: &Node) -> bool {
    node.get("/api/v1/status").body.contains("gave up")
}

/// Returns a node that has waited in vain for the brokers of `old`.
fn after_the_wait(data: &Path, old: &Node) -> Node {
    let node = Node::start(data, &["--adopt-from", &old.at(), "-DadoptWaitSeconds=1"]);
    assert!(node.logged_until("gave up waiting after 1 s").last().unwrap().contains("ERROR"));
    all_ready(from_ref(&node));
    until_status_says(&node, "remove adoptFrom");
    node
}

#[test]
fn node_serves_after_the_wait_but_denies_no_topic_until_the_last_broker_has_come() {
    let dir = tempfile::tempdir().unwrap();
    let old = Node::start(&dir.path().join("old"), &[]);
    let _at_old = [broker_at(&old, 1), broker_at(&old, 2)];
    let node = after_the_wait(&dir.path().join("new"), &old);
    let _first = broker_at(&node, 1);
    assert_eq!(codes(&node), [0, 1]);

    let node = node.kill().start();
    all_ready(from_ref(&node));
    assert_eq!(codes(&node), [0, 1], "a restart neither waits nor forgets");
    until_status_says(&node, "10.0.0.2:10911");
    let _late = [broker_at(&node, 1), broker_at(&node, 2)];
    node.logged_until("adoption finished");
    assert_eq!((codes(&node), has_alert(&node)), ([0, 17], false));
}

#[test]
fn doubt_ends_with_the_old_nameserver_or_its_broker_and_returns_with_them() {
    let dir = tempfile::tempdir().unwrap();
    let ports =
        ["--listen", &free_address(), "--peer-listen", &free_address(), "--http-listen", &free_address()];
    let old = Node::start(&dir.path().join("old"), &ports);
    let missing = broker_at(&old, 1);
    let node = after_the_wait(&dir.path().join("new"), &old);
    let until_doubt = |expected: bool| {
        let code = if expected { 1 } else { 17 };
        until("the answer changes", || (codes(&node), has_alert(&node)) == ([code; 2], expected));
    };
    // A Java nameserver that has restarted looks the same.
    drop(missing);
    until_doubt(false);
    let _back = broker_at(&old, 1);
    until_doubt(true);
    let old = old.kill();
    until_doubt(false);
    let old = old.start();
    all_ready(from_ref(&old));
    let _back = broker_at(&old, 1);
    until_doubt(true);

    assert_eq!(node.terminate(), 0);
    let without_setting = Node::start(&dir.path().join("new"), &[]);
    all_ready(from_ref(&without_setting));
    assert_eq!((codes(&without_setting), has_alert(&without_setting)), ([17; 2], false));
}

#[test]
fn unreachable_or_empty_old_nameserver_does_not_end_the_wait() {
    let dir = tempfile::tempdir().unwrap();
    let restarted = Node::start(&dir.path().join("old"), &[]);
    let node =
        Node::start(&dir.path().join("new"), &["--adopt-from", &format!("127.0.0.1:1;{}", restarted.at())]);
    until_status_says(&node, "lists no broker");
    until_status_says(&node, "no old nameserver has answered");
    assert!(get(&node.http(), "/readyz").starts_with("HTTP/1.1 503"));
}
