//! No node serves data that its cluster has left behind, and no node stops serving without proof of that.

use crate::operator::{healthy, until_exits, until_prints};
use crate::process::{
    Node, StoppedNode, all_ready, cluster, exit_status, get, leader, program, status, stdout_of, until,
};
use crate::sample_data::write;
use std::io::Read;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn recover(node: &StoppedNode) {
    stdout_of(&["recover", "--yes", "--data", text(node.data())]);
}

/// Returns the log of a node that must exit without serving.
fn refused_start(node: &StoppedNode) -> String {
    let mut serve = program();
    serve.args(["serve", "--data", text(node.data())]).args(node.arguments());
    let mut child = serve.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = String::new();
    let _ = child.stdout.take().unwrap().take(1).read_to_string(&mut log);
    if !log.is_empty() {
        child.kill().unwrap();
    }
    assert_eq!(exit_status(&mut child).code(), Some(1), "the node has served");
    child.stderr.take().unwrap().read_to_string(&mut log).unwrap();
    log
}

fn until_closed(node: &Node, why: &str) {
    until(why, || {
        let status = status(node);
        status["notReadyCode"] == "left-behind" && status["notReadyBecause"].to_string().contains(why)
    });
    until("the RocketMQ port is closed", || TcpStream::connect(node.address).is_err());
    assert!(get(&node.http(), "/readyz").starts_with("HTTP/1.1 503"));
}

#[test]
fn restored_or_recovered_node_never_starts_beside_a_majority() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = crate::process::stable_cluster(dir.path());
    let backup = dir.path().join("backup");
    until_exits(0, &format!("backup {} -n {}", text(&backup), nodes[0].at()));
    let at = (leader(&nodes) + 1) % 3;
    let member = format!("{}={}", at + 1, nodes[at].peers());
    let lost = nodes.remove(at).kill();

    recover(&lost);
    assert!(refused_start(&lost).contains("this node would be a second cluster"));
    let lost = lost.wiped();
    stdout_of(&["restore", text(&backup), "--data", text(lost.data()), "--member", &member]);
    let log = refused_start(&lost);
    assert!(log.contains(&format!("`raft-namesrv members replace {} NEW_ID=", at + 1)), "{log}");
    write(&nodes[0], &["kv", "put", "n", "k", "v"]);

    drop(nodes);
    assert!(refused_start(&lost).contains("`restore` or `recover` again"), "a restart must not end it");
    recover(&lost);
    write(&lost.start(), &["kv", "put", "n", "k", "v"]);
}

#[test]
fn leader_without_a_majority_does_not_stop_a_recovery_and_closes_its_port() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    healthy(&nodes[0]);
    let old = nodes.remove(leader(&nodes));
    let survivor = nodes.into_iter().map(Node::kill).collect::<Vec<_>>().remove(0);
    until("the leader has lost its majority", || status(&old)["leader"].is_null());
    recover(&survivor);
    let new = survivor.start();
    until_closed(&old, "superseded");
    until_prints(5, &format!("alerts --http {}", old.http()), "Only that one has a majority");
    until_prints(5, &format!("alerts --http {}", new.http()), "Only this one has a majority");

    let old = old.kill().start_unready();
    until_closed(&old, "superseded");
    until_exits(0, &format!("backup {} --stale --http {}", text(&dir.path().join("old")), old.http()));
    drop(new);
    all_ready(&[old]);
}

#[test]
fn old_majority_that_returns_later_serves_and_an_unrelated_cluster_closes_no_port() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster(dir.path());
    healthy(&nodes[0]);
    let alone = format!("1={}", nodes[0].peers());
    let mut stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let first = stopped.remove(0).with("--members", &alone);
    recover(&first);
    let new = first.start();
    let old: Vec<_> = stopped.iter().map(StoppedNode::start_unready).collect();
    all_ready(&old);
    write(&old[0], &["kv", "put", "n", "k", "v"]);
    // It has served, so it may have the newer data.
    let new = new.kill().start();
    until_prints(5, &format!("alerts --http {}", new.http()), "Both have a majority");

    let first = new.kill().wiped();
    let unrelated = crate::sample_data::FORMAT_1;
    stdout_of(&["restore", unrelated, "--data", text(first.data()), "--member", &alone]);
    let _unrelated = first.start();
    let last = old.into_iter().map(Node::kill).collect::<Vec<_>>().remove(0).start_unready();
    let mut log = String::new();
    until("it has seen the other cluster, and has no majority", || {
        log.extend(last.logged());
        log.contains("belongs to another cluster") && log.contains("majority lost")
    });
    all_ready(std::slice::from_ref(&last));
    assert!(get(&last.http(), "/readyz").starts_with("HTTP/1.1 200"));
}

#[test]
fn fenced_node_closes_its_port_but_can_be_backed_up_and_recovered() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    healthy(&nodes[0]);
    let (stopped, copy) = (nodes.remove(2).kill(), dir.path().join("copy"));
    assert!(Command::new("cp").arg("-a").args([stopped.data(), &copy]).status().unwrap().success());
    let node = stopped.start();
    write(&node, &["kv", "put", "n", "k", "v"]);
    healthy(&node);
    let stopped = node.kill().wiped();
    std::fs::rename(&copy, stopped.data()).unwrap();
    let fenced = stopped.start_unready();
    until_closed(&fenced, "fenced");

    drop(nodes);
    let fenced = fenced.stop().start_unready();
    until_closed(&fenced, "fenced");
    until_exits(0, &format!("backup {} --stale --http {}", text(&dir.path().join("backup")), fenced.http()));
    let stopped = fenced.stop();
    recover(&stopped);
    write(&stopped.start(), &["kv", "put", "n", "k", "v"]);
}
