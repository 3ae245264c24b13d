//! A backup and its restore, following docs/runbooks/backup.md.

use crate::process::{Play, all_ready, get, json_of, status, stdout_of, until_broker_count};
use crate::runbook_commands::Hosts;
use crate::sample_data::{add_the_others, assert_filled, fill, write};
use std::fs;
use std::os::unix::fs::MetadataExt;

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
    stdout_of(&["users", "list", "--timeout-ms", "20000", "--token-file", &token, "--http", &first.http()]);
    let new = status(&first);
    assert_ne!(new["clusterId"], old["clusterId"]);
    assert!(new["revision"].as_u64().unwrap() > old["revision"].as_u64().unwrap() + 1_000_000, "{new}");
    assert_filled(&first);
    // The watcher has seen a write that the backup lacks.
    let resumed = get(&first.http(), &format!("/api/v1/watch?from={}", old["revision"]));
    assert!(resumed.contains(" 409 "), "{resumed}");
    add_the_others(&hosts, first);
}
