//! `status` and `alerts` from one address, the addresses that members publish, and failures as JSON.

use crate::operator::{address_list, alerted, commands_of, healthy, until_exits, until_listed, until_prints};
use crate::process::{Node, cluster, cluster_with, failure_of, free_address, get, status, until};
use serde_json::Value;

#[test]
fn one_address_shows_a_dead_voter_and_its_alert_can_be_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    let [list, ack, unack] = commands_of("alerts.md", &[("a.example:9876", &nodes[0].at())]);
    until_listed(&nodes);
    let shown = healthy(&nodes[1]);
    assert_eq!(shown["failureTolerance"], 1);
    for (node, shown) in nodes.iter().zip(shown["nodes"].as_array().unwrap()) {
        let addresses = ["clientAddress", "httpAddress", "peerAddress"].map(|key| shown[key].clone());
        assert_eq!(addresses, [node.at(), node.http(), node.peers()]);
        assert!(shown["status"]["diskFreeBytes"].as_u64() > Some(0), "{shown}");
    }
    assert_eq!(until_exits(0, &list), "no alerts\n");
    until_exits(1, &ack);
    assert_eq!(until_exits(0, &format!("status --hash -n {}", nodes[0].at())).matches(": state ").count(), 3);

    let (all, third) = (address_list(&nodes), nodes[2].at());
    nodes.pop();
    let shown = alerted(&nodes[0], &["unreachable-3"]);
    assert!(shown["failureTolerance"] == 0 && shown["nodes"][2]["clientAddress"] == third, "{shown}");
    for path in ["/rocketmq/nsaddr", "/rocketmq/", "/rocketmq/nsaddr-unit?nofix=1"] {
        until("brokers keep a member that is down", || get(&nodes[0].http(), path).ends_with(&all));
    }
    until_prints(5, &list, "unreachable-3: node 3 is unreachable (");
    until_exits(0, &ack);
    let text = until_prints(0, &format!("status -n {}", nodes[1].at()), "unreachable-3 (acknowledged, ");
    assert!(text.ends_with("\nhealthy; writes stop if a voter fails\n"), "{text}");
    until_exits(0, &unack);
    until_prints(5, &list, "unreachable-3: ");
    until_exits(0, &ack.replace("4h", "1s"));
    until_prints(5, &list, "unreachable-3: ");
    until_prints(1, &ack.replace("4h", "1year --json"), "30 days at most");

    nodes[1].pause(true);
    alerted(&nodes[0], &["no-quorum", "unreachable-2", "unreachable-3"]);
    until_prints(1, &ack.replace("unreachable-3", "no-quorum --json"), "cannot be acknowledged");
}

/// As with `--http-listen 127.0.0.1:10076` on three hosts: at one of them, the HTTP address of each member leads to one
/// node. Here that is even node 1 of another cluster.
#[test]
fn no_answer_of_another_node_is_taken_for_that_of_a_member() {
    let dir = tempfile::tempdir().unwrap();
    let other = Node::start(&dir.path().join("other"), &[]);
    let mut nodes = cluster_with(dir.path(), &["--advertise-http-address", &other.http()]);
    until_listed(&nodes);
    for _ in 0..3 {
        let shown: Value = until_exits(0, &format!("status --json -n {}", nodes[0].at())).parse().unwrap();
        for (at, node) in nodes.iter().enumerate() {
            assert_eq!(shown["nodes"][at]["status"]["directoryId"], status(node)["directoryId"]);
        }
    }
    until_prints(5, &format!("status -n {};{}", nodes[0].at(), other.at()), "other-cluster: ");
    let twice = format!("status -n {};localhost:{}", other.at(), other.address.port());
    until_prints(5, &twice, "same-node: ");
    nodes.remove(0);
    alerted(&nodes[0], &["unreachable-1"]);
}

#[test]
fn clients_get_the_advertised_address_and_never_a_wildcard() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &["--listen", "0.0.0.0:0", "--http-listen", "0.0.0.0:0"]);
    until("it has published", || status(&node)["revision"].as_u64() >= Some(4));
    assert!(get(&node.http(), "/rocketmq/nsaddr").starts_with("HTTP/1.1 503"));
    node.kill();
    let node = Node::start(dir.path(), &["--advertise-address", "ns.example:1"]);
    until("it is listed", || get(&node.http(), "/rocketmq/nsaddr").ends_with("\r\nns.example:1"));
    for wrong in ["0.0.0.0:1", "a:0", "a", "a;b:1"] {
        assert_eq!(failure_of(&["serve", "-p", "--advertise-address", wrong]).0, 2, "{wrong}");
    }
}

#[test]
fn each_failure_is_one_json_document() {
    let closed = free_address();
    let failure = |code, command: String| {
        let document: Value = until_exits(code, &format!("{command} --json")).parse().unwrap();
        assert!(document["exitCode"] == code && document["error"].is_string(), "{command}: {document}");
    };
    for command in [
        "status",
        "alerts",
        "topics",
        "brokers",
        "settings",
        "kv get a b",
        "members list",
        "transfer",
        "why t",
    ] {
        failure(1, format!("{command} -n {closed}"));
    }
    for command in ["status", "drain", "probe", "kv list"] {
        failure(1, format!("{command} --http {closed}"));
    }
    for command in ["topics", "route t", "kv put a b c", "play", "status --no-such-flag"] {
        failure(2, format!("{command} --http {closed}"));
    }
}

#[test]
fn full_tables_and_a_shared_address_are_one_alert_each() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster_with(dir.path(), &["-DstateBytesMax=1048576", "--advertise-address", "ns.example:1"]);
    alerted(&nodes[0], &["same-address"]);
    let kv = |command: String| until_exits(0, &format!("kv {command} -n {}", nodes[0].at()));
    (0..15).for_each(|key| drop(kv(format!("put n {key} {}", "v".repeat(60_000)))));
    alerted(&nodes[1], &["state-limit", "same-address"]);
    (0..5).for_each(|key| drop(kv(format!("delete n {key}"))));
    alerted(&nodes[2], &["same-address"]);
}
