//! The log lines documented in docs/monitoring.md, and `why` for settings and KV entries.

use crate::process::{
    Node, PATIENCE, SLOW_ELECTIONS, cluster, cluster_with, failure_of, follow, free_address, json_of, leader,
    program, run, send_sigterm, stdout_of, until,
};
use crate::sample_data::write;
use serde_json::Value;
use std::process::Stdio;

/// Everything that a node has logged.
struct Lines(Vec<String>);

impl Lines {
    /// Returns the first line that contains `text`, waiting for it if necessary.
    fn find(&mut self, node: &Node, text: &str) -> String {
        if !self.0.iter().any(|line| line.contains(text)) {
            self.0.extend(node.logged_until(text));
        }
        self.0.iter().find(|line| line.contains(text)).unwrap().clone()
    }
}

#[test]
fn follower_logs_an_outage_readably_with_its_node_id() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    std::fs::write(&file, "snapshotEntries=1\n").unwrap();
    let mut others = cluster_with(dir.path(), &[&["-c", file.to_str().unwrap()], SLOW_ELECTIONS].concat());
    let leader_index = leader(&others);
    let at = (leader_index + 1) % 3;
    let node = others.remove(at);
    let mut lines = Lines(node.startup_log.clone());
    let settings = lines.find(&node, "starting");
    assert!(settings.contains(" snapshotEntries=1") && settings.contains(" listenPort="), "{settings}");
    lines.find(&node, &format!("node {} leads", leader_index + 1));
    assert!(lines.find(&node, "created a snapshot").contains("bytes="));

    for other in others.iter() {
        other.pause(true);
    }
    for text in ["leader lost", "majority lost"] {
        assert!(lines.find(&node, text).contains(" WARN "));
    }
    for other in others.iter() {
        other.pause(false);
    }
    lines.find(&node, "majority back after");
    node.send_sigterm();
    lines.find(&node, "stopping: SIGTERM");
    lines.find(&node, ": stopped");
    for line in lines.0 {
        assert!(line.contains(&format!("Z node={} ", at + 1)), "{line}");
        assert!(!["Some(", "None", "Ok(", "Err(", " { "].iter().any(|rust| line.contains(rust)), "{line}");
    }
}

#[test]
fn slow_write_logs_a_warning_with_a_latency_breakdown() {
    let dir = tempfile::tempdir().unwrap();
    let mut others = cluster(dir.path());
    let node = others.remove(0);
    let mut lines = Lines(Vec::new());
    // A node that has been without a leader for a while rejects writes immediately, so retry if the write
    // came too late.
    until("a write is slow", || {
        write(&node, &["kv", "delete", "NS", "key"]);
        for other in others.iter() {
            other.pause(true);
        }
        run(&["kv", "put", "NS", "key", "value", "-n", &node.at()]);
        for other in others.iter() {
            other.pause(false);
        }
        lines.0.extend(node.logged());
        lines.0.iter().any(|line| line.contains("slow proposal"))
    });
    let proposal = lines.find(&node, "slow proposal");
    let request = lines.find(&node, "slow request");
    assert!(
        [" WARN ", "encode ", "admission ", "commit ", "apply "].iter().all(|part| proposal.contains(part)),
        "{proposal}"
    );
    assert!(
        ["from 127.0.0.1:", "queue ", "work ", "took_ms="].iter().all(|part| request.contains(part)),
        "{request}"
    );
}

#[test]
fn log_and_history_record_who_changed_a_setting_or_kv_entry() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &["--node-id", "7"]);
    let mut lines = Lines(Vec::new());
    for command in [
        &["kv", "put", "NS", "key", "confidential"][..],
        &["kv", "put", "NS", "other", "stays"],
        &["kv", "put", "OTHER", "key", "stays"],
        &["kv", "delete", "NS", "key"],
        &["settings", "set", "orderMessageEnable", "true"],
        &["settings", "set", "enableTopicList", "false"],
    ] {
        write(&node, command);
    }
    let logged = ["KV entry put", "KV entry deleted", "setting changed"].map(|text| lines.find(&node, text));
    assert!(!lines.0.concat().contains("confidential"));

    let node = node.kill().start();
    let at = node.at();
    let kv = json_of(&["why", "kv", "NS", "key", "--json", "-n", &at]);
    let setting = json_of(&["why", "setting", "orderMessageEnable", "--json", "-n", &at]);
    let records: Vec<&Value> =
        [&kv, &setting].iter().flat_map(|view| view["records"].as_array().unwrap()).collect();
    assert!(records.len() == 3 && kv["known"] == false, "{kv} {setting}");
    for (record, line) in records.iter().zip(logged) {
        let peer = record["peer"].as_str().unwrap();
        assert!(
            peer.starts_with("127.0.0.1:") && line.contains(&format!("asked_by={peer} asked_at=7")),
            "{record} {line}"
        );
    }
    assert_eq!(setting["now"], "setting orderMessageEnable is true");
    assert!(stdout_of(&["why", "kv", "NS", "other", "-n", &at]).contains("is stays"));
    assert!(stdout_of(&["why", "setting", "supportActingMaster", "-n", &at]).contains("no change"));
    for (words, code) in
        [(&["setting", "typo"][..], 1), (&["kv", "NS", "never"], 1), (&["kv"], 1), (&["kv", "NS"], 2)]
    {
        assert_eq!(failure_of(&[&["why", "-n", &at], words].concat()).0, code, "{words:?}");
    }
}

/// Returns stdout and stderr of a node that serves a write and a lookup, then stops.
fn json_lines(level: &str) -> Vec<Value> {
    let dir = tempfile::tempdir().unwrap();
    let listen = free_address();
    let mut serve = program();
    serve
        .args(["serve", "--log-format", "json", "--node-id", "7", "--listen", &listen, "--data"])
        .arg(dir.path());
    serve
        .args(["--peer-listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0"])
        .env("RAFT_NAMESRV_LOG", level);
    let mut child = serve.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let stdout = follow(child.stdout.take().unwrap());
    let stderr = follow(child.stderr.take().unwrap());
    let boot = stdout.recv_timeout(PATIENCE);
    run(&["kv", "put", "NS", "key", "value", "--timeout-ms", "20000", "-n", &listen]);
    run(&["route", "topic", "--timeout-ms", "20000", "-n", &listen]);
    send_sigterm(&child);
    child.wait().unwrap();
    let lines = [boot.unwrap()].into_iter().chain(stdout).chain(stderr);
    lines.map(|line| serde_json::from_str(&line).unwrap_or_else(|_| panic!("{line}"))).collect()
}

#[test]
fn every_line_is_json_and_spans_appear_only_at_debug() {
    let info = json_lines("");
    let debug = json_lines("debug");
    for line in info.iter().chain(&debug) {
        assert!(line["node"] == 7 && line["timestamp"].is_string() && line["level"].is_string(), "{line}");
    }
    assert!(info[0]["fields"]["message"].as_str().unwrap().contains("boot success"));
    assert!(info.iter().all(|line| line["span"].is_null()), "{info:#?}");
    let has = |code: i32, span: &str| {
        debug.iter().any(|line| line["spans"][0]["code"] == code && line["span"]["name"] == span)
    };
    assert!(has(105, "request") && has(100, "request") && has(100, "proposal"), "{debug:#?}");
}

#[test]
fn bad_level_or_settings_file_fails_startup_with_a_json_line() {
    let dir = tempfile::tempdir().unwrap();
    for (variable, code, text) in
        [("RAFT_NAMESRV_LOG", 2, "RAFT_NAMESRV_LOG"), ("RAFT_NAMESRV_CONFIG", 1, "cannot read")]
    {
        let mut serve = program();
        // No host has this address, so the node exits even if it wrongly accepts the variable.
        serve.args(["serve", "--log-format", "json", "--listen", "192.0.2.1:1", "--data"]).arg(dir.path());
        let output = serve.env(variable, "verbose").output().unwrap();
        let line: Value = serde_json::from_slice(&output.stderr).unwrap();
        assert!(
            output.status.code() == Some(code) && line["level"] == "ERROR" && line.to_string().contains(text),
            "{output:?}"
        );
    }
}

#[test]
fn new_data_directory_is_logged_with_its_absolute_path() {
    let dir = tempfile::tempdir().unwrap();
    for is_new in [true, false] {
        let mut serve = crate::binary::serve("relative".as_ref());
        serve.current_dir(dir.path());
        let node = Node::spawn(serve);
        let expected = format!(
            "created a new data directory path={}/relative",
            dir.path().canonicalize().unwrap().display()
        );
        let lines = &node.startup_log;
        assert_eq!(lines.iter().any(|line| line.contains(&expected)), is_new, "{lines:#?}");
    }
}
