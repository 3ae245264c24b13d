//! `backup`, `restore`, and settings export and import, following docs/runbooks/backup.md.

use crate::client::{Client, registration};
use crate::process::{
    Node, Play, all_ready, failure_of, get, json_of, run, status, stdout_of, until, until_broker_count,
};
use crate::runbook_commands::Hosts;
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};

/// A format 1 backup, taken from a cluster after [`fill`].
pub(crate) const FORMAT_1: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/data/format-1.backup");

/// Retries a write until it is acknowledged, because a busy machine causes elections.
pub(crate) fn write(node: &Node, command: &[&str]) {
    until("the write succeeds", || run(&[command, &["-n", &node.at()]].concat()).status.success());
}

/// Adds a route, a setting and a KV entry. The broker stays registered while the connection is open.
pub(crate) fn fill(node: &Node) -> Client {
    let mut broker = Client::connect(node.address).unwrap();
    let register = registration("kept-broker", "0", "10.0.0.1:1", &["kept", "other"]);
    let register = register.with("heartbeatTimeoutMillis", "3600000");
    until("the broker is registered", || broker.call(&register).unwrap().code == 0);
    write(node, &["settings", "set", "orderMessageEnable", "true"]);
    write(node, &["kv", "put", "NS", "key", "value"]);
    broker
}

pub(crate) fn assert_filled(node: &Node) {
    for (command, expected) in [
        (&["route", "kept"][..], "10.0.0.1:1"),
        (&["why", "kept"], "kept new on kept-broker"),
        (&["settings", "get", "orderMessageEnable"], "=true"),
        (&["kv", "get", "NS", "key"], "value"),
    ] {
        let printed = stdout_of(&[command, &["--timeout-ms", "20000", "-n", &node.at()]].concat());
        assert!(printed.contains(expected), "{command:?}: {printed}");
    }
}

/// Grows a new cluster to three nodes following the runbook, then checks that it works without the first
/// node.
pub(crate) fn add_the_others(hosts: &Hosts, first: Node) {
    let mut section = hosts.section("backup.md", "Add the other nodes");
    let others = [1, 2].map(|host| {
        fs::remove_dir_all(hosts.data(host)).unwrap();
        let node = section.serve(host);
        section.repeat("members add");
        node
    });
    section.repeat("status");
    all_ready(&others);
    drop(first);
    write(&others[0], &["kv", "put", "NS", "new", "value"]);
    all_ready(&others);
    others.iter().for_each(assert_filled);
}

#[test]
fn backup_under_load_restores_as_a_new_three_node_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = Hosts::new(dir.path());
    let nodes = [0, 1, 2].map(|host| hosts.member(host));
    all_ready(&nodes);
    let _broker = fill(&nodes[0]);
    let play =
        Play::start(&nodes[1].at(), &["--brokers", "2", "--topics", "100", "--change-every-ms", "100"]);
    until_broker_count(&nodes, 3);
    let file = hosts.file("namesrv.backup");
    for (at, node) in nodes.iter().enumerate() {
        write(&nodes[(at + 1) % 3], &["kv", "put", "NS", &at.to_string(), "acknowledged by another node"]);
        write(node, &["backup", &file]);
        let made = json_of(&["backup", "show", &file, "--json"]);
        assert!(
            made["kvEntries"] == at + 2 && made["madeByNode"] == at + 1 && made["stale"] == false,
            "{made}"
        );
    }
    let mut section = hosts.section("backup.md", "Back up");
    section.repeat("backup");
    let shown = section.run("backup show");
    assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o600);
    write(&nodes[0], &["kv", "put", "NS", "key", "after the backup"]);
    let old = status(&nodes[0]);
    assert!(
        shown.contains(old["clusterId"].as_str().unwrap()) && shown.contains("orderMessageEnable=true"),
        "{shown}"
    );
    drop((nodes, play));

    fs::remove_dir_all(hosts.data(0)).unwrap();
    let mut section = hosts.section("backup.md", "Restore");
    section.run("restore");
    let token = hosts.file("token");
    fs::write(&token, section.run("token")).unwrap();
    let first = section.serve(0);
    first.boot_line();
    // A wrong token is refused even on loopback.
    stdout_of(&["users", "list", "--token-file", &token, "--http", &first.http()]);
    let new = status(&first);
    assert_ne!(new["clusterId"], old["clusterId"]);
    assert!(new["revision"].as_u64().unwrap() > old["revision"].as_u64().unwrap() + 1_000_000, "{new}");
    assert_filled(&first);
    // The watcher has seen a write that the backup lacks.
    let resumed = get(&first.http(), &format!("/api/v1/watch?from={}", old["revision"]));
    assert!(resumed.contains(" 409 "), "{resumed}");
    add_the_others(&hosts, first);
}

#[test]
#[ignore = "needs root, to create files for another user"]
fn restore_as_root_keeps_the_directory_owner() {
    const OWNER: u32 = 4_711;
    let dir = tempfile::tempdir().unwrap();
    chown(dir.path(), Some(OWNER), None).expect("run this test as root");
    stdout_of(&["restore", FORMAT_1, "--data", dir.path().to_str().unwrap()]);
    for part in ["marker", "lock", "log", "snapshots/lock"] {
        assert_eq!(fs::metadata(dir.path().join(part)).unwrap().uid(), OWNER, "{part}");
    }
}

#[test]
fn format_1_backup_is_restored() {
    let dir = tempfile::tempdir().unwrap();
    let made = json_of(&[
        "restore",
        FORMAT_1,
        "--json",
        "--bump-revision",
        "7",
        "--data",
        dir.path().to_str().unwrap(),
    ]);
    assert_eq!(made["newRevision"], made["revision"].as_u64().unwrap() + 7);
    let node = Node::start(dir.path(), &[]);
    write(&node, &["kv", "put", "NS", "new", "written"]);
    let node = node.kill().start();
    assert_filled(&node);
    assert_eq!(stdout_of(&["kv", "get", "NS", "new", "-n", &node.at()]), "written\n");
}

#[test]
fn second_restore_of_a_file_passes_the_revisions_of_the_first() {
    let restore = |data: &tempfile::TempDir| {
        json_of(&["restore", FORMAT_1, "--json", "--data", data.path().to_str().unwrap()])["newRevision"]
            .as_u64()
    };
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    restore(&first);
    let node = Node::start(first.path(), &[]);
    write(&node, &["kv", "put", "NS", "new", "written"]);
    let seen = crate::process::status(&node)["revision"].as_u64().unwrap();
    assert!(restore(&second) > Some(seen));
}

#[test]
fn rejected_commands_change_no_files() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = Hosts::new(dir.path());
    let file = hosts.file("cut");
    let data = hosts.data(0);
    let here = hosts.file("");
    let cut = fs::read(FORMAT_1).unwrap()[..200].to_vec();
    fs::write(&file, &cut).unwrap();
    for (command, exit_code, text) in [
        (&["backup", "show", &file][..], 1, "unexpected end of file"),
        (&["backup", "show", "Cargo.toml"], 1, "not a backup"),
        (&["backup", &file, "-n", "127.0.0.1:1"], 1, "refused"),
        (&["backup", &here], 2, "regular file"),
        (&["restore", &file, "--data", &data], 1, "damaged at offset"),
        (&["restore", FORMAT_1, "--data", &here], 1, "not empty"),
        (&["restore", FORMAT_1, "--data", &data, "--bump-revision", &u64::MAX.to_string()], 2, "lower"),
        (&["recover", "--yes", "--data", &data], 1, "No such file"),
        (&["verify", &here], 1, "no marker"),
    ] {
        let (code, message) = failure_of(command);
        assert!(code == exit_code && message.contains(text), "{command:?}: {code} {message}");
        assert_eq!(
            (fs::read_dir(&dir).unwrap().count(), &fs::read(&file).unwrap()),
            (1, &cut),
            "{command:?}"
        );
    }
}

#[test]
fn settings_and_kv_entries_are_exported_and_imported() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = Hosts::new(dir.path());
    fs::write(hosts.file("node.properties"), "configBlackList=clusterTest\n").unwrap();
    let nodes = [0, 1].map(|host| hosts.serve(host, "serve --data /var/lib/raft-namesrv -c node.properties"));
    all_ready(&nodes);
    let _broker = fill(&nodes[0]);
    write(&nodes[0], &["settings", "set", "productEnvName", "a\\b ü=🚀"]);
    let exported = |kind, host: usize| stdout_of(&[kind, "export", "-", "-n", &nodes[host].at()]);

    let before = exported("settings", 1);
    let file = hosts.file("bad");
    for bad in ["listenPort=1", "waitSecondsForService=soon", "enableTopicList=ture", "clusterTest=true"] {
        fs::write(&file, format!("supportActingMaster=true\n{bad}\n")).unwrap();
        assert_eq!(failure_of(&["settings", "import", &file, "-n", &nodes[1].at()]).0, 1);
        assert_eq!(exported("settings", 1), before, "{bad}");
    }

    let mut section = hosts.section("backup.md", "Only settings");
    for command in ["settings export", "kv export", "settings import", "kv import"] {
        section.run(command);
    }
    assert_ne!(exported("settings", 1), before);
    assert_eq!([exported("settings", 1), exported("kv", 1)], [exported("settings", 0), exported("kv", 0)]);
}
