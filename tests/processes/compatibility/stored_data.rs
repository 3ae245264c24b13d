//! The binary can read the data directory and backup written by release 0.1.0 (cluster version 4).
//! `tests/in_process/versions.rs` checks their tables field by field.

use super::{document, http, start};
use crate::binary;
use crate::process::{Node, until};
use serde_json::Value;
use std::collections::BTreeMap;
use std::process::Command;

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/in_process/data/version-4.tar.gz");
const BACKUP: &str = "tests/processes/data/version-4.backup";
/// The hash of all tables, as that release reported it for both fixtures.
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
    let dir = tempfile::tempdir().unwrap();
    assert!(Command::new("tar").args(["-xzf", DIRECTORY, "-C"]).arg(dir.path()).status().unwrap().success());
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

fn assert_serves_fixture(node: &Node) {
    let get = |target: &str| http::json(node, "GET", &format!("/api/v1/{target}"), "");
    until("the node is ready", || get("status")["ready"] == true);
    let route = &get("route?topic=orders")["route"];
    assert_eq!(route["brokerDatas"][0]["brokerAddrs"]["1"], "a1.test:10911", "{route}");
    assert_eq!(route["queueDatas"][0]["writeQueueNums"], 6, "{route}");
    assert_eq!(get("kv")["fixture"]["last"], "one");
    assert_eq!(get("config")["cluster"]["waitSecondsForService"], "7");
    assert_eq!(get("users")[1]["accessKey"], "bob");

    let pages = [0, 50].map(|offset| get(&format!("changes?offset={offset}")));
    let records: Vec<&Value> = pages.iter().flat_map(|page| page["items"].as_array().unwrap()).collect();
    let mut kinds = BTreeMap::new();
    for record in records.iter() {
        *kinds.entry(record["kind"].as_str().unwrap()).or_default() += 1;
    }
    assert_eq!(kinds, BTreeMap::from(HISTORY));
}
