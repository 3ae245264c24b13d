//! Fills a cluster with data, and checks that the data has survived a restore or a recovery.

use crate::client::{Client, registration};
use crate::process::{Node, all_ready, run, stdout_of, until};
use crate::runbook_commands::Hosts;
use std::fs;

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
