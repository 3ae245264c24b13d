//! `backup --dir`: retention, and the reports behind the alert for a missing backup.

use crate::client::{Client, registration};
use crate::process::{
    Node, all_ready, failure_of, json_of, metric, program_ignoring_sigxfsz, run, stable_cluster, stdout_of,
    until,
};
use crate::runbook_commands::Hosts;
use crate::sample_data::{FORMAT_1, write};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::process::{Command, Output};

const STORED_AT: &str = "rocketmq_namesrv_backup_stored_timestamp_seconds";
const MAX_AGE: &str = "rocketmq_namesrv_backup_max_age_seconds";

fn names_in(dir: &Path) -> BTreeSet<String> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// Takes a backup at a new revision, and returns its file name and the command's report.
fn back_up(node: &Node, dir: &Path, flags: &[&str]) -> (String, Value) {
    let revision = crate::process::status(node)["revision"].to_string();
    write(node, &["kv", "put", "NS", "key", &revision]);
    let report =
        json_of(&[&["backup", "--json", "--dir", dir.to_str().unwrap(), "-n", &node.at()], flags].concat());
    let file = Path::new(report["file"].as_str().unwrap());
    (file.file_name().unwrap().to_str().unwrap().to_owned(), report)
}

/// Runs a backup that can download, but cannot write a byte.
fn back_up_to_a_full_disk(node: &Node, dir: &Path, flags: &[&str]) -> Output {
    let program = program_ignoring_sigxfsz();
    let mut limited = Command::new("sh");
    limited
        .args(["-c", "ulimit -f 0; exec \"$@\"", "sh"])
        .arg(program.get_program())
        .args(program.get_args());
    limited.args(["backup", "-n", &node.at(), "--dir"]).arg(dir).args(flags).output().unwrap()
}

#[test]
fn retention_keeps_the_newest_backups_and_other_files() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    let backups = dir.path().join("backups");
    let [first, second, third] = [(); 3].map(|()| back_up(&node, &backups, &[]).0);
    assert_eq!(names_in(&backups).len(), 3, "without --keep, nothing is deleted");
    assert_eq!(fs::metadata(&backups).unwrap().mode() & 0o777, 0o700);
    assert_eq!(fs::metadata(backups.join(&first)).unwrap().mode() & 0o777, 0o600);

    let cluster = first.split('-').nth(2).unwrap();
    let from_the_future = format!("namesrv-29990101T000000.000Z-{cluster}-0.backup");
    let download = "namesrv-download.1f.part";
    let (renamed, link) =
        (format!("keep-{first}"), format!("namesrv-20000101T000000.000Z-{cluster}-0.backup"));
    for name in [&from_the_future, download, &renamed] {
        fs::copy(backups.join(&first), backups.join(name)).unwrap();
    }
    symlink(&renamed, backups.join(&link)).unwrap();

    let (fourth, report) = back_up(&node, &backups, &["--keep", "2"]);
    assert_eq!(report["deleted"], json!([from_the_future, first, second, download]));
    assert_eq!(names_in(&backups), [third, fourth, renamed, link].into());
    let shown = json_of(&["backup", "show", report["file"].as_str().unwrap(), "--json"]);
    assert_eq!(shown["stateHash"], report["stateHash"]);
}

#[test]
fn new_cluster_does_not_displace_the_backups_of_a_lost_one() {
    let dir = tempfile::tempdir().unwrap();
    let backups = dir.path().join("backups");
    let stored = ["lost", "empty"].map(|data| {
        let node = Node::start(&dir.path().join(data), &[]);
        back_up(&node, &backups, &["--keep", "1"]);
        back_up(&node, &backups, &["--keep", "1"]).0
    });
    assert_eq!(names_in(&backups), stored.into());
}

#[test]
fn failed_run_deletes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    let backups = dir.path().join("backups");
    let stored: BTreeSet<_> = [(); 2].map(|()| back_up(&node, &backups, &[]).0).into();

    let full = back_up_to_a_full_disk(&node, &backups, &["--keep", "1"]);
    assert!(full.status.code() == Some(1) && String::from_utf8_lossy(&full.stderr).contains("cannot write"));
    assert_eq!(names_in(&backups), stored);

    let (at, path) = (node.at(), backups.to_str().unwrap());
    let (missing, file) = (format!("{path}/a/b"), format!("{path}/{}", stored.first().unwrap()));
    for (flags, exit_code, text) in [
        (&["--dir", path, "--keep", "1", "--http", "127.0.0.1:1"][..], 1, "refused"),
        (&["--dir", path, "--keep", "0"], 2, "at least 1"),
        (&["--dir", path, "--keep", "1", "--stale"], 2, "cannot be used with"),
        (&["--dir", path, "--alert-after", "0s"], 2, "at least 1s"),
        (&["--dir", path, &file], 2, "cannot be used with"),
        (&["--keep", "1", &file], 2, "cannot be used with"),
        (&["--keep", "1"], 2, "provided:\n  --dir <DIR>\n\n"),
        (&["--dir", &missing], 1, "No such file"),
        (&["--dir", &file], 1, "not a directory"),
    ] {
        let (code, message) = failure_of(&[&["backup", "-n", &at], flags].concat());
        assert!(code == exit_code && message.contains(text), "{flags:?}: {code} {message}");
        assert_eq!(names_in(&backups), stored, "{flags:?}");
    }

    let other_run = File::open(&backups).unwrap();
    other_run.lock().unwrap();
    let (code, message) = failure_of(&["backup", "-n", &at, "--dir", path, "--keep", "1"]);
    assert!(code == 1 && message.contains("another backup is running"), "{code} {message}");
    assert_eq!(names_in(&backups), stored);
}

#[test]
fn only_a_stored_scheduled_backup_is_recorded() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = Hosts::new(dir.path());
    let node = hosts.serve(0, "serve --data /var/lib/raft-namesrv");
    node.boot_line();
    let backups = dir.path().join("backups");
    let exported = || [MAX_AGE, STORED_AT].map(|name| metric::<u64>(&node, name));

    back_up(&node, &backups, &[]);
    assert_eq!(exported(), [0, 0], "the alert is opt-in");
    assert!(!back_up_to_a_full_disk(&node, &backups, &["--alert-after", "1h"]).status.success());
    assert_eq!(exported(), [3_600, 0], "a job that never succeeds raises the alert");

    let before = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    hosts.section("backup.md", "Schedule backups").run("backup");
    let [max_age, stored_at] = exported();
    assert_eq!((max_age, names_in(&backups).len()), (10_800, 2));
    assert!(
        (before..=std::time::UNIX_EPOCH.elapsed().unwrap().as_secs()).contains(&stored_at),
        "{stored_at}"
    );

    hosts.section("backup.md", "Alert on a missing backup").run("kv delete");
    assert_eq!(exported(), [0, stored_at]);
}

#[test]
fn record_reaches_every_node_and_survives_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    let file = dir.path().join("namesrv.backup");
    until("a backup is recorded", || {
        run(&["backup", file.to_str().unwrap(), "--alert-after", "26h", "-n", &nodes[0].at()]);
        metric::<u64>(&nodes[0], STORED_AT) > 0
    });
    let stored_at: u64 = metric(&nodes[0], STORED_AT);
    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let nodes: Vec<_> = stopped.iter().map(|node| node.start_unready()).collect();
    all_ready(&nodes);
    until("every node exports the record", || {
        nodes
            .iter()
            .all(|node| metric::<u64>(node, STORED_AT) >= stored_at && metric::<u64>(node, MAX_AGE) == 93_600)
    });
}

#[test]
fn summaries_count_overrides_groups_and_history() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let node = Node::start(&data, &[]);
    let mut broker = Client::connect(node.address).unwrap();
    let register = registration("broker-a", "0", "10.0.0.1:1", &["orders", "payments"]);
    until("the broker is registered", || broker.call(&register).unwrap().code == 0);
    write(&node, &["brokers", "drain", "broker-a", "--force"]);
    for (view, network) in [("office", "10.1.0.0/16"), ("lab", "10.2.0.0/16")] {
        write(&node, &["views", "set", view, "--clients", network, "--map", "10.0.0.1:1=192.0.2.1:1"]);
    }
    let (_, report) = back_up(&node, &dir.path().join("backups"), &[]);
    node.stop();

    let shown = json_of(&["backup", "show", report["file"].as_str().unwrap(), "--json"]);
    let verified = json_of(&["verify", data.to_str().unwrap(), "--json"]);
    for summary in [&shown, &verified] {
        let counts = ["drains", "addressViews", "controlledGroups"].map(|key| summary[key].as_u64().unwrap());
        assert_eq!(counts, [1, 2, 0], "{summary}");
        // A registration, a drain, two views and a KV entry.
        assert!(summary["historyRecords"].as_u64().unwrap() >= 5, "{summary}");
    }
    assert!(stdout_of(&["backup", "show", FORMAT_1]).contains("address views        0"));
}

/// Returns the HTTP address of a node that sends this backup, and otherwise answers as `node` does.
fn sending(node: &Node, backup: Vec<u8>) -> String {
    use std::io::{BufRead, BufReader, Write};
    let (listener, real) = (std::net::TcpListener::bind("127.0.0.1:0").unwrap(), node.http());
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let response = match head[0].split(' ').nth(1).unwrap() {
                path if path.starts_with("/api/v1/backup") => {
                    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", backup.len());
                    [head.as_bytes(), &backup].concat()
                }
                path => crate::process::get(&real, path).into_bytes(),
            };
            stream.write_all(&response).unwrap();
        }
    });
    address
}

#[test]
fn job_survives_an_upgrade_of_the_nodes() {
    use storage::{Change, ClusterVersion, LogId};
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    let backups = dir.path().join("backups");
    let (earlier, _) = back_up(&node, &backups, &[]);
    let (mut head, mut table) = storage::backup::read(File::open(backups.join(&earlier)).unwrap()).unwrap();
    head.revision = LogId { index: head.revision.index + 1, ..head.revision };
    head.release = "9.0.0".into();
    let change = Change::RaiseClusterVersion(ClusterVersion(ClusterVersion::KNOWN.0 + 1));
    table.apply_entry(head.revision, &[storage::Command { origin: Default::default(), change }]);
    let mut newer = Vec::new();
    storage::backup::write(&head, &table, |frame| std::io::Write::write_all(&mut newer, &frame)).unwrap();
    let job = |bytes: &[u8]| {
        let http = sending(&node, bytes.to_vec());
        run(&["backup", "--dir", backups.to_str().unwrap(), "--keep", "1", "--http", &http])
    };

    let mut flipped = newer.clone();
    flipped[newer.len() - 20] ^= 1;
    for damaged in [&newer[..newer.len() - 12], &flipped] {
        assert!(String::from_utf8_lossy(&job(damaged).stderr).contains("damaged"));
        assert_eq!(names_in(&backups), [earlier.clone()].into());
    }
    let output = job(&newer);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && said.contains("too old to look inside. Use release 9.0.0"),
        "{output:?}"
    );
    let [name] = &Vec::from_iter(names_in(&backups))[..] else { panic!("{:?}", names_in(&backups)) };
    let (file, restored) = (backups.join(name), dir.path().join("restored"));
    assert_eq!(fs::read(&file).unwrap(), newer);
    let (_, text) = failure_of(&["restore", file.to_str().unwrap(), "--data", restored.to_str().unwrap()]);
    assert!(text.contains("needs cluster version"), "{text}");
}
