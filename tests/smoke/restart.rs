//! A node is killed and starts again.

use crate::process::{Node, json_of, stdout_of};
use crate::sample_data::write;

#[test]
fn acknowledged_write_survives_sigkill() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    write(&node, &["kv", "put", "NS", "key", "välue with spaces"]);
    let before = json_of(&["status", "--wait", "60s", "--json", "--hash", "-n", &node.at()]);
    node.kill();
    let node = Node::start(dir.path(), &[]);
    assert_eq!(
        stdout_of(&["kv", "get", "--timeout-ms", "20000", "-n", &node.at(), "NS", "key"]),
        "välue with spaces\n"
    );
    let after = json_of(&["status", "--wait", "60s", "--json", "--hash", "-n", &node.at()]);
    assert_eq!(before["nodes"][0]["status"]["clusterId"], after["nodes"][0]["status"]["clusterId"]);
    assert!(after["nodes"][0]["status"]["term"].as_u64() > before["nodes"][0]["status"]["term"].as_u64());
}
