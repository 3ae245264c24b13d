//! A drain lasts until `brokers undrain`.

use super::{Broker, assert_fails, eventually, single_node, succeed, three_nodes};
use crate::client::{Client, request};
use crate::process::{Node, SLOW_ELECTIONS, all_ready, stdout_of, until};
use raft_namesrv::test_kit::wire::codes::request as code;
use serde_json::Value;

const READ: u64 = 4;
const READ_WRITE: u64 = 6;

/// Returns the permission that a client sees for a topic's queues on a broker.
fn permission(node: &Node, topic: &str, broker: &str) -> Option<u64> {
    let fields = [("topic", topic), ("acceptStandardJsonOnly", "true"), ("__READ_MODE", "linearizable")];
    let mut body = None;
    until("the node returns a route", || {
        let lookup = request(code::GET_ROUTEINFO_BY_TOPIC, &fields);
        let response = Client::connect(node.address).and_then(|mut client| client.call(&lookup));
        body = response.ok().filter(|response| response.code == 0).map(|response| response.body);
        body.is_some()
    });
    let route: Value = serde_json::from_slice(&body.unwrap()).unwrap();
    let queues = route["queueDatas"].as_array().unwrap();
    queues.iter().find(|queue| queue["brokerName"] == broker)?["perm"].as_u64()
}

fn assert_permission(nodes: &[Node], topic: &str, broker: &str, expected: Option<u64>) {
    for node in nodes {
        assert_eq!(permission(node, topic, broker), expected, "{topic} on {broker} at {}", node.at());
    }
}

#[test]
fn drain_survives_registrations_and_restarts_at_every_node() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = three_nodes(dir.path(), SLOW_ELECTIONS);
    let mut drained = Broker::master(&nodes[0], "a", "10.0.0.1:1", &["orders"]);
    let _other = Broker::master(&nodes[1], "b", "10.0.0.2:1", &["orders"]);
    eventually(&nodes[2], "brokers drain a", |_| true);
    assert_permission(&nodes, "orders", "a", Some(READ));
    assert_permission(&nodes, "orders", "b", Some(READ_WRITE));

    drained.register(&["orders", "added"]);
    assert_permission(&nodes, "orders", "a", Some(READ));
    assert_permission(&nodes, "added", "a", Some(READ));

    drained.unregister();
    assert_permission(&nodes, "orders", "a", None);
    drained.register(&["orders"]);
    assert_permission(&nodes, "orders", "a", Some(READ));

    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let nodes: Vec<_> = stopped.iter().map(|node| node.start_unready()).collect();
    all_ready(&nodes);
    assert_permission(&nodes, "orders", "a", Some(READ));
    let _reconnected = Broker::master(&nodes[1], "a", "10.0.0.1:1", &["orders", "later"]);
    assert_permission(&nodes, "later", "a", Some(READ));

    eventually(&nodes[0], "brokers undrain a", |_| true);
    assert_permission(&nodes, "orders", "a", Some(READ_WRITE));
}

#[test]
fn backup_keeps_drains_and_views_and_the_history_records_the_restore() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let node = single_node(&dir.path().join("old"), &[]);
    let _broker = Broker::master(&node, "a", "10.0.0.1:1", &["orders"]);
    succeed(&node, "brokers drain a");
    succeed(&node, "views set outside --clients 192.0.2.0/24 --map 10.0.0.1=gateway");
    let views = succeed(&node, "views --json").json();
    succeed(&node, &format!("backup {}", path("backup")));
    drop(node);

    stdout_of(&["restore", &path("backup"), "--data", &path("new")]);
    let node = single_node(&dir.path().join("new"), &[]);
    let _broker = Broker::master(&node, "a", "10.0.0.1:1", &["orders", "added"]);
    assert_eq!(permission(&node, "added", "a"), Some(READ));
    assert_eq!(succeed(&node, "views --json").json(), views);
    succeed(&node, "route orders --as-client 192.0.2.7").line("0=gateway:1");
    succeed(&node, "why --section admin").line("a drained");
    eventually(&node, "why --section cluster", |why| why.stdout.contains("the cluster was restored"));
}

#[test]
fn drain_warns_of_unwritable_topics_and_needs_force_for_an_unknown_name() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let _a = Broker::master(&node, "a", "10.0.0.1:1", &["shared", "only-here", "%RETRY%group"]);
    let _b = Broker::master(&node, "b", "10.0.0.2:1", &["shared"]);
    let drained = succeed(&node, "brokers drain a");
    assert_eq!(drained.stdout, "drained a (4 topics)\n");
    assert!(drained.stderr.ends_with("1 topic without a writable queue: only-here\n"), "{drained:?}");
    assert_eq!(succeed(&node, "brokers drain a --json").json()["changed"], false);

    assert_fails(&node, "brokers drain later", 1, "--force");
    assert_fails(&node, "brokers undrain later", 1, "no broker named later");
    succeed(&node, "brokers drain later --force");
    let _later = Broker::master(&node, "later", "10.0.0.3:1", &["shared"]);
    assert_eq!(permission(&node, "shared", "later"), Some(READ));
}

#[test]
fn marks_show_the_reason_until_the_drain_ends() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let _broker = Broker::master(&node, "a", "127.0.0.1:1", &["orders"]);
    let shown = |command| stdout_of(&[command, "--addr", &node.at()]);
    assert_fails(&node, &format!("brokers drain a --reason {}", "x".repeat(256)), 1, "at most 255 bytes");
    assert_fails(&node, "brokers drain a --reason a\x1b[2J", 1, "one line");
    assert_eq!(permission(&node, "orders", "a"), Some(READ_WRITE));
    for (flag, changed, reason) in
        [(" --reason 换盘", true, "换盘"), ("", false, "换盘"), (" --reason <b>", true, "<b>")]
    {
        assert_eq!(succeed(&node, &format!("brokers drain a --json{flag}")).json()["changed"], changed);
        assert_eq!(permission(&node, "orders", "a"), Some(READ));
        for text in ["brokers", "status"].map(shown) {
            assert!(text.contains(&format!("drained ({reason})")), "{text}");
        }
    }
    succeed(&node, "brokers undrain a");
    succeed(&node, "brokers drain a");
    assert!(!shown("brokers").contains("<b>"));
}

#[test]
fn history_keeps_the_reason_after_the_drain() {
    for (flags, lasting) in [(&[][..], "a drained (new-disk)"), (&["-DclusterVersionMax=9"], "a drained")] {
        let dir = tempfile::tempdir().unwrap();
        let node = single_node(dir.path(), flags);
        let _broker = Broker::master(&node, "a", "127.0.0.1:1", &["orders"]);
        let drains = |subject| {
            let drains =
                super::records(&node, subject).into_iter().filter(|record| record["kind"] == "brokerDrained");
            drains.map(|record| record["what"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
        };
        succeed(&node, "brokers drain a --reason new-disk");
        assert_eq!(drains("a"), ["a drained (new-disk)"]);
        succeed(&node, "brokers undrain a");
        succeed(&node, "brokers drain a");
        assert_eq!([drains("a"), drains("orders")], [[lasting, "a drained"]; 2]);
    }
}
