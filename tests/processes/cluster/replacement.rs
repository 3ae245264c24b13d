//! Wiped, replaced and moved nodes: the commands in alerts and runbooks work as printed.

use crate::operator::{alerted, commands_of, healthy, until_exits, until_listed, until_prints};
use crate::process::{Node, cluster, free_address, program, status, until};

/// Wipes node 3, starts it as before, and then runs the commands that `choose` returns for its alert and
/// address.
fn replace_wiped_node(choose: impl Fn(&str, &str) -> Vec<String>) {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    until_listed(&nodes);
    let wiped = nodes.remove(2).kill().wiped().start_unready();
    let shown = alerted(&nodes[0], &["not-ready-3", "identity-3"]);
    let advice = shown["alerts"][1]["text"].as_str().unwrap().replace("NEW_ID", "4");
    assert!(advice.contains("restart it with an unused `--node-id 4`"), "{advice}");
    nodes.push(wiped.stop().with("--node-id", "4").start_unready());
    for command in choose(&advice, &nodes[2].peers()) {
        until_exits(0, &format!("{command} -n {}", nodes[0].at()));
    }
    until_listed(&nodes);
    assert_eq!(healthy(&nodes[2])["failureTolerance"], 1);
}

#[test]
fn advice_for_a_wiped_disk_works_as_printed() {
    replace_wiped_node(|advice, _| {
        advice.split('`').filter_map(|part| part.strip_prefix("raft-namesrv ")).map(str::to_owned).collect()
    });
}

#[test]
fn wiped_node_is_replaced_step_by_step() {
    replace_wiped_node(|_, peer| {
        vec!["members remove 3".into(), format!("members add 4={peer}"), "members promote 4".into()]
    });
}

/// Starts a node with a runbook command, on its own ports instead of its own host.
fn serve_with(command: &str, peers: &str) -> Node {
    let mut program = program();
    program.args(command.split_whitespace()).args(["--listen", "127.0.0.1:0", "--peer-listen", peers]);
    Node::spawn(program)
}

#[test]
fn the_runbook_replaces_a_lost_node() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    until_listed(&nodes);
    nodes.pop();
    let peers = free_address();
    let data = dir.path().join("new");
    let replaced = [
        ("/var/lib/raft-namesrv", data.to_str().unwrap()),
        ("a.example:9876", &nodes[0].at()),
        ("a.example:9976", &nodes[0].peers()),
        ("b.example:9976", &nodes[1].peers()),
        ("d.example:9976", &peers),
    ];
    let [serve, replace, check] = commands_of("replace-a-node.md", &replaced);
    nodes.push(serve_with(&serve, &peers));
    let waits = until_prints(5, &format!("status --http {}", nodes[2].http()), "members promote 4");
    assert!(!waits.contains("members remove"), "{waits}");
    until_exits(0, &replace);
    until_prints(0, &check, "the failure of one voter is tolerated");
    until_listed(&nodes);
}

#[test]
fn moved_node_is_found_by_peers_operators_and_clients() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    until_listed(&nodes);
    let stopped = nodes.remove(0).kill();
    let peers = free_address();
    let replaced = [
        ("/var/lib/raft-namesrv", stopped.data().to_str().unwrap()),
        ("a.example:9876", &nodes[0].at()),
        ("d.example:9976", &peers),
        ("HOST:PEERPORT", &peers),
        ("e.example:9976", &nodes[0].peers()),
        ("f.example:9976", &nodes[1].peers()),
    ];
    let [serve, update, update_here] = commands_of("move-nodes.md", &replaced);
    nodes.insert(0, serve_with(&serve, &peers));
    until_listed(&nodes);
    until("the new address is recorded", || healthy(&nodes[1])["nodes"][0]["peerAddress"] == peers);
    until_exits(0, &update);
    until_exits(0, &format!("{update_here} -n {}", nodes[0].at()));
}

#[test]
fn node_restarted_alone_reports_the_missing_voters() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster(dir.path());
    let missing = format!("3={}", nodes[2].peers());
    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let node = stopped[0].start_unready();
    until("the status names the missing voters", || {
        status(&node)["notReadyBecause"].to_string().contains(&missing)
    });
    until_prints(5, &format!("status --http {}", node.http()), "no: no-leader\n");
}
