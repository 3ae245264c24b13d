//! What ordinary hosts do to a node: hidden files, names that do not resolve, and clients of other protocols.

use crate::operator::{until_exits, until_prints};
use crate::process::{Node, failure_of, status, stdout_of, until};
use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Adds a hidden file and a hidden directory to `directory` and all below it.
fn litter(directory: &Path) {
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        if entry.path().is_dir() && entry.file_name() != ".snapshot" {
            litter(&entry.path());
        }
    }
    fs::write(directory.join(".DS_Store"), "view settings").unwrap();
    fs::create_dir_all(directory.join(".snapshot")).unwrap();
    fs::set_permissions(directory.join(".snapshot"), fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn hidden_entries_are_ignored_in_the_whole_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let [data, restored, backup] = ["data", "restored", "backup"].map(|name| dir.path().join(name));
    for empty in [&data, &restored] {
        fs::create_dir(empty).unwrap();
        litter(empty);
    }
    let node = Node::start(&data, &["-DsnapshotEntries=1"]);
    until_exits(0, &format!("kv put n k kept -n {}", node.at()));
    until("the last entry is in a snapshot", || {
        let status = status(&node);
        status["snapshotIndex"] == status["revision"]
    });
    let stopped = node.stop();
    litter(&data);
    let node = stopped.start();
    until_prints(0, &format!("kv get n k -n {}", node.at()), "kept");
    assert_eq!(fs::metadata(data.join(".snapshot")).unwrap().permissions().mode() & 0o777, 0o755);

    until_exits(0, &format!("backup {} --http {}", backup.display(), node.http()));
    stdout_of(&["restore", backup.to_str().unwrap(), "--data", restored.to_str().unwrap()]);
}

/// Their defaults are below that of `serve` and `restore`.
#[test]
fn output_of_dev_chaos_and_the_cluster_script_does_not_stop_a_node() {
    let dir = tempfile::tempdir().unwrap();
    let [data, restored, backup] = ["data", "restored", "backup"].map(|name| dir.path().join(name));
    let others = ["dev/node-1/marker", "chaos/20270101T000000Z-1/history.jsonl", "cluster/1/marker"];
    for file in [&data, &restored].into_iter().flat_map(|parent| others.map(|file| parent.join(file))) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "theirs").unwrap();
    }
    let node = Node::start(&data, &[]);
    until_exits(0, &format!("backup {} --http {}", backup.display(), node.http()));
    stdout_of(&["restore", backup.to_str().unwrap(), "--data", restored.to_str().unwrap()]);
    node.stop();
    for file in [&data, &restored].into_iter().flat_map(|parent| others.map(|file| parent.join(file))) {
        assert_eq!(fs::read_to_string(file).unwrap(), "theirs");
    }

    fs::remove_file(data.join("marker")).unwrap();
    let (_, stderr) = failure_of(&["serve", "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()]);
    assert!(stderr.contains("has log but no marker file") && stderr.contains("members replace"), "{stderr}");
}

/// Starting there would leave the node's real data unused.
#[test]
fn parent_of_a_data_directory_is_refused_whatever_its_name() {
    for name in ["cluster", "dev", "node-1"] {
        let dir = tempfile::tempdir().unwrap();
        Node::start(&dir.path().join(name), &[]).stop();
        for _with_and_without_marker in 0..2 {
            let parent = dir.path().to_str().unwrap();
            let (_, stderr) = failure_of(&["serve", "--listen", "127.0.0.1:0", "--data", parent]);
            assert!(stderr.contains(&format!("has {name} but no marker file")), "{stderr}");
            assert!(stderr.contains("check `--data`"), "{stderr}");
            let _ = fs::remove_file(dir.path().join(name).join("marker"));
        }
    }
}

#[test]
fn listen_name_that_does_not_resolve_is_no_usage_error() {
    // The resolver rejects an empty label by itself, so the test needs no DNS server.
    for flag in ["--listen", "--peer-listen", "--http-listen"] {
        let (code, text) = failure_of(&["serve", "-p", flag, "no..where:9876"]);
        assert!(code == 1 && text.contains("cannot be resolved"), "{code}: {text}");
        assert_eq!(failure_of(&["serve", "-p", flag, "no-port"]).0, 2);
    }
}

#[test]
fn other_protocols_at_the_rocketmq_port_are_named_in_the_log() {
    for (sent, named) in
        [("GET /readyz HTTP/1.1\r\n\r\n", "speaks HTTP"), ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "speaks gRPC")]
    {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::start(dir.path(), &[]);
        let mut stream = TcpStream::connect(node.address).unwrap();
        stream.write_all(sent.as_bytes()).unwrap();
        let line = node.logged_until("connection closed").pop().unwrap();
        assert!(line.contains(named), "{line}");
    }
}
