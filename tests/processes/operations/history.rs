//! The history survives a mass restart, and records the cluster's own events.

use super::{Broker, assert_fails, eventually, records, single_node, succeed, three_nodes};
use crate::process::{Node, STABLE, all_ready, free_address, leader, status, stdout_of, until_broker_count};
use crate::security::Files;

#[test]
fn mass_restart_leaves_one_record_per_registration_and_keeps_administrative_changes() {
    const BROKERS: usize = 25;
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(&dir.path().join("data"), &["-DaclMode=warn"]);
    let secret = Files(dir.path()).write("secret", "sesame-alice\n");
    succeed(&node, "settings set orderMessageEnable true");
    succeed(&node, "kv put NS key value");
    succeed(&node, &format!("users put alice --role admin --secret-from {secret}"));

    let topics: Vec<String> = (1..600).map(|number| format!("topic-{number}")).collect();
    let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
    let start = |number| Broker::master(&node, &format!("b{number}"), &format!("10.0.0.{number}:1"), &topics);
    let mut brokers: Vec<_> = (0..BROKERS).map(start).collect();
    brokers.iter_mut().for_each(Broker::unregister);
    until_broker_count([&node], 0);
    brokers.iter_mut().for_each(|broker| broker.register(&topics));

    succeed(&node, "why user alice").line("user alice set with role admin");
    succeed(&node, "why setting orderMessageEnable").line("changed from false to true");
    succeed(&node, "why kv NS key").line("NS/key put");
    let registrations = records(&node, "--section brokers");
    assert_eq!(registrations.len(), 2 * BROKERS);
    for record in registrations {
        assert!(record["what"].as_str().unwrap().contains("with 600 new topics"), "{record}");
    }
    let removals = records(&node, "--section removals");
    assert_eq!(removals.iter().filter(|record| record["kind"] == "brokerRemoved").count(), BROKERS);
    assert_eq!(succeed(&node, "why b0").stdout.matches("registered in cluster").count(), 2);
}

#[test]
fn elections_member_changes_and_node_drains_are_recorded() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = three_nodes(dir.path(), STABLE);
    let (first, second) = (&nodes[leader(&nodes)], &nodes[(leader(&nodes) + 1) % 3]);
    let [first_id, second_id] = [first, second].map(|node| status(node)["nodeId"].clone());
    let until_recorded =
        |text: &str| eventually(second, "why --section cluster", |why| why.stdout.contains(text));
    until_recorded(&format!("node {first_id} is the leader"));
    until_recorded("voters: 1, 2, 3; learners: none");

    eventually(first, &format!("transfer --to {second_id}"), |_| true);
    until_recorded(&format!("node {second_id} is the leader"));

    stdout_of(&["drain", "--http", &first.http()]);
    until_recorded(&format!("node {first_id} drained"));
    // Its tables are as current as the others'.
    let history = ["why", "--section", "cluster", "--http", &first.http()];
    assert!(stdout_of(&history).contains(&format!("node {first_id} drained")));
    stdout_of(&["drain", "--undo", "--http", &first.http()]);
    until_recorded(&format!("node {first_id} accepts clients again"));
    all_ready(&nodes);

    let peers = free_address();
    let contact = format!("{second_id}={}", second.peers());
    let flags = [&["--node-id", "4", "--members", &contact, "--peer-listen", &peers], STABLE].concat();
    let _learner = Node::start_unready(&dir.path().join("4"), &flags);
    eventually(second, &format!("members add 4={peers}"), |_| true);
    until_recorded("voters: 1, 2, 3; learners: 4");
}

#[test]
fn every_section_can_be_shown_but_not_together_with_a_subject() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    for section in ["admin", "cluster", "removals", "brokers", "topics", "kv"] {
        succeed(&node, &format!("why --section {section}")).line(&format!("the {section} section"));
    }
    assert_fails(&node, "why --section users", 2, "possible values");
    assert_fails(&node, "why orders --section admin", 2, "cannot be used with");
    assert_fails(&node, "why --refused --section admin", 2, "cannot be used with");
}

#[test]
fn why_leads_from_an_unlisted_topic_to_the_broker_that_has_left() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let names: Vec<String> = (0..600).map(|group| format!("%RETRY%{group}")).collect();
    let topics: Vec<&str> = names.iter().map(String::as_str).chain(["orders"]).collect();
    assert!(!super::attempt(&node, "why orders").stdout.contains("may have left"));
    Broker::master(&node, "broker-a", "10.0.0.1:1", &topics).unregister();
    super::attempt(&node, "why orders").line("may have left with broker-a");
}

#[test]
fn slave_that_takes_over_is_a_failover_but_a_stranger_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let _processes = [("0", 1), ("1", 2), ("0", 2), ("0", 3)]
        .map(|(id, port)| Broker::start(&node, "a", id, &format!("127.0.0.1:{port}"), &["orders"]));
    succeed(&node, "why 127.0.0.1:1").line("removed: failover, 127.0.0.1:2 is the new master");
    succeed(&node, "why a").line("id 0 at 127.0.0.1:2 removed: another address took its id");
}
