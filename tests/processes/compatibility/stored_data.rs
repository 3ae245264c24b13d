//! The binary can read the data directory and backup of each cluster version from 4 on.
//! `tests/in_process/versions.rs` checks their tables field by field.

use super::{document, http, start, stdout};
use crate::binary;
use crate::process::{Node, until};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::process::Command;
use tempfile::TempDir;

const BACKUP: &str = "tests/processes/data/version-4.backup";
/// The hash of all tables, as the build that wrote them reported it for both fixtures.
const STATE_HASH: &str = "8ee716714177a6643fdb0fd0eb1d2286";
/// The number of history records of each kind.
const HISTORY: [(&str, usize); 10] = [
    ("brokerNameGone", 1),
    ("brokerRegistered", 3),
    ("brokerRemoved", 1),
    ("kvChanged", 48),
    ("permissionChanged", 1),
    ("settingsChanged", 2),
    ("topicChanged", 1),
    ("topicGone", 2),
    ("topicNew", 6),
    ("userChanged", 2),
];

#[test]
fn directory_of_version_4_is_verified_and_served() {
    let dir = unpack(4);
    let data = dir.path().join("data");
    let report = document(&format!("verify {}", data.display()));
    assert_eq!(report["stateHash"], STATE_HASH);
    assert!(
        report["snapshotRevisions"][1].as_u64().unwrap() < report["revision"].as_u64().unwrap(),
        "{report}"
    );
    assert_serves_fixture(&start(binary::serve(&data)));
}

#[test]
fn backup_of_version_4_is_restored_and_served() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(document(&format!("backup show {BACKUP}"))["stateHash"], STATE_HASH);
    document(&format!("restore {BACKUP} --data {}", dir.path().display()));
    assert_serves_fixture(&start(binary::serve(dir.path())));
}

#[test]
fn directory_and_backup_of_version_5_are_served_with_their_controlled_groups() {
    serve_directory_and_backup(5, "f44da48af699397c95dd6a943b68bf15", |node, is_restored| {
        let group = &get(node, "controller")["groups"][0];
        assert!(group["masterAddress"] == "b2.test:10911" && group["syncStateSetEpoch"] == 4, "{group}");
        assert_eq!(group["problem"]["code"] == "restored", is_restored, "{group}");
    });
}

#[test]
fn directory_and_backup_of_version_6_are_served_with_their_overrides() {
    serve_directory_and_backup(6, "1954ada8137e97d691f4dbceabb1e848", |node, is_restored| {
        let marks = get(node, "fleet?broker=broker-a")["groups"][0]["marks"].take();
        assert!(marks.as_array().unwrap().contains(&"drained".into()), "{marks}");
        assert_eq!(get(node, "views")[1]["addresses"]["a0.test:10911"], "gateway.test:30911");
        let events = get(node, "history?section=cluster");
        assert_eq!(events.to_string().contains("clusterRestored"), is_restored, "{events}");
    });
}

#[test]
fn directory_and_backup_of_version_7_are_served_with_their_history() {
    serve_directory_and_backup(7, "799f659b4b0b69a2a1db9f24e4f66111", |node, _| {
        let events = get(node, "history?section=topics");
        assert!(events.to_string().contains("unlisted"), "{events}");
    });
}

#[test]
fn directory_and_backup_of_version_8_are_served_with_their_history() {
    serve_directory_and_backup(8, "7fd7171d3a7c6a3cdb87a2018441c93b", |node, _| {
        let events = get(node, "history?about=broker-s").to_string();
        assert!(events.contains("brokerSuspended") && events.contains("in cluster new"), "{events}");
    });
}

#[test]
fn directory_and_backup_of_version_9_are_served_with_their_history() {
    serve_directory_and_backup(9, "a8065d86777d419ce8a9f5cc06324388", |node, _| {
        let events = get(node, "history?about=broker-w").to_string();
        assert!(events.contains("mappingsDropped") && events.contains("port refuses"), "{events}");
    });
}

#[test]
fn directory_and_backup_of_version_10_are_served_with_their_access_settings() {
    serve_directory_and_backup(10, "71f277cf918467b5a24ebe8ff06d0615", |node, _| {
        assert_eq!(get(node, "config")["cluster"]["writeNetworks"], "127.0.0.0/8,::1/128,fd00::/8");
        let events = get(node, "history?about=broker-pete").to_string();
        assert!(events.contains("disk of pete"), "{events}");
    });
}

#[test]
fn directory_and_backup_of_version_11_are_served_with_their_replaced_users() {
    serve_directory_and_backup(11, "fda2eb15494435ee9449a71336422ba2", |node, _| {
        let users = get(node, "users");
        assert_eq!([&users[0]["role"], &users[1]["role"]], ["operator", "admin"], "{users}");
    });
}

/// The fixture is that of node 3 after `replaceLostData`. The node does not start, as it would call its former peers.
#[test]
fn directory_of_a_node_that_has_replaced_itself_keeps_its_id() {
    let dir = unpack("10-replacement");
    let data = dir.path().join("data").display().to_string();
    assert_eq!(document(&format!("verify {data}"))["stateHash"], "c8017fb96921699997478f5b467086d2");
    let members = "1=127.0.0.1:9976,2=127.0.0.1:9977,3=127.0.0.1:9978";
    let said =
        stdout(&format!("serve --check --data {data} --node-id 3 --members {members} --listen 127.0.0.1:0"));
    assert!(said.starts_with("node 103 would start"), "{said}");
}

/// Verifies both fixtures of a cluster version, and calls `check` with a ready node on each. Its second argument
/// is true for the restored backup.
fn serve_directory_and_backup(version: u32, state_hash: &str, check: impl Fn(&Node, bool)) {
    let backup = format!("tests/processes/data/version-{version}.backup");
    let dir = unpack(version);
    let [data, restored] = ["data", "restored"].map(|name| dir.path().join(name));
    assert_eq!(document(&format!("verify {}", data.display()))["stateHash"], state_hash);
    assert_eq!(document(&format!("backup show {backup}"))["stateHash"], state_hash);
    document(&format!("restore {backup} --data {}", restored.display()));
    for (data, is_restored) in [(data, false), (restored, true)] {
        let node = start(binary::serve(&data));
        until("the node is ready", || get(&node, "status")["ready"] == true);
        check(&node, is_restored);
    }
}

/// Returns a directory with the fixture of a cluster version in `data`.
fn unpack(version: impl Display) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let archive = format!("{}/tests/in_process/data/version-{version}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    assert!(Command::new("tar").args(["-xzf", &archive, "-C"]).arg(dir.path()).status().unwrap().success());
    dir
}

fn get(node: &Node, target: &str) -> Value {
    http::json(node, "GET", &format!("/api/v1/{target}"), "")
}

fn assert_serves_fixture(node: &Node) {
    let get = |target: &str| get(node, target);
    until("the node is ready", || get("status")["ready"] == true);
    let route = &get("route?topic=orders")["route"];
    assert_eq!(route["brokerDatas"][0]["brokerAddrs"]["1"], "a1.test:10911", "{route}");
    assert_eq!(route["queueDatas"][0]["writeQueueNums"], 6, "{route}");
    assert_eq!(get("kv")["fixture"]["last"], "one");
    assert_eq!(get("config")["cluster"]["waitSecondsForService"], "7");
    assert_eq!(get("users")[1]["accessKey"], "bob");

    // The running node adds cluster events of its own, which would shift the pages.
    let sections = "admin,removals,brokers,topics,kv";
    let pages = [0, 50].map(|offset| get(&format!("changes?sections={sections}&offset={offset}")));
    let records: Vec<&Value> = pages.iter().flat_map(|page| page["items"].as_array().unwrap()).collect();
    let mut kinds = BTreeMap::new();
    for record in records {
        *kinds.entry(record["kind"].as_str().unwrap()).or_default() += 1;
    }
    assert_eq!(kinds, BTreeMap::from(HISTORY));
}
