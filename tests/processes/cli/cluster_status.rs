//! `status` and `alerts` through a single address, published member addresses, and errors as JSON.

use crate::operator::{address_list, alerted, commands_of, healthy, until_exits, until_listed, until_prints};
use crate::process::{Node, cluster, cluster_with, failure_of, free_address, get, status, until};
use serde_json::Value;

#[test]
fn dead_voter_is_shown_and_its_alert_can_be_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    let [list, explain, ack, unack] = commands_of("alerts.md", &[("a.example:9876", &nodes[0].at())]);
    let advice = until_exits(0, &explain);
    assert!(advice.starts_with("# unreachable-N\n") && advice.matches("\n#").count() == 0, "{advice}");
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

    let all = address_list(&nodes);
    let third = nodes[2].at();
    nodes.pop();
    let shown = alerted(&nodes[0], &["unreachable-3"]);
    assert!(shown["failureTolerance"] == 0 && shown["nodes"][2]["clientAddress"] == third, "{shown}");
    for path in ["/rocketmq/nsaddr", "/rocketmq/", "/rocketmq/nsaddr-unit?nofix=1"] {
        until("the address list still includes the dead member", || nodes[0].get(path).body.ends_with(&all));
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

/// With `--http-listen 127.0.0.1:10076` on three hosts, every member's HTTP address leads to the local node.
/// Here they all lead to node 1 of a different cluster.
#[test]
fn foreign_node_is_not_mistaken_for_a_member() {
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
    until("the node has published its addresses", || status(&node)["revision"].as_u64() >= Some(4));
    assert!(get(&node.http(), "/rocketmq/nsaddr").starts_with("HTTP/1.1 503"));
    node.kill();
    let node = Node::start(dir.path(), &["--advertise-address", "ns.example:1"]);
    until("the advertised address is listed", || node.get("/rocketmq/nsaddr").body == "ns.example:1");
    for wrong in ["0.0.0.0:1", "a:0", "a", "a;b:1"] {
        assert_eq!(failure_of(&["serve", "-p", "--advertise-address", wrong]).0, 2, "{wrong}");
    }
}

#[test]
fn failures_have_stable_codes() {
    // Retry each command, because an election or a timeout on a busy machine produces a different error code.
    let fails_with = |exit_code, command: String, code: &str| {
        until_prints(exit_code, &format!("{command} --json"), &format!(r#""code":"{code}""#));
    };
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    let node = nodes.remove(0);
    fails_with(2, "status --no-such-flag".to_owned(), "usage");
    fails_with(1, format!("topics -n {}", free_address()), "port-closed");
    fails_with(1, format!("topics -n {}", node.http()), "wrong-port");
    fails_with(1, format!("members remove 9 -n {}", node.at()), "not-found");
    fails_with(1, format!("settings set enableTopicList ture -n {}", node.at()), "failed");

    drop(nodes);
    until("the leader is lost", || status(&node)["stale"] == true);
    fails_with(1, format!("kv put n k v -n {}", node.at()), "no-leader");
    fails_with(1, format!("transfer --http {}", node.http()), "no-leader");
    fails_with(1, format!("watch --http {}", node.http()), "no-leader");
    let backup = dir.path().join("backup");
    fails_with(1, format!("backup {} --http {}", backup.display(), node.http()), "no-leader");
    assert!(get(&node.http(), "/api/v1/kv?linearizable=true").contains("x-error-code: no-leader"));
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
fn full_tables_and_a_shared_address_raise_one_alert_each() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster_with(dir.path(), &["-DstateBytesMax=1048576", "--advertise-address", "ns.example:1"]);
    alerted(&nodes[0], &["same-address"]);
    let kv = |command: String| until_exits(0, &format!("kv {command} -n {}", nodes[0].at()));
    for key in 0..15 {
        kv(format!("put n {key} {}", "v".repeat(60_000)));
    }
    alerted(&nodes[1], &["state-limit", "same-address"]);
    for key in 0..5 {
        kv(format!("delete n {key}"));
    }
    alerted(&nodes[2], &["same-address"]);
}
