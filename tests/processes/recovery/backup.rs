//! `backup`, `restore`, and settings export and import, following docs/runbooks/backup.md. `tests/smoke` restores a whole
//! cluster.

use crate::process::{Node, all_ready, failure_of, json_of, stdout_of};
use crate::runbook_commands::Hosts;
use crate::sample_data::{FORMAT_1, assert_filled, fill, write};
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};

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
