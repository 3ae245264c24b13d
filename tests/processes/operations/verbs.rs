//! `brokers evict`, `brokers release` and `topics delete`, and what all verbs have in common.

use super::{
    Broker, assert_fails, attempt, eventually, execute, records, single_node, state_hash, succeed,
    three_nodes, until_settled,
};
use crate::client::{Client, registration_in};
use crate::operator::address_list;
use crate::process::{
    NO_DIALS, Play, STABLE, brokers, free_address, leader, metric, until, until_broker_count,
};
use serde_json::json;

#[test]
fn dry_runs_report_the_effect_and_change_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let _a = Broker::master(&node, "a", "10.0.0.1:1", &["orders"]);
    let _b = Broker::master(&node, "b", "10.0.0.2:1", &["orders"]);
    succeed(&node, "brokers drain b");
    succeed(&node, "views set old --clients 192.0.2.0/24");
    until_settled(&node);
    let before = state_hash(&node);
    for (command, summary) in [
        ("brokers drain a", "would drain a (2 topics)"),
        ("brokers undrain b", "would undrain b"),
        ("brokers evict a", "would evict 1 broker"),
        ("topics delete orders", "would delete the route of orders on a, b"),
        ("views set new --clients 10.9.0.0/16 --map 10.0.0.1=x", "would add view new (1 network, 1 mapping)"),
        ("views delete old", "would delete view old"),
    ] {
        succeed(&node, &format!("{command} --dry-run")).line(summary);
        let report = succeed(&node, &format!("{command} --dry-run --json")).json();
        assert!(report["dryRun"] == true && report["changed"] == true, "{report}");
        assert_eq!(report["summary"], summary);
        assert_eq!(state_hash(&node), before, "{command}");
    }
    succeed(&node, "brokers undrain b");
    assert_ne!(state_hash(&node), before);
}

#[test]
fn evict_removes_one_process_or_all_of_a_name_at_every_node() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = three_nodes(dir.path(), STABLE);
    let mut master = Broker::master(&nodes[0], "a", "10.0.0.1:1", &["orders"]);
    let _slaves =
        ["1", "2"].map(|id| Broker::start(&nodes[0], "a", id, &format!("10.0.1.{id}:1"), &["orders"]));
    let follower = &nodes[(leader(&nodes) + 1) % 3];

    let one = succeed(follower, "brokers evict 10.0.1.2:1 --json").json();
    assert_eq!(one["brokers"], json!([{"broker": "a", "id": 2, "address": "10.0.1.2:1"}]));
    assert_eq!(one["warnings"][0]["code"], "broker-alive");
    until_broker_count(&nodes, 2);

    let all = succeed(follower, "brokers evict a");
    assert!(all.stdout.starts_with("evicted 2 brokers\n") && all.stdout.contains("10.0.1.1:1"), "{all:?}");
    assert!(all.stderr.contains("without a writable queue: orders"), "{all:?}");
    until_broker_count(&nodes, 0);
    assert_fails(follower, "brokers evict a", 1, "no registered broker");
    // An evicted name is not lost.
    succeed(follower, "status --check-brokers --wait 60s");

    master.register(&["orders"]);
    until_broker_count(&nodes, 1);
}

#[test]
fn topic_deletion_respects_the_cluster_flag_on_either_side() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let _brokers = ["x", "y", "z"].map(|cluster| {
        let mut broker = Client::connect(node.address).unwrap();
        broker.call_ok(&registration_in(
            cluster,
            &format!("in-{cluster}"),
            "0",
            &format!("{cluster}:1"),
            &["t", "u"],
        ));
        broker
    });
    assert_fails(&node, "topics --cluster x delete t --cluster y", 2, "twice");
    assert_fails(&node, "topics delete t --cluster other", 1, "no broker of cluster other");
    assert_eq!(succeed(&node, "topics --cluster x delete t").stdout, "deleted the route of t on in-x\n");
    assert_eq!(succeed(&node, "topics delete t --cluster y").stdout, "deleted the route of t on in-y\n");
    assert_eq!(succeed(&node, "topics").stdout, "t\nu\n");
    assert_eq!(succeed(&node, "topics delete t").stdout, "deleted the route of t on in-z\n");
    assert_eq!(succeed(&node, "topics").stdout, "u\n");
    assert_fails(&node, "topics delete t", 1, "there is no topic t");
}

#[test]
fn connection_flags_work_before_and_after_the_subcommand() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let _broker = Broker::master(&node, "a", "10.0.0.1:1", &["orders"]);
    let flags = format!("--json --timeout-ms 20000 -n {},{}", free_address(), node.at());
    for (command, action) in
        [("brokers", "drain a"), ("topics", "delete orders"), ("views", "set v --clients ::1")]
    {
        for line in [format!("{command} {flags} {action}"), format!("{command} {action} {flags}")] {
            let finished = execute(&format!("{line} --dry-run"));
            assert_eq!(finished.json()["changed"], true, "{line}: {finished:?}");
            assert!(finished.stderr.contains("skipped"), "{line}: {finished:?}");
        }
    }
    assert_fails(&node, "brokers --cluster C drain a", 2, "--cluster");
    assert_fails(&node, &format!("brokers drain a --http {}", node.http()), 2, "use --addr");
}

#[test]
fn verbs_fail_without_a_leader() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = three_nodes(dir.path(), &[]);
    let survivor = nodes.pop().unwrap();
    drop(nodes);
    until("the command reports the lost quorum", || {
        let finished = attempt(&survivor, "brokers drain a --force --json");
        finished.code == 1 && finished.json()["code"] == "no-leader"
    });
}

#[test]
fn release_removes_the_brokers_that_the_guard_holds() {
    const HELD: usize = 4;
    let dir = tempfile::tempdir().unwrap();
    let nodes = three_nodes(dir.path(), &[STABLE, &[NO_DIALS]].concat());
    let (leading, follower) = (&nodes[leader(&nodes)], &nodes[(leader(&nodes) + 1) % 3]);
    assert_eq!(succeed(follower, "brokers release --json").json()["changed"], false);
    let play = Play::start(&address_list(&nodes), &["--brokers", "10", "--topics", "2", "--period", "3600"]);
    until_broker_count(&nodes, 10);
    drop(play);
    until_broker_count(&nodes, HELD);
    let _alive = Broker::master(follower, "alive", "10.0.0.1:1", &["orders"]);
    eventually(follower, "brokers", |list| list.stdout.matches("held by the eviction guard").count() == HELD);
    assert_fails(follower, "brokers release alive", 1, "does not hold alive");

    let planned = succeed(follower, "brokers release --dry-run --json").json();
    assert_eq!(planned["brokers"].as_array().unwrap().len(), HELD, "{planned}");
    assert_eq!(brokers(leading).len(), HELD + 1);

    let address = planned["brokers"][0]["address"].as_str().unwrap();
    succeed(follower, &format!("brokers release {address}")).line("released 1 broker");
    until_broker_count(&nodes, HELD);
    let last = records(follower, address).pop().unwrap();
    assert!(last["what"].as_str().unwrap().contains("an operator released it"), "{last}");
    assert!(last["peer"].as_str().unwrap().contains("127.0.0.1"), "{last}");

    succeed(leading, "brokers release").line("released 3 brokers");
    until_broker_count(&nodes, 1);
    until("the guard ends", || {
        metric::<f64>(leading, "rocketmq_namesrv_eviction_guard_held_for_seconds") == 0.0
    });
    succeed(follower, "status --wait 60s");
}
