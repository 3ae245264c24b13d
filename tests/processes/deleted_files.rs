//! Files that are deleted under running nodes, following `docs/runbooks/data-directory.md`.

use crate::operator::{healthy, until_exits, until_prints};
use crate::process::{Node, failure_of, leader, stable_cluster, status, stdout_of, until};
use std::fs;
use std::path::Path;

fn until_noticed(node: &Node) {
    until("the node raises the alert", || status(node).to_string().contains("was deleted"));
}

fn assert_backup_restores(node: &Node, dir: &Path) {
    let [file, data] = ["backup", "restored"].map(|name| dir.join(name).display().to_string());
    until_exits(0, &format!("backup {file} --http {}", node.http()));
    stdout_of(&["restore", &file, "--data", &data]);
    let restored = Node::start(data.as_ref(), &[]);
    until_prints(0, &format!("kv get n k -n {}", restored.at()), "kept");
}

#[test]
fn node_refuses_writes_and_keeps_serving_whichever_files_it_loses() {
    for deleted in ["log/00000000000000000001.log", "marker", "snapshots"] {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let node = Node::start(&data, &["-DsnapshotEntries=1"]);
        until_exits(0, &format!("kv put n k kept -n {}", node.at()));
        until("the last entry is in a snapshot", || {
            let status = status(&node);
            status["snapshotIndex"] == status["revision"]
        });
        // Without further snapshots, which would write the files anew.
        node.stop();
        let node = Node::start(&data, &[]);
        let path = data.join(deleted);
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).unwrap();
        until_noticed(&node);
        let (_, refusal) = failure_of(&["kv", "put", "n", "k", "lost", "-n", &node.at()]);
        assert!(refusal.contains("files were deleted"), "{deleted}: {refusal}");
        until_prints(0, &format!("kv get n k -n {}", node.at()), "kept");
    }
}

#[test]
fn leader_without_its_directory_hands_over_only_to_an_intact_majority() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    healthy(&nodes[0]);
    let lose_directory = |at: usize| {
        fs::remove_dir_all(nodes[at].data()).unwrap();
        until_noticed(&nodes[at]);
    };
    let first = leader(&nodes);
    lose_directory(first);
    until_exits(0, &format!("kv put n k kept -n {}", nodes[(first + 1) % 3].at()));
    let second = leader(&nodes);
    assert_ne!(first, second);
    assert!(status(&nodes[first])["revision"].as_u64() < status(&nodes[second])["revision"].as_u64());

    lose_directory(second);
    nodes[second].logged_until("stays the leader");
    assert_eq!(leader(&nodes), second);
    assert_backup_restores(&nodes[second], dir.path());
}
