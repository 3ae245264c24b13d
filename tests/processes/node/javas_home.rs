//! What a node keeps and finds in the home directory: its data, and Java's KV file.

use super::drop_in::mqnamesrv;
use crate::client::{Client, request};
use crate::process::{Node, free_address, program, status, stdout_of, until};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Starts in a new working directory with an unrelated `data`, as after the installation of another tarball.
fn in_home(home: &Path, entries: Option<&Value>) -> Command {
    fs::create_dir_all(home.join("namesrv")).unwrap();
    if let Some(entries) = entries {
        fs::write(home.join("namesrv/kvConfig.json"), json!({"configTable": entries}).to_string()).unwrap();
    }
    let mut command = mqnamesrv(home);
    let working = tempfile::tempdir_in(home).unwrap().keep();
    fs::create_dir(working.join("data")).unwrap();
    command.current_dir(working).env_remove("RAFT_NAMESRV_DATA");
    command
        .env("JAVA_OPT", format!("-Duser.home={}", home.display()))
        .env("RAFT_NAMESRV_LISTEN", "127.0.0.1:0");
    command
}

fn start(command: Command) -> Node {
    let node = Node::spawn(command);
    node.boot_line();
    node
}

fn value(node: &Node, namespace: &str, key: &str) -> Option<String> {
    let read = request(101, &[("namespace", namespace), ("key", key)]);
    Client::connect(node.address).unwrap().call(&read).unwrap().field("value").map(str::to_owned)
}

fn until_alerted(node: &Node, text: &str) {
    until(text, || status(node)["alert"].to_string().contains(text));
}

/// Waits until the node has found that its file agrees with the tables, or is no newer than they are.
fn until_settled(node: &Node, record: &Path) {
    until("the file is settled", || fs::read_to_string(record).is_ok_and(|digest| digest.len() == 64));
    assert!(!status(node)["alert"].to_string().contains("KV file"));
}

#[test]
fn new_cluster_takes_javas_entries_once_and_keeps_its_data_in_any_working_directory() {
    let home = tempfile::tempdir().unwrap();
    let many: serde_json::Map<_, _> = (0..2_000).map(|n| (format!("t{n}"), json!("a:8"))).collect();
    let entries = json!({"n": {"changed": "java", "deleted": "java"}, "orders": many});
    let node = start(in_home(home.path(), Some(&entries)));
    assert_eq!(value(&node, "orders", "t999").as_deref(), Some("a:8"), "it served before the import");
    stdout_of(&["kv", "put", "n", "changed", "new", "-n", &node.at()]);
    stdout_of(&["kv", "delete", "n", "deleted", "-n", &node.at()]);
    assert_eq!(node.terminate(), 0);

    let assert_unchanged = |node: &Node| {
        assert_eq!(
            [value(node, "n", "changed").as_deref(), value(node, "n", "deleted").as_deref()],
            [Some("new"), None]
        );
    };
    let later = json!({"n": entries["n"], "later": {"k": "java"}});
    let node = start(in_home(home.path(), Some(&later)));
    assert_unchanged(&node);
    assert_eq!(value(&node, "later", "k"), None);
    assert!(!node.startup_log.concat().contains("kv import"), "that would undo the changes");
    assert_eq!(node.terminate(), 0);

    // The node was killed before it had imported the second namespace.
    let data = home.path().join("namesrv/raft-0");
    fs::rename(data.join("java-kv-imported"), data.join("java-kv-pending")).unwrap();
    let node = start(in_home(home.path(), None));
    assert_unchanged(&node);
    assert_eq!(value(&node, "later", "k").as_deref(), Some("java"));
}

#[test]
fn each_founder_adds_its_entries_and_a_node_that_joins_or_has_data_adds_none() {
    let homes = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let peers = [(); 3].map(|()| free_address());
    let member = |at: usize, entries: Value| {
        let mut command = in_home(homes[at].path(), Some(&entries));
        command.args(["--node-id", &(at + 1).to_string(), "--peer-listen", &peers[at]]);
        command.args(["--members", &format!("1={},2={}", peers[0], peers[1])]);
        Node::spawn(command)
    };
    let founders = [member(0, json!({"n": {"a": "1"}})), member(1, json!({"n": {"b": "2"}}))];
    founders.iter().for_each(|node| drop(node.boot_line()));
    until("both have both", || {
        founders.iter().all(|node| value(node, "n", "a").and(value(node, "n", "b")).is_some())
    });

    // Each file lacks the other's entry, which its Java nameserver may have deleted.
    until_alerted(&founders[0], "The entries: n/b");
    until_alerted(&founders[1], "The entries: n/a");

    let joiner = member(2, json!({"n": {"c": "3"}}));
    crate::operator::until_exits(0, &format!("members add 3={} --http {}", peers[2], founders[0].http()));
    joiner.boot_line();
    assert_eq!(value(&joiner, "n", "c"), None);
    assert_eq!(joiner.terminate(), 0);
    let restarted = member(2, json!({"n": {"c": "3"}}));
    restarted.boot_line();
    let log = [restarted.startup_log.clone(), restarted.logged_until("The entries: n/c")].concat().concat();
    assert!(!log.contains("kv import") && value(&restarted, "n", "c").is_none(), "{log}");
}

#[test]
fn damaged_kv_file_stops_a_new_node_and_an_empty_one_does_not() {
    let home = tempfile::tempdir().unwrap();
    let (mut command, file) = (in_home(home.path(), None), home.path().join("namesrv/kvConfig.json"));
    fs::write(&file, r#"{"configTable":{"n":"#).unwrap();
    let refused = command.output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("repair the file"), "{refused:?}");
    assert!(!home.path().join("namesrv/raft-0").exists());
    fs::write(&file, "").unwrap();
    start(command);
}

#[test]
fn options_expand_the_home_directory_unless_the_path_exists_as_written() {
    let (home, working) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let run = |arguments: &[&str]| {
        program().current_dir(&working).env("HOME", home.path()).args(arguments).output().unwrap()
    };
    fs::write(home.path().join("conf"), "dataDirectory=${user.home}/store").unwrap();
    let shown = String::from_utf8(run(&["serve", "-p", "--config=~/conf"]).stdout).unwrap();
    assert!(shown.contains(&format!("dataDirectory={}/store\n", home.path().display())), "{shown}");
    assert!(run(&["token", "ops", "--add-to=~/tokens"]).status.success());
    assert!(home.path().join("tokens").exists());
    assert_eq!(run(&["verify", "$STORE/data"]).status.code(), Some(2));

    fs::create_dir_all(working.path().join("~/old")).unwrap();
    let kept = run(&["serve", "-p", "--data=~/old"]);
    assert!(String::from_utf8_lossy(&kept.stdout).contains("dataDirectory=~/old\n"), "{kept:?}");
    assert_eq!(String::from_utf8_lossy(&kept.stderr).matches("not expanded").count(), 1, "{kept:?}");
}

#[test]
fn another_port_gets_no_empty_directory_beside_a_stopped_node() {
    let home = tempfile::tempdir().unwrap();
    let on_port = |address: &str| {
        let mut command = in_home(home.path(), None);
        command.args(["--listen", address, "--peer-listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0"]);
        command
    };
    let directory = |address: &str| home.path().join(address.replace("127.0.0.1:", "namesrv/raft-"));
    let [trial, beside, later] = [(); 3].map(|()| free_address());
    let node = start(on_port(&trial));
    stdout_of(&["kv", "put", "n", "k", "v", "-n", &node.at()]);
    let _beside_a_running_node = start(on_port(&beside));
    assert_eq!(node.terminate(), 0);

    let warnings = String::from_utf8(on_port(&later).arg("-p").output().unwrap().stderr).unwrap();
    assert!(
        warnings.contains(&format!("{} holds a stopped node", directory(&trial).display())),
        "{warnings}"
    );
    let refused = on_port(&later).output().unwrap();
    let advice = format!("`mkdir -p {}`", directory(&later).display());
    assert!(String::from_utf8_lossy(&refused.stderr).contains(&advice), "{refused:?}");
    assert!(refused.status.code() == Some(1) && !directory(&later).exists());

    let mut moved = on_port(&later);
    moved.arg(format!("-DdataDirectory={}", directory(&trial).display()));
    assert_eq!(value(&start(moved), "n", "k").as_deref(), Some("v"));
    fs::create_dir(directory(&later)).unwrap();
    assert_eq!(value(&start(on_port(&later)), "n", "k"), None);
}

#[test]
fn serve_imports_the_file_and_reports_only_later_changes_that_the_cluster_lacks() {
    let dir = tempfile::tempdir().unwrap();
    let (file, data) = (dir.path().join("kv.json"), dir.path().join("data"));
    let record = data.join("java-kv-imported");
    let save = |entries: Value| fs::write(&file, json!({"configTable": {"n": entries}}).to_string()).unwrap();
    save(json!({"a": "java", "b": "java"}));
    let node = Node::start(&data, &[&format!("-DkvConfigPath={}", file.display())]);
    assert_eq!(value(&node, "n", "a").as_deref(), Some("java"));
    stdout_of(&["kv", "put", "n", "a", "newer", "-n", &node.at()]);
    until_settled(&node, &record);

    // Release 0.2.0 left this file empty.
    let stopped = node.stop();
    fs::write(&record, "").unwrap();
    let node = stopped.start();
    until_settled(&node, &record);

    // Java has run meanwhile.
    let stopped = node.stop();
    save(json!({"a": "newer", "b": "second trial"}));
    let node = stopped.start();
    until_alerted(&node, "The entries: n/b");
    let node = node.stop().start();
    until_alerted(&node, "The entries: n/b");
    assert_eq!(value(&node, "n", "b").as_deref(), Some("java"));
    crate::operator::until_prints(0, &format!("status --nodes-only -n {}", node.at()), "java-kv-file: ");
    stdout_of(&["kv", "put", "n", "b", "second trial", "-n", &node.at()]);
    until("the entries agree", || fs::read_to_string(&record).unwrap().len() == 64);

    // Java runs beside the node.
    save(json!({"a": "newer", "b": "second trial", "c": "late"}));
    until_alerted(&node, "The entries: n/c");
    fs::remove_file(&file).unwrap();
    crate::operator::healthy(&node);
}

#[test]
fn founders_with_equal_or_missing_files_raise_no_alert() {
    let homes = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let peers = [(); 3].map(|()| free_address());
    let files = [r#"{"n":{"a":"1","b":"2"}}"#, r#"{"n": {"b": "2", "a": "1"}, "emptied": {}}"#];
    let founders = [0, 1, 2].map(|at| {
        let mut command = in_home(homes[at].path(), None);
        if let Some(entries) = files.get(at) {
            let file = homes[at].path().join("namesrv/kvConfig.json");
            fs::write(file, format!(r#"{{"configTable":{entries}}}"#)).unwrap();
        }
        command.args(["--node-id", &(at + 1).to_string(), "--peer-listen", &peers[at]]);
        command.args(["--members", &format!("1={},2={},3={}", peers[0], peers[1], peers[2])]);
        Node::spawn(command)
    });
    for (node, home) in founders.iter().zip(&homes).take(2) {
        until_settled(node, &home.path().join("namesrv/raft-0/java-kv-imported"));
    }
}

#[test]
fn node_with_data_advises_an_import_only_if_that_replaces_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (file, data) = (dir.path().join("kv.json"), dir.path().join("data"));
    let flag = format!("-DkvConfigPath={}", file.display());
    let stopped = Node::start(&data, &[&flag]).stop();
    fs::write(&file, json!({"configTable": {"n": {"k": "old"}}}).to_string()).unwrap();
    let warning = |node: &Node| {
        let mut log = node.startup_log.concat();
        until("the node warns", || {
            log += &node.logged().concat();
            log.contains("Java's KV file")
        });
        log
    };
    let node = stopped.start();
    assert!(warning(&node).contains(&format!("`raft-namesrv kv import {}`", file.display())));
    stdout_of(&["kv", "put", "n", "k", "new", "-n", &node.at()]);
    let log = warning(&node.stop().start());
    assert!(log.contains("The entries: n/k") && !log.contains("kv import"), "{log}");
}
