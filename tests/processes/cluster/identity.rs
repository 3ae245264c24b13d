//! Fencing: a copied or rolled-back data directory must never act as the member.

use crate::process::{Node, StoppedNode, all_ready, cluster, free_address, get, leader, run, until};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Returns a node's alert. Uses HTTP, because a fenced node keeps its RocketMQ port closed.
fn alert(node: &Node) -> String {
    let status = get(&node.http(), "/api/v1/status");
    let (Some(begin), Some(end)) = (status.find('{'), status.rfind('}')) else { return status };
    let body = &status[begin..=end];
    let status: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
    status["alert"].as_str().unwrap_or_default().to_owned()
}

/// Waits until each node's alert contains all of `parts`.
fn until_alerted<'a>(nodes: impl IntoIterator<Item = &'a Node>, parts: &[&str]) {
    for node in nodes {
        let mut last = String::new();
        until(&format!("node at {} alerts {parts:?}", node.at()), || {
            last = alert(node);
            parts.iter().all(|part| last.contains(part))
        });
    }
}

/// Writes a key and waits until all `nodes` have it.
fn put(nodes: &[&Node], key: &str) {
    until("the write succeeds", || {
        run(&["kv", "put", "NS", key, "v", "-n", &nodes[0].at()]).status.success()
    });
    for node in nodes {
        let get = ["kv", "get", "NS", key, "-n", &node.at()];
        until("the key is replicated", || run(&get).status.success());
    }
}

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status().unwrap();
    assert!(copied.success());
}

/// Replaces the data directory of a stopped node with a copy.
fn roll_back(source: &Path, stopped: &StoppedNode) {
    std::fs::remove_dir_all(stopped.data()).unwrap();
    copy(source, stopped.data());
}

/// Removes a follower from `nodes` and returns it with its id.
fn follower(nodes: &mut Vec<Node>) -> (String, Node) {
    let at = (leader(nodes) + 1) % 3;
    ((at + 1).to_string(), nodes.remove(at))
}

#[test]
fn rolled_back_follower_is_fenced_and_all_nodes_alert() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    put(&[&nodes[0], &nodes[1], &nodes[2]], "before");
    let (id, node) = follower(&mut nodes);
    let stopped = node.kill();
    let old = dir.path().join("old");
    copy(stopped.data(), &old);
    let node = stopped.start();
    for key in ["a", "b", "c"] {
        put(&[&nodes[0], &node], key);
    }
    let stopped = node.kill();
    roll_back(&old, &stopped);

    // Repeated restarts must not push the node's boot count past the one that the others have seen.
    for _ in 0..3 {
        let node = stopped.start_unready();
        until_alerted([&node], &["older copy", &format!("members replace {id}")]);
        node.kill();
    }
    let node = stopped.start_unready();
    let advice = format!("members replace {id}");
    until_alerted(nodes.iter().chain([&node]), &["older copy", &advice]);
    // Without the third node, writes stall and the leader explains why.
    let leading = leader(&nodes);
    let third = nodes.remove(1 - leading).kill();
    until_alerted(&nodes, &["older copy", &advice, "start the others first"]);
    assert!(!run(&["kv", "put", "NS", "d", "v", "-n", &nodes[0].at()]).status.success());
    // The third node returns, and the operator follows the alert's advice.
    nodes.push(third.start());
    all_ready(&nodes);
    node.kill();
    until("the member is removed", || {
        run(&["members", "remove", &id, "-n", &nodes[0].at()]).status.success()
    });
    put(&[&nodes[0], &nodes[1]], "e");
}

#[test]
fn rollback_while_the_cluster_is_down_is_fenced() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster(dir.path());
    put(&[&nodes[0], &nodes[1], &nodes[2]], "before");
    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let old = dir.path().join("old");
    copy(stopped[2].data(), &old);
    let nodes: Vec<_> = stopped.iter().map(StoppedNode::start_unready).collect();
    all_ready(&nodes);
    put(&[&nodes[0], &nodes[1], &nodes[2]], "after");
    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    roll_back(&old, &stopped[2]);
    let nodes: Vec<_> = stopped.iter().map(StoppedNode::start_unready).collect();
    until_alerted(&nodes, &["older copy", "members replace 3"]);
    put(&[&nodes[0], &nodes[1]], "later");
}

#[test]
fn follower_that_lost_synced_entries_is_fenced() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    let (id, node) = follower(&mut nodes);
    for number in 0..20 {
        put(&[&nodes[0], &node], &number.to_string());
    }
    let stopped = node.kill();
    zero_the_second_half(&stopped.data().join("log"));
    let node = stopped.start_unready();
    until_alerted(nodes.iter().chain([&node]), &["lost synced writes", &format!("members replace {id}")]);
    put(&[&nodes[0], &nodes[1]], "later");
}

/// Zeroes the second half of the used bytes in the active log segment.
fn zero_the_second_half(log: &Path) {
    let files = std::fs::read_dir(log).unwrap().map(|entry| entry.unwrap().path());
    let used = |bytes: &[u8]| bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
    let segments = files.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    let in_use = segments.filter(|path| used(&std::fs::read(path).unwrap()) > 64).max().unwrap();
    let mut bytes = std::fs::read(&in_use).unwrap();
    let end = used(&bytes);
    bytes[end / 2..].fill(0);
    std::fs::write(&in_use, bytes).unwrap();
}

#[test]
fn running_clone_is_fenced_and_the_original_continues() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    put(&[&nodes[0], &nodes[1], &nodes[2]], "before");
    let (id, node) = follower(&mut nodes);
    let stopped = node.kill();
    let copied = dir.path().join("copied");
    copy(stopped.data(), &copied);
    let node = stopped.start();
    put(&[&nodes[0], &node], "a");
    let clone = start_on_other_ports(&stopped, &copied);
    until_alerted([&clone], &[&format!("another process ran as node {id}"), "stop this process"]);
    until_alerted(&nodes, &[&format!("two processes claim to be node {id}"), "Stop the one"]);
    crate::operator::until_prints(
        5,
        &format!("alerts --http {}", nodes[0].http()),
        &format!("identity-{id}: "),
    );
    // The original still votes: it forms a majority with the leader.
    let leading = leader(&nodes);
    let _third = nodes.remove(1 - leading).kill();
    put(&[&nodes[0], &node], "b");
    clone.kill();
    assert!(!alert(&node).contains("another process"), "{}", alert(&node));
}

/// Starts a node with the same id and members, but with new ports and another data directory.
fn start_on_other_ports(stopped: &StoppedNode, data: &Path) -> Node {
    let mut arguments = stopped.arguments().to_vec();
    for option in ["--listen", "--peer-listen", "--http-listen"] {
        let at = arguments.iter().position(|argument| argument == option).unwrap();
        arguments[at + 1] = free_address();
    }
    let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
    Node::start_unready(data, &arguments)
}

#[test]
fn restarted_nodes_are_not_mistaken_for_copies() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    for round in 0..3 {
        let node = nodes.remove(0);
        let before = format!("{round} before");
        put(&[&nodes[0], &node], &before);
        nodes.push(node.kill().start());
        put(&[&nodes[0], &nodes[1], &nodes[2]], &round.to_string());
        for node in &nodes {
            let alert = alert(node);
            assert!(!alert.contains("copy"), "{alert}");
        }
    }
    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let nodes: Vec<_> = stopped.iter().map(StoppedNode::start_unready).collect();
    all_ready(&nodes);
    put(&[&nodes[0], &nodes[1], &nodes[2]], "all");
    assert!(nodes.iter().all(|node| !alert(node).contains("copy")));
}

#[test]
fn nodes_killed_during_startup_are_not_mistaken_for_copies() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    for round in 0..10 {
        let node = nodes.remove(0).kill().start_unready();
        // Vary the timing so that the kill lands before, while or after the others accept the node.
        std::thread::sleep(Duration::from_millis(round * round * 4));
        nodes.push(node);
        if round % 5 == 4 {
            let stopped: Vec<_> = nodes.drain(..).map(Node::kill).collect();
            nodes.extend(stopped.iter().map(StoppedNode::start_unready));
        }
    }
    all_ready(&nodes);
    put(&[&nodes[0], &nodes[1], &nodes[2]], "all");
    for node in &nodes {
        let alert = alert(node);
        assert!(!alert.contains("copy"), "{alert}");
    }
}

#[test]
fn fenced_node_rejoins_with_its_newest_directory() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    put(&[&nodes[0], &nodes[1], &nodes[2]], "before");
    let (_, node) = follower(&mut nodes);
    let stopped = node.kill();
    let old = dir.path().join("old");
    let newest = dir.path().join("newest");
    copy(stopped.data(), &old);
    let node = stopped.start();
    put(&[&nodes[0], &node], "a");
    let stopped = node.kill();
    copy(stopped.data(), &newest);
    roll_back(&old, &stopped);
    let node = stopped.start_unready();
    until_alerted(nodes.iter().chain([&node]), &["older copy"]);
    let stopped = node.kill();
    roll_back(&newest, &stopped);
    nodes.push(stopped.start());
    put(&[&nodes[0], &nodes[1], &nodes[2]], "b");
    // This takes ten seconds. All fencing alerts clear by the same rule, so only this test waits for it.
    until("the alerts clear", || nodes.iter().all(|node| !alert(node).contains("older copy")));
}
