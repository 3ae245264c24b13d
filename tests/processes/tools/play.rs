//! `play`, the broker simulator.

use crate::leases::until_registered;
use crate::process::{Node, Play, brokers, failure_of, json_of, removed, retry, run, stdout_of, until};

#[test]
fn dying_broker_leaves_and_returns_without_failed_requests() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let flags = ["--json", "--brokers", "1", "--topics", "3", "--lookups", "1", "--die-every", "6"];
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
    until("the broker is gone", || brokers(&node).is_empty());
}

#[test]
fn timed_run_prints_a_json_summary() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let flags = ["--brokers", "2", "--topics", "3", "--seconds", "1", "--check"];
    // On a busy machine, the second can pass before a broker has connected.
    let summary = retry(|| {
        let summary = json_of(&[&["play", "--json", "-n", &node.at()], &flags[..]].concat());
        if summary["registrations"].as_u64().unwrap() >= 2 {
            return Ok(summary);
        }
        Err(format!("both brokers register: {summary}"))
    });
    assert_eq!(summary["missing"].as_array().unwrap().len(), 0, "{summary}");
    assert!(brokers(&node).is_empty());
    assert_eq!(removed(&node), (0, 0), "the brokers unregistered on exit");
}

#[test]
fn replicas_fail_over_and_leave_nothing_behind() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let at = node.at();
    let flags = ["--brokers", "1", "--topics", "3", "--replicas", "2", "--die-every", "6"];
    let (code, stderr) = failure_of(&[&["play", "-n", &at], &flags[..]].concat());
    assert!(code == 1 && stderr.contains("settings set enableControllerInNamesrv true"), "{stderr}");

    stdout_of(&["settings", "set", "enableControllerInNamesrv", "true", "-n", &at]);
    let groups = || json_of(&["controller", "status", "--json", "-n", &at])["groups"].take();
    until("the controller answers", || run(&["controller", "status", "-n", &at]).status.success());
    let play = Play::start(&at, &flags);
    until("a second replica has become master", || {
        let history = node.get("/api/v1/history?about=play-broker-0").body;
        history.contains("the master closed its connections; candidates")
    });
    // `play` tries only once to remove its groups, which can fail while a replica takes its role.
    until("the old master is in sync again", || {
        let view: serde_json::Value = node.get("/api/v1/controller").body.parse().unwrap();
        view["groups"][0]["syncStateSet"] == serde_json::json!([1, 2])
    });
    let printed = play.terminate();
    assert!(
        printed.contains("is the master in epoch 1") && printed.contains("killing the master"),
        "{printed}"
    );
    assert_eq!(groups(), serde_json::json!([]));
    until("the brokers are gone", || brokers(&node).is_empty());
}
