//! Failovers, and the faults of nodes that must not cause one.

use super::broker::{self, METADATA, State, ask};
use super::{LONG_TIMEOUT, NAME, ON, SHORT_TIMEOUT, addresses, node, state, until_master, until_version_5};
use crate::cli::watch::Watcher;
use crate::client::request;
use crate::leases::outlast;
use crate::operator::{alerted, until_exits};
use crate::process::{Node, STABLE, cluster_with, history, leader, metric, stdout_of, until};
use crate::security::Files;

fn counted(node: &Node, name: &str) -> u64 {
    metric(node, &format!("rocketmq_namesrv_controller_{name}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn election_shows_in_the_history_metrics_and_alerts_and_survives_a_restart() {
    const ELECTION: &str = "elected master in epoch 2: the master closed its connections; \
        candidates: 3 (epoch 1, offset 900), 2 (epoch 1, offset 800)";
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, behind, mut ahead] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    behind.update(|me| me.max_offset = 800).await;
    ahead.update(|me| me.max_offset = 900).await;
    let revision = crate::process::status(&node)["revision"].to_string();
    let watcher = Watcher::start(&["--from", &revision, "--http", &node.http()]);
    master.kill().await;
    let elected = ahead.notice(2).await;
    assert_eq!(elected, State::new(Some(3), 2, &[3], 3));

    ahead.take_role().await;
    assert!(watcher.line(ELECTION).contains(&ahead.address()));
    drop(watcher);
    for subject in [NAME, &ahead.address()] {
        let why = stdout_of(&["why", subject, "--timeout-ms", "20000", "--http", &node.http()]);
        assert!(why.contains(ELECTION), "{why}");
        assert!(
            why.contains("failover, it is the new master") && !why.contains("another address took"),
            "{why}"
        );
    }
    until("the election and its notice are counted", || {
        counted(&node, "elections_total{reason=\"disconnected\"}") == 1
            && counted(&node, "notice_sends_total{result=\"sent\"}") > 0
    });
    let names = ["groups", "elections_total{reason=\"first\"}", "problem_groups{problem=\"single_copy\"}"];
    assert_eq!(names.map(|name| counted(&node, name)), [1, 1, 1]);
    assert!(counted(&node, "heartbeats_total") >= 3);
    alerted(&node, &["single-copy"]);

    let node = node.kill().start();
    assert_eq!(state(&node).await, elected);
    assert_eq!(history(&node, NAME, "masterElected").len(), 2);
    behind.update(|me| me.max_offset = 900).await;
    ahead.sync(&[2, 3]).await;
    until_exits(0, &format!("alerts --http {}", node.http()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn healthy_master_survives_a_paused_and_a_killed_leader_and_a_hung_one_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster_with(dir.path(), &[ON]);
    nodes.iter().for_each(until_version_5);
    let [master, _slave] = broker::group(&addresses(&nodes), NAME, SHORT_TIMEOUT).await;
    let healthy = State::new(Some(1), 1, &[1, 2], 2);

    let paused = nodes.remove(leader(&nodes));
    paused.pause(true);
    outlast(&nodes[leader(&nodes)], SHORT_TIMEOUT * 3 / 2);
    paused.pause(false);
    // This write is ordered after anything that the node proposed when it resumed.
    crate::sample_data::write(&paused, &["kv", "put", "NS", "key", "value"]);
    assert_eq!(state(&paused).await, healthy);

    nodes.push(paused);
    nodes.remove(leader(&nodes)).kill();
    outlast(&nodes[leader(&nodes)], SHORT_TIMEOUT);
    assert_eq!(state(&nodes[0]).await, healthy);

    master.hang().await;
    assert_eq!(until_master(&nodes[0], Some(2)).await, State::new(Some(2), 2, &[2], 3));
}

/// <https://github.com/apache/rocketmq/issues/4771>
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn unclean_election_from_the_bootstrap_file_raises_an_alert() {
    let dir = tempfile::tempdir().unwrap();
    let file = Files(dir.path())
        .write("settings", "enableControllerInNamesrv=true\nenableElectUncleanMaster=true\n");
    let nodes = cluster_with(dir.path(), &[&["-c", &file], STABLE].concat());
    nodes.iter().for_each(until_version_5);
    let [master, _slave] = broker::group(&addresses(&nodes), NAME, LONG_TIMEOUT).await;
    master.sync(&[1]).await;
    master.kill().await;
    until_master(&nodes[0], Some(2)).await;
    alerted(&nodes[0], &["single-copy", "unclean-election"]);
    assert_eq!(counted(&nodes[0], "problem_groups{problem=\"unclean_election\"}"), 1);
    assert!(history(&nodes[0], NAME, "masterElected").iter().any(|what| what.contains("unclean")));
}

/// <https://github.com/apache/rocketmq/issues/9082>
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn brokers_are_sent_to_the_advertised_address() {
    const ADVERTISED: &str = "namesrv.test:9876";
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[ON, "--advertise-address", ADVERTISED]);
    until_version_5(&node);
    until("the address is published", || node.get("/rocketmq/nsaddr").body.ends_with(ADVERTISED));
    let reply = ask(node.address, &request(METADATA, &[])).await;
    assert_eq!(reply.field("controllerLeaderAddress"), Some(ADVERTISED));
    assert_eq!(reply.field("peers"), Some(&*format!("n1:{ADVERTISED};")));
}
