//! Files that are deleted or changed under running nodes, following `docs/runbooks/data-directory.md`.

use crate::operator::{healthy, until_exits, until_prints};
use crate::process::{Node, failure_of, leader, run, stable_cluster, status, stdout_of, until};
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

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

/// A name, and what happens to the data directory.
type Loss = (&'static str, fn(&Path));

const LOG: &str = "log/00000000000000000001.log";

/// Starts a node that has one key and two snapshots, and takes no more snapshots, which would write the files anew.
fn node_with_snapshots(data: &Path) -> Node {
    let node = Node::start(data, &["-DsnapshotEntries=1"]);
    for value in ["first", "kept"] {
        until_exits(0, &format!("kv put n k {value} -n {}", node.at()));
        until("the last entry is in a snapshot", || {
            let status = status(&node);
            status["snapshotIndex"] == status["revision"]
        });
    }
    node.stop();
    Node::start(data, &[])
}

/// Oldest first.
fn snapshots(data: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(data.join("snapshots")).unwrap().map(|entry| entry.unwrap().path());
    let mut found: Vec<_> = entries.filter(|path| path.is_dir()).collect();
    found.sort();
    found
}

fn truncate(path: &Path, length: u64) {
    fs::File::options().write(true).open(path).unwrap().set_len(length).unwrap();
}

fn replace_with_copy(path: &Path) {
    fs::copy(path, path.with_extension("copy")).unwrap();
    fs::rename(path.with_extension("copy"), path).unwrap();
}

#[test]
fn node_refuses_writes_and_keeps_serving_whichever_files_it_loses() {
    let losses: [Loss; 10] = [
        ("deleted log", |data| fs::remove_file(data.join(LOG)).unwrap()),
        ("deleted marker", |data| fs::remove_file(data.join("marker")).unwrap()),
        ("deleted snapshots", |data| fs::remove_dir_all(data.join("snapshots")).unwrap()),
        ("emptied log", |data| truncate(&data.join(LOG), 0)),
        ("shortened log", |data| truncate(&data.join(LOG), 500_000)),
        ("zeroed log", |data| fs::write(data.join(LOG), vec![0; 1 << 20]).unwrap()),
        ("log replaced with a copy", |data| replace_with_copy(&data.join(LOG))),
        ("emptied marker", |data| truncate(&data.join("marker"), 0)),
        ("emptied snapshot", |data| truncate(&snapshots(data)[1].join("db"), 0)),
        ("overwritten snapshot", |data| {
            let file = fs::File::options().write(true).open(snapshots(data)[1].join("db")).unwrap();
            file.write_all_at(b"other bytes", 100).unwrap();
        }),
    ];
    let check = |(name, lose): Loss| {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let node = node_with_snapshots(&data);
        lose(&data);
        // A copy lacks nothing until the node writes to the original.
        run(&["kv", "put", "n", "other", "value", "-n", &node.at()]);
        until(&format!("the node notices the {name}"), || status(&node).to_string().contains("was deleted"));
        let (_, refusal) = failure_of(&["kv", "put", "n", "k", "lost", "-n", &node.at()]);
        assert!(refusal.contains("files were deleted"), "{name}: {refusal}");
        until_prints(0, &format!("kv get n k -n {}", node.at()), "kept");
    };
    std::thread::scope(|scope| losses.into_iter().for_each(|loss| drop(scope.spawn(move || check(loss)))));
}

#[test]
fn harmless_changes_stop_neither_writes_nor_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_snapshots(dir.path());
    let [older, newest] = snapshots(dir.path()).try_into().unwrap();
    replace_with_copy(&dir.path().join("marker"));
    fs::File::open(newest.join("db")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    truncate(&older.join("db"), 0);
    until("the damaged older snapshot is gone", || !older.exists());
    until_exits(0, &format!("kv put n k later -n {}", node.at()));
    assert_eq!(status(&node)["alert"], "");
    let node = node.kill().start();
    until_prints(0, &format!("kv get n k -n {}", node.at()), "later");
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
