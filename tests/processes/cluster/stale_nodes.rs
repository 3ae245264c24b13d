//! Isolated or lagging nodes: what they serve, and how commands treat them.

use crate::client::{Client, request};
use crate::process::{Node, StoppedNode, cluster, failure_of, get, run, stdout_of, until};
use crate::sample_data::write;
use raft_namesrv::test_kit::wire::codes::request as code;
use std::fs;

fn value_at(node: &Node) -> Option<String> {
    let read = request(code::GET_KV_CONFIG, &[("namespace", "n"), ("key", "k")]);
    Some(Client::connect(node.address).ok()?.call(&read).ok()?.field("value")?.to_owned())
}

/// Kills a three-node cluster once all nodes serve its last write.
fn write_and_kill(nodes: Vec<Node>) -> Vec<StoppedNode> {
    write(&nodes[0], &["kv", "put", "n", "k", "last"]);
    until("all nodes serve the write", || nodes.iter().all(|node| value_at(node).is_some()));
    until("the cluster is healthy", || run(&["status", "--hash", "-n", &nodes[0].at()]).status.success());
    for node in nodes.iter() {
        node.pause(true);
    }
    nodes.into_iter().map(Node::kill).collect()
}

#[test]
fn lone_survivor_serves_its_last_write_and_export_needs_stale() {
    let dir = tempfile::tempdir().unwrap();
    let node = write_and_kill(cluster(dir.path())).remove(0).start_unready();
    node.boot_line();
    assert_eq!(value_at(&node).as_deref(), Some("last"));

    let listed = run(&["kv", "list", "-n", &node.at()]);
    assert!(String::from_utf8_lossy(&listed.stdout).contains("last"), "{listed:?}");
    assert!(String::from_utf8_lossy(&listed.stderr).contains("may be out of date"), "{listed:?}");
    assert!(get(&node.http(), "/api/v1/kv").contains("x-stale: true"));

    let file = dir.path().join("export");
    for (what, exported) in [("kv", "last"), ("settings", "orderMessageEnable")] {
        fs::write(&file, "an earlier export").unwrap();
        let export = [what, "export", file.to_str().unwrap(), "-n", &node.at()];
        failure_of(&export);
        assert_eq!(fs::read_to_string(&file).unwrap(), "an earlier export");
        stdout_of(&[&export[..], &["--stale"]].concat());
        assert!(fs::read_to_string(&file).unwrap().contains(exported), "{what}");
    }
}

#[test]
fn commands_skip_a_node_that_is_not_ready() {
    let dir = tempfile::tempdir().unwrap();
    let serving = Node::start(&dir.path().join("serving"), &[]);
    write(&serving, &["kv", "put", "n", "k", "kept"]);
    let members = format!("1={}", serving.peers());
    let waiting =
        Node::start_unready(&dir.path().join("waiting"), &["--node-id", "2", "--members", &members]);

    for path in ["/api/v1/kv", "/api/v1/brokers"] {
        assert!(get(&waiting.http(), path).contains(" 503 "), "{path}");
        assert!(get(&waiting.http(), &format!("{path}?stale=true")).contains(" 200 "), "{path}");
    }
    for command in [&["kv", "list"][..], &["kv", "export", "-"], &["brokers"]] {
        let (_, error) = failure_of(&[command, &["--http", &waiting.http()]].concat());
        assert!(error.contains("not ready"), "{command:?}: {error}");
    }
    let both = format!("{},{}", waiting.http(), serving.http());
    assert!(stdout_of(&["kv", "export", "-", "--http", &both]).contains("kept"));
}
