//! `serve --adopt-from`. Nodes that are clusters of their own stand in for Java's nameservers.

use crate::client::{Client, registration, request};
use crate::process::{Node, all_ready, free_address, get, run, until};
use raft_namesrv::wire::codes::request::GET_ROUTEINFO_BY_TOPIC;
use std::slice::from_ref;

/// A broker that stays registered as long as the connection lives.
fn broker_at(node: &Node, number: u8) -> Client {
    let mut broker = Client::connect(node.address).unwrap();
    broker.done(&registration(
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
fn a_new_node_sends_clients_on_until_it_has_the_brokers_of_all_old_nameservers() {
    let dir = tempfile::tempdir().unwrap();
    let old = ["a", "b"].map(|name| Node::start(&dir.path().join(name), &[]));
    let _at_old = [broker_at(&old[0], 1), broker_at(&old[1], 2)];
    let own = free_address();
    let list = format!("{own};{};{}", old[0].at(), old[1].at());
    let ports = ["--listen", &own, "--peer-listen", &free_address(), "--http-listen", &free_address()];
    let node = Node::start(&dir.path().join("new"), &[&ports[..], &["--adopt-from", &list]].concat());
    // A restart ends no wait.
    let node = node.kill().start();
    until_status_says(&node, "2 of 2 brokers");
    drop(old);
    let _first = broker_at(&node, 1);
    until_status_says(&node, "1 of 2 brokers have not registered: 10.0.0.2:10911");
    assert!(get(&node.http(), "/readyz").starts_with("HTTP/1.1 503"));
    let look_up = request(GET_ROUTEINFO_BY_TOPIC, &[("topic", "T")]);
    let mut client = Client::connect(node.address).unwrap();
    assert_eq!(client.ask(&look_up).unwrap().code, 1, "half a route");
    assert!(client.ask(&look_up).is_err(), "the client would stay");

    let _second = broker_at(&node, 2);
    all_ready(from_ref(&node));
    Client::connect(node.address).unwrap().done(&look_up);
    // The flag is still there, and the old nameservers are not.
    all_ready(&[node.kill().start()]);
}

#[test]
fn after_the_limit_a_node_serves_with_an_alert_until_the_last_broker_comes() {
    let dir = tempfile::tempdir().unwrap();
    let old = Node::start(&dir.path().join("old"), &[]);
    let _at_old = broker_at(&old, 1);
    let file = dir.path().join("settings");
    std::fs::write(&file, format!("adoptFrom={}\nadoptWaitSeconds=1\n", old.at())).unwrap();
    let node = Node::start(&dir.path().join("new"), &["-c", file.to_str().unwrap()]);
    assert!(node.logged_until("gave up waiting after 1 s").last().unwrap().contains("ERROR"));
    all_ready(from_ref(&node));
    until_status_says(&node, "10.0.0.1:10911");
    let _late = broker_at(&node, 1);
    until("the alert ends", || !get(&node.http(), "/api/v1/status").contains("gave up"));
}

#[test]
fn neither_a_missing_answer_nor_an_empty_list_ends_the_wait() {
    let dir = tempfile::tempdir().unwrap();
    let restarted = Node::start(&dir.path().join("old"), &[]);
    let node =
        Node::start(&dir.path().join("new"), &["--adopt-from", &format!("127.0.0.1:1;{}", restarted.at())]);
    until_status_says(&node, "lists no broker");
    until_status_says(&node, "no old nameserver has answered");
    assert!(get(&node.http(), "/readyz").starts_with("HTTP/1.1 503"));
}
