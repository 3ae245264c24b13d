//! The mass eviction guard: which brokers it holds, how commands report it, and how to disable it.

use crate::operator::until_prints;
use crate::process::{NO_DIALS, Node, Play, STABLE, all_ready, cluster_with, leader, metric, removed, run};
use crate::process::{status, stdout_of, until, until_broker_count};

const BROKERS: usize = 10;
/// The brokers held once the 60% threshold is reached.
const KEPT: usize = 4;

fn play(nodes: &[Node], first: &str, brokers: usize) -> Play {
    let addresses: Vec<_> = nodes.iter().map(Node::at).collect();
    let count = brokers.to_string();
    let flags = ["--first", first, "--brokers", &count, "--topics", "2", "--period", "3600"];
    Play::start(&addresses.join(","), &flags)
}

/// Registers and removes one more broker. When this returns, the leader has made all earlier decisions.
fn register_and_remove_one(nodes: &[Node], others: usize) {
    let one = play(nodes, "50", 1);
    until_broker_count(nodes, others + 1);
    drop(one);
    until_broker_count(nodes, others);
}

/// Restarts the first node, moves it to the end of `nodes`, and makes it the leader.
fn restart_to_lead(nodes: &mut Vec<Node>) {
    let stopped = nodes.remove(0).kill();
    nodes.push(stopped.start());
    all_ready(nodes);
    let id = status(&nodes[2])["nodeId"].to_string();
    until("the restarted node is the leader", || {
        let leader_index = leader(nodes);
        leader_index == 2 || {
            run(&["transfer", "--to", &id, "-n", &nodes[leader_index].at()]);
            false
        }
    });
}

#[test]
fn guard_holds_brokers_across_restarts_until_they_return() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster_with(dir.path(), &[NO_DIALS]);
    let all = play(&nodes, "0", BROKERS);
    until_broker_count(&nodes, BROKERS);
    drop(all);
    until_broker_count(&nodes, KEPT);
    // Leadership may have moved since the line was logged.
    until("the guard is logged", || {
        nodes.iter().any(|node| node.has_logged("most brokers disappeared at once"))
    });
    // A single broker is still removed.
    register_and_remove_one(&nodes, KEPT);
    until("the leader reports the held brokers", || {
        metric::<usize>(&nodes[leader(&nodes)], "rocketmq_namesrv_eviction_guard_held") == KEPT
    });
    let leader_node = &nodes[leader(&nodes)];
    until("the history records the guard", || {
        leader_node.get("/api/v1/changes?search=guard").body.contains("guard began")
    });
    until_prints(5, &format!("status -n {}", leader_node.at()), "guard has kept 4 brokers");
    for node in &nodes {
        until("the node reports the guard", || {
            metric::<f64>(node, "rocketmq_namesrv_eviction_guard_held_for_seconds") > 0.0
        });
    }

    // Each node is killed in turn and then becomes the leader, so it must hold brokers that it has never
    // seen.
    for _ in 0..3 {
        restart_to_lead(&mut nodes);
        register_and_remove_one(&nodes, KEPT);
    }

    let _all = play(&nodes, "0", BROKERS);
    until_broker_count(&nodes, BROKERS);
    for node in &nodes {
        until("the guard is released", || {
            metric::<f64>(node, "rocketmq_namesrv_eviction_guard_held_for_seconds") == 0.0
        });
        assert!(!stdout_of(&["status", "--wait", "60s", "-n", &node.at()]).contains("guard"));
    }
}

#[test]
fn disabled_guard_holds_no_broker() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    std::fs::write(&file, "massEvictionGuard=false\n").unwrap();
    let nodes = cluster_with(dir.path(), &[&["-c", file.to_str().unwrap()], STABLE].concat());
    let all = play(&nodes, "0", BROKERS);
    until_broker_count(&nodes, BROKERS);
    drop(all);
    until_broker_count(&nodes, 0);
    for node in &nodes {
        assert_eq!(removed(node), (0, BROKERS as u64), "expired, disconnected");
        assert_eq!(metric::<f64>(node, "rocketmq_namesrv_eviction_guard_enabled"), 0.0);
        assert_eq!(stdout_of(&["topics", "-n", &node.at()]), "");
    }
}

#[test]
fn restarting_the_leader_without_the_guard_removes_held_brokers() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    std::fs::write(&file, "").unwrap();
    let mut nodes = cluster_with(dir.path(), &["-c", file.to_str().unwrap(), NO_DIALS]);
    let all = play(&nodes, "0", BROKERS);
    until_broker_count(&nodes, BROKERS);
    drop(all);
    until_broker_count(&nodes, KEPT);
    std::fs::write(&file, "massEvictionGuard=false\n").unwrap();
    restart_to_lead(&mut nodes);
    until_broker_count(&nodes, 0);
}
