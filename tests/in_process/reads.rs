//! Tests which nodes serve lookups, and how stale the results may be.

use super::client::{Broker, Client, request};
use super::liveness::{assert_stays, gone, removal_barrier};
use super::nodes::{self, Node, PATIENCE, simulated};
use raft_namesrv::test_kit::wire::codes::request as code;
use std::time::Duration;
use tokio::time::Instant;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn min_revision_read_sees_a_write_made_at_another_node() {
    let nodes = nodes::stable_cluster().await;
    let mut writer = Client::connect(nodes[0].address()).await;
    for n in 0..20 {
        let value = n.to_string();
        let put = request(
            code::PUT_KV_CONFIG,
            &[("namespace", "n"), ("key", "k"), ("value", &value), ("__READ_MODE", "local")],
        );
        let answer = writer.done(&put).await;
        let revision =
            answer.field("__REVISION").expect("a write must return its revision on request").to_owned();
        for (at, node) in (1..).zip(&nodes) {
            let mut reader = Client::connect(node.address()).await;
            let key = [("namespace", "n"), ("key", "k")];
            let at_least = request(code::GET_KV_CONFIG, &[key[0], key[1], ("__MIN_REVISION", &revision)]);
            let answer = reader.done(&at_least).await;
            assert_eq!(answer.field("value"), Some(&*value), "node {at}");
            assert!(answer.field("__REVISION").unwrap().parse::<u64>().unwrap() >= revision.parse().unwrap());
            let linearizable =
                request(code::GET_KV_CONFIG, &[key[0], key[1], ("__READ_MODE", "linearizable")]);
            assert_eq!(reader.done(&linearizable).await.field("value"), Some(&*value), "node {at}");
        }
    }
    let plain = writer.done(&request(code::GET_KV_CONFIG, &[("namespace", "n"), ("key", "k")])).await;
    assert_eq!(plain.field("__REVISION"), None, "extension fields are sent only on request");
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn read_of_an_unreached_revision_times_out() {
    let node = simulated::alone_with(|_| {}).await;
    let mut client = Client::connect(node.address()).await;
    let begun = Instant::now();
    let far = request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "t"), ("__MIN_REVISION", "1000000")]);
    let answer = client.ask(&far).await;
    assert_eq!(answer.code, 1, "a stale table must never yield TOPIC_NOT_EXIST");
    assert!((2_000..3_000).contains(&begun.elapsed().as_millis()), "{:?}", begun.elapsed());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn restarted_node_waits_for_a_leader_and_then_serves_stale_data() {
    let mut nodes = simulated::cluster_with(3, |config| {
        config.service.readiness.recovery_wait = Some(Duration::from_secs(2));
    })
    .await;
    let broker = Broker::new("b", 3);
    let mut client = Client::connect(nodes[0].address()).await;
    client.done(&broker.register()).await;
    nodes::same_revision(&nodes).await;
    let mut stopped = Vec::new();
    while let Some(node) = nodes.pop() {
        stopped.push(node.stop().await);
    }
    let node = stopped.pop().unwrap().start().await;
    let begun = Instant::now();
    assert!(Client::is_refused(node.address()).await);
    let mut client = Client::connect_when_listening(node.address()).await;
    assert!(client.route("b_t0").await.is_ok());
    assert!(begun.elapsed() >= Duration::from_millis(500), "the node must wait for a leader first");
    assert_eq!(*node.running.service.ready().borrow(), raft_namesrv::test_kit::service::Ready::Stale);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn without_a_quorum_lookups_succeed_and_writes_fail_promptly() {
    let mut nodes = simulated::cluster(3).await;
    let mut client = Client::connect(nodes[0].address()).await;
    let broker = Broker::new("b", 3);
    client.done(&broker.register()).await;
    nodes::same_revision(&nodes).await;
    let others = nodes.split_off(1);
    for node in others {
        node.stop().await;
    }
    let begun = Instant::now();
    let answer = client.ask(&broker.unregister()).await;
    assert_ne!(answer.code, 0, "an uncommitted write must not succeed");
    assert!(begun.elapsed() < Duration::from_secs(3), "{:?}", begun.elapsed());
    assert!(client.route("b_t0").await.is_ok());
    nodes.remove(0).stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broker_survives_a_node_shutdown_but_not_its_own_disconnect() {
    let mut nodes = nodes::cluster(3).await;
    let mut broker_connection = Client::connect(nodes[0].address()).await;
    let broker = Broker::new("b", 3);
    broker_connection.done(&broker.register()).await;
    nodes::same_revision(&nodes).await;
    nodes.remove(0).stop().await;
    removal_barrier(&nodes, "other").await;
    assert_stays(&nodes, &broker).await;

    let mut other_node = Client::connect(nodes[1].address()).await;
    other_node.done(&broker.register()).await;
    drop(other_node);
    gone(&nodes, &broker).await;
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn linearizable_read_mode_fails_reads_without_a_quorum() {
    let mut nodes = simulated::cluster_with(3, |config| {
        config.service.read_mode = raft_namesrv::test_kit::protocol::ReadMode::Linearizable;
    })
    .await;
    let mut client = Client::connect(nodes[0].address()).await;
    client.done(&Broker::new("b", 3).register()).await;
    assert!(client.route("b_t0").await.is_ok());
    for node in nodes.split_off(1) {
        node.stop().await;
    }
    assert_eq!(client.route("b_t0").await, Err(1));
    let local = request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "b_t0"), ("__READ_MODE", "local")]);
    assert_eq!(client.ask(&local).await.code, 0, "a request may ask for a weaker read mode");
    nodes.remove(0).stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_topic_list_is_complete() {
    let node = Node::alone().await;
    let mut client = Client::connect(node.address()).await;
    client.done(&Broker::new("b", 6_000).register()).await;
    let answer = client.done(&request(code::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, &[])).await;
    let topics = super::client::json_of(&answer)["topicList"].as_array().unwrap().len();
    assert_eq!(topics, 6_000);
    node.stop().await;
}

/// The number of restarts.
const ROUNDS: usize = 20;

/// Repeated restarts on the same ports and directory leak nothing and lose no data. Runs in a child process,
/// so that other tests do not affect the file and thread counts.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn restarts_keep_all_data_and_leak_nothing() {
    crate::own_process::run(|| {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        runtime.unwrap().block_on(restart_repeatedly());
    });
}

async fn restart_repeatedly() {
    // Short timeouts, because every restart waits for an election.
    let timing = raft::Timing { heartbeat_ms: 20, election_min_ms: 50, election_max_ms: 100 };
    let mut node = Node::alone_with(|config| config.timing = timing).await;
    let mut baseline = None;
    for round in 0..ROUNDS {
        let mut client = Client::connect(node.address()).await;
        let value = round.to_string();
        client
            .done(&request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", &value), ("value", &value)]))
            .await;
        drop(client);
        node = node.stop().await.start().await;
        node.ready().await;
        let mut client = Client::connect(node.address()).await;
        for before in 0..=round {
            let key = before.to_string();
            let get = request(code::GET_KV_CONFIG, &[("namespace", "n"), ("key", &key)]);
            assert_eq!(client.done(&get).await.field("value"), Some(&*key), "round {round}");
        }
        baseline.get_or_insert_with(files_and_threads);
    }
    let (files, threads) = baseline.unwrap();
    let begun = Instant::now();
    // Tasks may take a moment to finish, and tokio controls the size of its blocking pool.
    loop {
        let (files_now, threads_now) = files_and_threads();
        if files_now <= files && threads_now <= threads + ROUNDS / 2 {
            break;
        }
        let grown =
            format!("{files_now} files (initially {files}), {threads_now} threads (initially {threads})");
        assert!(begun.elapsed() < PATIENCE, "{grown}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    node.stop().await;
}

/// Counts this process's open files and threads.
fn files_and_threads() -> (usize, usize) {
    let count = |what| std::fs::read_dir(format!("/proc/self/{what}")).unwrap().count();
    (count("fd"), count("task"))
}
