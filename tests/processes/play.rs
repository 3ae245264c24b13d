//! `play`, the broker simulator.

use crate::leases::until_registered;
use crate::process::{Node, Play, brokers, json_of, removed, until};

#[test]
fn dying_broker_leaves_and_returns_without_failed_requests() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let flags = ["--json", "--brokers", "1", "--topics", "3", "--lookups", "1", "--die-every", "2"];
    let play = Play::start(&node.at(), &flags);
    // Counters, unlike the table, still show what happened between two polls.
    until("the broker has died", || removed(&node).1 > 0);
    until_registered(std::slice::from_ref(&node), 2);
    let summary: serde_json::Value = serde_json::from_str(&play.terminate()).unwrap();
    assert!(summary["registrations"].as_u64().unwrap() >= 2, "{summary}");
    assert!(summary["lookups"].as_u64().unwrap() > 0, "{summary}");
    assert_eq!(
        (&summary["failedRegistrations"], &summary["failedLookups"]),
        (&0.into(), &0.into()),
        "{summary}"
    );
    until("the broker is gone", || brokers(&node.at()).is_empty());
}

#[test]
fn timed_run_prints_a_json_summary() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let flags = ["--brokers", "2", "--topics", "3", "--seconds", "1", "--check"];
    let summary = json_of(&[&["play", "--json", "-n", &node.at()], &flags[..]].concat());
    assert!(summary["registrations"].as_u64().unwrap() >= 2, "{summary}");
    assert_eq!(summary["missing"].as_array().unwrap().len(), 0, "{summary}");
    assert!(brokers(&node.at()).is_empty());
    assert_eq!(removed(&node), (0, 0), "the brokers unregistered on exit");
}
