//! Scripts keep running the commands of the former release while the nodes are upgraded, and afterward.

use crate::client::{Client, request};
use crate::process::{Node, Play, command_for, follow, status, until};
use raft_namesrv::test_kit::wire::codes::request as code;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;

/// These commands talk to no node of the cluster, or put it under load.
const NOT_RUN: [&str; 8] = ["bench", "chaos", "completions", "dev", "docs", "help", "man", "serve"];
/// These read a backup or a data directory, which a higher cluster version may put beyond them.
const READ_STORED_DATA: [&str; 4] = ["backup", "recover", "restore", "verify"];

/// In this order, they leave the cluster as they found it.
const AT_THE_ROCKETMQ_PORT: &[&str] = &[
    "status --hash --wait 60s",
    "alerts",
    "alerts unack clock-1",
    "route play-topic-0",
    "why play-topic-0",
    "why --section cluster",
    "debug bundle bundle.tar.gz",
    "brokers",
    "brokers drain play-broker-0",
    "brokers undrain play-broker-0",
    "brokers evict play-broker-0 --dry-run",
    "topics",
    "topics delete play-topic-0 --dry-run",
    "views set office --clients 192.0.2.0/24 --map a.test=b.test",
    "views",
    "views delete office",
    "members list",
    "transfer",
    "kv put former key value",
    "kv get former key",
    "kv list",
    "kv export kv.json",
    "kv delete former key",
    "settings get",
    "settings export settings.properties",
    "settings set enableControllerInNamesrv true",
    "controller pause",
    "controller status",
    "controller pause --undo",
    "settings import settings.properties",
    "users put former --role admin --secret-from secret",
    "users list",
    "users delete former --force",
    "play --brokers 1 --first 900 --topics 1 --seconds 1",
];

/// Runs the commands of the binary `former` at `node`, in a healthy cluster with [`Play`]'s brokers.
pub(super) fn assert_all_work(former: &str, node: &Node, knows_the_version: bool) {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("secret"), "sesame-123").unwrap();
    std::fs::write(dir.path().join("few.json"), r#"{"configTable": {"former": {"imported": "v"}}}"#).unwrap();
    let (at, http, id) = (node.at(), node.http(), status(node)["nodeId"].to_string());
    let mut lines: Vec<_> = AT_THE_ROCKETMQ_PORT.iter().map(|line| format!("{line} --addr {at}")).collect();
    lines.extend([
        format!("kv import few.json --addr {at}"),
        format!("members update {id}={} --addr {at}", node.peers()),
        format!("drain --force --http {http}"),
        format!("drain --undo --http {http}"),
        format!("probe --http {http}"),
        "token former --add-to tokens".to_owned(),
    ]);
    if knows_the_version {
        lines.push(format!("backup file --addr {at}"));
        let offline = ["backup show file", "restore file --data new", "verify new", "recover --data new"];
        lines.extend(offline.map(str::to_owned));
    }
    for line in &lines {
        succeed(former, dir.path(), line);
    }
    assert_watch_works(former, node);
    assert_compare_works(former, node, dir.path());

    let mut known: BTreeSet<_> = lines.iter().filter_map(|line| line.split(' ').next()).collect();
    known.extend(NOT_RUN.into_iter().chain(READ_STORED_DATA).chain(["watch", "compare"]));
    let help = succeed(former, dir.path(), "--help");
    let listed = help.lines().filter_map(|line| line.strip_prefix("  ")?.split_once("  "));
    let listed = listed.map(|(name, _)| name).filter(|name| name.bytes().all(|b| b.is_ascii_lowercase()));
    let listed: BTreeSet<_> = listed.filter(|name| !name.is_empty()).collect();
    assert!(listed.contains("status") && listed.is_subset(&known), "not run: {:?}", &listed - &known);
}

/// Repeats a command until it succeeds, since a busy machine can cause an election at any time.
fn succeed(former: &str, dir: &Path, line: &str) -> String {
    let mut stdout = String::new();
    until(&format!("`{line}` of the former release succeeds"), || {
        let output = command_for(former)
            .current_dir(dir)
            .args(line.split(' '))
            .stderr(Stdio::inherit())
            .output()
            .unwrap();
        stdout = String::from_utf8(output.stdout).unwrap();
        output.status.success()
    });
    stdout
}

fn assert_watch_works(former: &str, node: &Node) {
    let mut watch = command_for(former);
    let mut watch = watch.args(["watch", "--addr", &node.at()]).stdout(Stdio::piped()).spawn().unwrap();
    let lines = follow(watch.stdout.take().unwrap());
    let changing = Play::start(&node.at(), &["--brokers", "1", "--first", "901", "--change-every-ms", "200"]);
    until("the former `watch` shows a change", || {
        lines.try_iter().any(|line| line.contains("play-broker-901"))
    });
    watch.kill().unwrap();
    watch.wait().unwrap();
    changing.terminate();
}

fn assert_compare_works(former: &str, node: &Node, dir: &Path) {
    let empty = Node::start(&dir.join("empty"), &[]);
    let line = ["compare", "--wait", "0s", "--with", &empty.at(), "--addr", &node.at()];
    until("the former `compare` finds the differences", || {
        command_for(former).args(line).output().unwrap().status.code() == Some(5)
    });
}

#[test]
fn settings_are_sorted_in_every_reply() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    for fields in [&[][..], &[("__ADDRESSES_ONLY", "true")]] {
        let reply =
            Client::connect(node.address).unwrap().call_ok(&request(code::GET_NAMESRV_CONFIG, fields));
        let text = String::from_utf8_lossy(&reply.body);
        let keys: Vec<_> = text.lines().map(|line| line.split_once('=').unwrap().0).collect();
        assert!(keys.is_sorted() && keys.contains(&"clusterId") != fields.is_empty(), "{keys:?}");
    }
}
