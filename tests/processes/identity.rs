//! One process per identity, and no way back in time: data directories that are put back or copied.

use crate::process::{Ended, Node, all_ready, cluster, free_address, get, leader, run, until};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// What a node warns of. Asked over HTTP: the RocketMQ port of a node that is refused stays closed.
fn alert(node: &Node) -> String {
    let status = get(&node.http(), "/api/v1/status");
    let (Some(begin), Some(end)) = (status.find('{'), status.rfind('}')) else { return status };
    let body = &status[begin..=end];
    let status: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
    status["alert"].as_str().unwrap_or_default().to_owned()
}

/// Waits until the alert of each node has all these parts.
fn until_alerted<'a>(nodes: impl IntoIterator<Item = &'a Node>, parts: &[&str]) {
    for node in nodes {
        let mut last = String::new();
        until(&format!("node at {} says {parts:?}", node.at()), || {
            last = alert(node);
            parts.iter().all(|part| last.contains(part))
        });
    }
}

/// Puts a value, and waits until these nodes have it.
fn put(nodes: &[&Node], key: &str) {
    until("it is put", || run(&["kv", "put", "NS", key, "v", "-n", &nodes[0].at()]).status.success());
    for node in nodes {
        let get = ["kv", "get", "NS", key, "-n", &node.at()];
        until("it is there", || run(&get).status.success());
    }
}

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status().unwrap();
    assert!(copied.success());
}

/// Replaces the directory of a node that was ended by a copy.
fn put_back(copy_of: &Path, ended: &Ended) {
    std::fs::remove_dir_all(ended.data()).unwrap();
    copy(copy_of, ended.data());
}

/// Takes a follower out. Gives its id too.
fn follower(nodes: &mut Vec<Node>) -> (String, Node) {
    let at = (leader(nodes) + 1) % 3;
    ((at + 1).to_string(), nodes.remove(at))
}

#[test]
fn a_follower_on_an_older_copy_of_its_directory_is_kept_out_and_all_nodes_say_what_to_do() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    put(&[&nodes[0], &nodes[1], &nodes[2]], "before");
    let (id, node) = follower(&mut nodes);
    let ended = node.kill();
    let old = dir.path().join("old");
    copy(ended.data(), &old);
    let node = ended.start();
    for key in ["a", "b", "c"] {
        put(&[&nodes[0], &node], key);
    }
    let ended = node.kill();
    put_back(&old, &ended);

    // Also when it is started again and again: its count of starts must not overtake what the others have seen.
    for _ in 0..3 {
        let node = ended.start_unready();
        until_alerted([&node], &["older copy", &format!("members replace {id}")]);
        node.kill();
    }
    let node = ended.start_unready();
    let advice = format!("members replace {id}");
    until_alerted(nodes.iter().chain([&node]), &["older copy", &advice]);
    // The third node is lost: writes wait, and the leader says why.
    let leading = leader(&nodes);
    let third = nodes.remove(1 - leading).kill();
    until_alerted(&nodes, &["older copy", &advice, "start the others first"]);
    assert!(!run(&["kv", "put", "NS", "d", "v", "-n", &nodes[0].at()]).status.success());
    // It is back, and the operator does as the alert says.
    nodes.push(third.start());
    all_ready(&nodes);
    node.kill();
    until("it is removed", || run(&["members", "remove", &id, "-n", &nodes[0].at()]).status.success());
    put(&[&nodes[0], &nodes[1]], "e");
}

#[test]
fn a_directory_that_was_put_back_while_all_nodes_were_stopped_is_kept_out() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster(dir.path());
    put(&[&nodes[0], &nodes[1], &nodes[2]], "before");
    let ended: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let old = dir.path().join("old");
    copy(ended[2].data(), &old);
    let nodes: Vec<_> = ended.iter().map(Ended::start_unready).collect();
    all_ready(&nodes);
    put(&[&nodes[0], &nodes[1], &nodes[2]], "after");
    let ended: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    put_back(&old, &ended[2]);
    let nodes: Vec<_> = ended.iter().map(Ended::start_unready).collect();
    until_alerted(&nodes, &["older copy", "members replace 3"]);
    put(&[&nodes[0], &nodes[1]], "later");
}

#[test]
fn a_follower_whose_synced_log_was_lost_is_kept_out() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    let (id, node) = follower(&mut nodes);
    for number in 0..20 {
        put(&[&nodes[0], &node], &number.to_string());
    }
    let ended = node.kill();
    zero_the_second_half(&ended.data().join("log"));
    let node = ended.start_unready();
    until_alerted(nodes.iter().chain([&node]), &["lost synced writes", &format!("members replace {id}")]);
    put(&[&nodes[0], &nodes[1]], "later");
}

/// Of the bytes in use of the segment that the log goes on in.
fn zero_the_second_half(log: &Path) {
    let files = std::fs::read_dir(log).unwrap().map(|entry| entry.unwrap().path());
    let used = |bytes: &[u8]| bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
    let segments = files.filter(|path| path.extension().is_some_and(|ending| ending == "log"));
    let in_use = segments.filter(|path| used(&std::fs::read(path).unwrap()) > 64).max().unwrap();
    let mut bytes = std::fs::read(&in_use).unwrap();
    let end = used(&bytes);
    bytes[end / 2..].fill(0);
    std::fs::write(&in_use, bytes).unwrap();
}

#[test]
fn a_copy_that_runs_beside_its_node_is_kept_out_and_the_node_goes_on() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    put(&[&nodes[0], &nodes[1], &nodes[2]], "before");
    let (id, node) = follower(&mut nodes);
    let ended = node.kill();
    let copied = dir.path().join("copied");
    copy(ended.data(), &copied);
    let node = ended.start();
    put(&[&nodes[0], &node], "a");
    let clone = start_on_other_ports(&ended, &copied);
    until_alerted([&clone], &[&format!("another process ran as node {id}"), "stop this process"]);
    until_alerted(&nodes, &[&format!("two processes call themselves node {id}"), "Stop the one"]);
    crate::operator::until_prints(
        5,
        &format!("alerts --http {}", nodes[0].http()),
        &format!("identity-{id}: "),
    );
    // The node itself is a voter as before: writes go on with it alone beside the leader.
    let leading = leader(&nodes);
    let _third = nodes.remove(1 - leading).kill();
    put(&[&nodes[0], &node], "b");
    clone.kill();
    assert!(!alert(&node).contains("another process"), "{}", alert(&node));
}

/// On other ports and another directory, with the same id and members.
fn start_on_other_ports(ended: &Ended, data: &Path) -> Node {
    let mut arguments = ended.arguments().to_vec();
    for option in ["--listen", "--peer-listen", "--http-listen"] {
        let at = arguments.iter().position(|argument| argument == option).unwrap();
        arguments[at + 1] = free_address();
    }
    let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
    Node::start_unready(data, &arguments)
}

#[test]
fn nodes_that_are_killed_and_started_again_are_never_taken_for_copies() {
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
    let ended: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let nodes: Vec<_> = ended.iter().map(Ended::start_unready).collect();
    all_ready(&nodes);
    put(&[&nodes[0], &nodes[1], &nodes[2]], "all");
    assert!(nodes.iter().all(|node| !alert(node).contains("copy")));
}

#[test]
fn nodes_that_are_killed_at_any_moment_of_their_start_are_never_taken_for_copies() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    for round in 0..10 {
        let node = nodes.remove(0).kill().start_unready();
        // Until before, while or after the others accept it.
        std::thread::sleep(Duration::from_millis(round * round * 4));
        nodes.push(node);
        if round % 5 == 4 {
            let ended: Vec<_> = nodes.drain(..).map(Node::kill).collect();
            nodes.extend(ended.iter().map(Ended::start_unready));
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
fn a_node_is_a_member_again_with_its_newest_directory_after_it_ran_on_an_older_copy() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    put(&[&nodes[0], &nodes[1], &nodes[2]], "before");
    let (_, node) = follower(&mut nodes);
    let ended = node.kill();
    let (old, newest) = (dir.path().join("old"), dir.path().join("newest"));
    copy(ended.data(), &old);
    let node = ended.start();
    put(&[&nodes[0], &node], "a");
    let ended = node.kill();
    copy(ended.data(), &newest);
    put_back(&old, &ended);
    let node = ended.start_unready();
    until_alerted(nodes.iter().chain([&node]), &["older copy"]);
    let ended = node.kill();
    put_back(&newest, &ended);
    nodes.push(ended.start());
    put(&[&nodes[0], &nodes[1], &nodes[2]], "b");
    // Takes ten seconds. All alerts about refused processes end by the same rule, so only this test waits for it.
    until("the alerts end", || nodes.iter().all(|node| !alert(node).contains("older copy")));
}
