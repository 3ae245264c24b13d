//! The verbs need the admin role, and the history names the user.

use super::{
    Broker, assert_fails, attempt, eventually, records, single_node, state_hash, succeed, until_settled,
};
use crate::process::{NO_DIALS, Node, Play, until_broker_count};
use crate::security::Files;

/// Each verb, the subject of its record, and a part of that record.
const VERBS: [(&str, &str, &str); 7] = [
    ("brokers drain a", "a", "a drained"),
    ("brokers undrain a", "a", "a undrained"),
    ("topics delete orders", "orders", "orders gone"),
    ("views set v --clients 192.0.2.0/24", "view v", "view v set"),
    ("views delete v", "view v", "view v deleted"),
    ("brokers release", "--section removals", "released it"),
    ("brokers evict a", "a", "evicted it"),
];

/// Adds a user named after its role, and returns the flags to sign as that user.
fn add_user(files: Files<'_>, node: &Node, role: &str) -> String {
    let secret = files.write(role, &format!("sesame-{role}\n"));
    succeed(node, &format!("users put {role} --role {role} --secret-from {secret} --http {}", node.http()));
    format!("--access-key {role} --secret-key-file {secret}")
}

fn enforce(node: &Node) {
    succeed(node, &format!("settings set aclMode enforce --force --http {}", node.http()));
}

#[test]
fn only_an_admin_may_operate_and_why_names_the_user() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(&dir.path().join("data"), &[NO_DIALS]);
    let _broker = Broker::master(&node, "a", "10.0.0.1:1", &["orders", "other"]);
    let play = Play::start(&node.at(), &["--brokers", "19", "--topics", "2", "--period", "3600"]);
    until_broker_count([&node], 20);
    drop(play);
    eventually(&node, "brokers", |list| list.stdout.matches("held by").count() == 7);
    until_settled(&node);
    let [client, broker, admin] =
        ["client", "broker", "admin"].map(|role| add_user(Files(dir.path()), &node, role));
    enforce(&node);

    let before = state_hash(&node);
    for (verb, ..) in VERBS {
        for command in [verb.to_owned(), format!("{verb} --dry-run")] {
            assert_fails(&node, &format!("{command} {client}"), 1, "needs the role admin");
            assert_fails(&node, &format!("{command} {broker}"), 1, "needs the role admin");
        }
        assert_eq!(attempt(&node, &format!("{verb} --json")).json()["code"], "signature-required", "{verb}");
    }
    assert_eq!(state_hash(&node), before);

    for (verb, subject, what) in VERBS {
        succeed(&node, &format!("{verb} {admin}"));
        let records = records(&node, &format!("{subject} {admin}"));
        let record = records.iter().find(|record| record["what"].as_str().unwrap().contains(what));
        let peer = record.unwrap_or_else(|| panic!("{verb}: {records:#?}"))["peer"].as_str().unwrap();
        assert!(peer.starts_with("admin@127.0.0.1"), "{verb}: {peer}");
    }
}

#[test]
fn route_by_a_client_is_not_recorded_as_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(&dir.path().join("data"), &[]);
    let _broker = Broker::master(&node, "a", "10.0.0.1:1", &["orders"]);
    let client = add_user(Files(dir.path()), &node, "client");
    enforce(&node);
    succeed(&node, &format!("route orders {client}")).line("0=10.0.0.1:1");
    assert_fails(&node, &format!("brokers drain a {client}"), 1, "needs the role admin");
    let refused = succeed(&node, &format!("why --refused --json --http {}", node.http())).json();
    assert_eq!(refused[0]["answer"].as_array().unwrap().len(), 1, "only the drain: {refused:#}");
}
