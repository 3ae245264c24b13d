//! Brokers with thousands of topics register at once. That must not delay heartbeats and cause an election.

use crate::client::{Client, registration};
use crate::process::{Node, cluster, leader, metric, stable_cluster, until, until_broker_count};
use std::{fs, thread};

const TOPICS: usize = 5_000;

/// Returns the CPU time of a node's low-priority pool, in clock ticks.
fn background_ticks(node: &Node) -> u64 {
    let ticks = |stat: String| {
        let (_, fields) = stat.split_once("(background)")?;
        // utime and stime: fields 14 and 15 in proc_pid_stat(5).
        Some(fields.split_whitespace().skip(11).take(2).map(|time| time.parse::<u64>().unwrap()).sum::<u64>())
    };
    let threads = fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap();
    // A thread may exit in the meantime.
    threads.filter_map(|thread| ticks(fs::read_to_string(thread.ok()?.path().join("stat")).ok()?)).sum()
}

/// Whether an election happens depends on the machine. Which threads do the work does not.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn large_registrations_are_processed_at_low_priority() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    register_at_once(&nodes, 9);
    assert!(nodes.iter().map(background_ticks).sum::<u64>() > 0);
}

#[test]
#[ignore = "needs an idle machine: other load causes elections too"]
fn large_registrations_at_once_cause_no_election() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster(dir.path());
    let term = |node| metric::<u64>(node, "rocketmq_namesrv_raft_term");
    let before = term(&nodes[leader(&nodes)]);
    register_at_once(&nodes, 120);
    for node in &nodes {
        assert_eq!(term(node), before, "the load caused an election");
    }
}

/// Registers brokers concurrently, and waits until all nodes have them.
fn register_at_once(nodes: &[Node], brokers: usize) {
    let topics: Vec<String> = (0..TOPICS).map(|number| format!("topic-{number}")).collect();
    let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
    let addresses: Vec<_> = nodes.iter().map(|node| node.address).collect();
    let register = |number: usize| {
        let mut client = Client::connect(addresses[number % addresses.len()]).unwrap();
        let request = registration(&format!("b{number}"), "0", &format!("10.0.0.{number}:10911"), &topics);
        until("the broker is registered", || client.call(&request).unwrap().code == 0);
        client
    };
    // The connections stay open: a broker that disconnects is removed.
    let _brokers: Vec<Client> = thread::scope(|scope| {
        let registering: Vec<_> = (1..=brokers).map(|number| scope.spawn(move || register(number))).collect();
        registering.into_iter().map(|broker| broker.join().unwrap()).collect()
    });
    until_broker_count(nodes, brokers);
}
