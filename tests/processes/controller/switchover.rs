//! `controller elect` behind a fence.

use super::broker::{self, Replica, State};
use super::{LONG_TIMEOUT, NAME, ON, addresses, node, state, until_master, until_problem, until_version_5};
use crate::operator::{until_exits, until_prints};
use crate::process::{Node, cluster_with, failure_of, leader, stdout_of};
use std::thread::{JoinHandle, spawn};

/// Starts the command, and waits until brokers are told of the fence.
async fn elect<T: Send + 'static>(node: &Node, run: fn(&[&str]) -> T) -> JoinHandle<T> {
    let http = node.http();
    let command =
        spawn(move || run(&["controller", "elect", NAME, "--timeout-ms", "20000", "--http", &http]));
    let fenced = State::new(Some(1), 1, &[-2, 1, 2], 3);
    broker::state_where(node.address, NAME, "the fence is up", |state| *state == fenced).await;
    command
}

/// Returns both streams of a command that exits with `code`.
fn output(command: &str, code: i32) -> String {
    let output = crate::process::run(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// A master's next check drops the member that it has never seen.
async fn propose(master: &Replica, members: &[i64]) {
    assert_ne!(master.ask(&master.identity().alter_set(1, members, 3)).await.code, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn next_leader_finishes_the_switchover_and_the_command_awaits_the_winner() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster_with(dir.path(), &[ON]);
    nodes.iter().for_each(until_version_5);
    let [master, slave] = broker::group(&addresses(&nodes), NAME, LONG_TIMEOUT).await;
    let first_leader = nodes.remove(leader(&nodes));
    let command = elect(&nodes[0], stdout_of).await;
    master.update(|me| me.max_offset = 500).await;
    propose(&master, &[1, 2]).await;
    first_leader.kill();
    assert_eq!(state(&nodes[0]).await.master, Some(1));

    slave.update(|me| me.max_offset = 500).await;
    assert_eq!(until_master(&nodes[0], Some(2)).await, State::new(Some(2), 2, &[2], 4));
    slave.take_role().await;
    master.take_role().await;
    assert!(!command.is_finished(), "the winner needs a second copy");
    slave.sync(&[1, 2]).await;
    assert!(command.join().unwrap().contains("elected master in epoch 2"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn dry_run_changes_nothing_and_an_abort_is_explained() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, _slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    let dry_run = format!("controller elect {NAME} --dry-run --http {}", node.http());
    until_prints(0, &dry_run, "Winner:        2\nBytes at risk: 0\nLossless:      yes");
    until_prints(0, &format!("{dry_run} --force"), "no master is fenced");

    let command = elect(&node, failure_of).await;
    until_problem(&node, Some("switching"));
    master.update(|me| me.max_offset = 500).await;
    propose(&master, &[-2, 1]).await;
    let (code, message) = command.join().unwrap();
    assert!(code == 1 && message.contains("aborted, because the master dropped the winner"), "{message}");
    assert_eq!(state(&node).await, State::new(Some(1), 1, &[1], 4));
    let refused = until_exits(1, &format!("{dry_run} --id 2"));
    assert!(refused.contains("Bytes at risk: 500") && refused.contains("not a running member"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn http_api_fences_the_master_by_default() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [_master, _slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    let dry_run = format!(r#"{{"broker":"{NAME}","dryRun":true}}"#);
    crate::process::until("the preview is lossless", || {
        let answer = crate::compatibility::http::json(&node, "POST", "/api/v1/controller/elect", &dry_run);
        answer["preview"]["winner"] == 2 && answer["risk"].is_null()
    });
}

/// A 5.1.3 master never proposes to drop a member that it has not seen.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn master_that_sends_no_proposal_is_asked_whether_it_is_fenced() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    master.update(|me| me.in_sync_slaves = Some(1)).await;
    let command = elect(&node, stdout_of).await;
    // At first the master is not fenced, and then the winner is behind.
    for replica in [&master, &slave] {
        crate::leases::outlast(&node, std::time::Duration::from_secs(1));
        assert_eq!(state(&node).await.master, Some(1));
        replica.update(|me| (me.max_offset, me.in_sync_slaves) = (500, Some(2))).await;
    }
    until_master(&node, Some(2)).await;
    slave.take_role().await;
    slave.sync(&[1, 2]).await;
    assert!(command.join().unwrap().contains("elected master in epoch 2"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn fence_waits_for_the_topics_and_later_ones_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    master.update(|me| me.topics = &[("early", 4)]).await;
    let copy = async {
        tokio::task::yield_now().await;
        crate::leases::outlast(&node, std::time::Duration::from_secs(1));
        assert_eq!(state(&node).await.set, [1, 2], "sends go on meanwhile");
        slave.update(|me| me.topics = &[("early", 4)]).await;
    };
    let (command, ()) = tokio::join!(elect(&node, crate::process::run), copy);
    master.update(|me| me.topics = &[("early", 4), ("late", 4)]).await;
    propose(&master, &[1, 2]).await;
    until_master(&node, Some(2)).await;
    slave.take_role().await;
    slave.sync(&[1, 2]).await;
    let output = command.join().unwrap();
    assert!(
        output.status.success() && String::from_utf8_lossy(&output.stderr).contains("1 topic (late)"),
        "{output:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn switchover_is_not_called_lossless_unless_the_winner_shows_the_topics() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    master.update(|me| me.topics = &[("grown", 8), ("new", 4), ("same", 4)]).await;
    slave.update(|me| me.topics = &[("grown", 4), ("same", 4)]).await;
    let dry_run = format!("controller elect {NAME} --dry-run --http {}", node.http());
    // Each waits for the topics.
    let runs = [(dry_run.clone(), 1), (format!("{dry_run} --allow-missing-topics"), 0)];
    let [refused, allowed] =
        runs.map(|(command, code)| spawn(move || output(&command, code))).map(|run| run.join().unwrap());
    assert!(refused.contains("--id 2 --allow-missing-topics"), "{refused}");
    slave.refuse_questions().await;
    let unlisted = until_exits(0, &dry_run);
    for (said, expected) in [(allowed, "2 topics (grown, new)"), (unlisted, "did not list their topics")] {
        assert!(said.contains("Lossless:      no") && said.contains(expected), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn winner_without_a_static_mapping_is_refused_unless_the_master_stops_anyway() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave, third] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    let command = |words: &str| format!("controller {words} --http {}", node.http());
    master.update(|me| me.mapping = Some(7)).await;
    third.update(|me| me.mapping = Some(7)).await;
    for (mapping, words) in [(None, "elect g --id 2"), (Some(6), "elect g --id 2 --dry-run")] {
        slave.update(|me| me.mapping = mapping).await;
        let said = output(&command(words), 1);
        assert!(said.contains("mapping of 1 static topic (shared)"), "{said}");
    }
    until_prints(0, &command("elect g --id 3 --dry-run"), "Lossless:      yes");
    assert_eq!(state(&node).await, State::new(Some(1), 1, &[1, 2, 3], 2));

    let stop = command("prepare-stop g --id 1");
    let stop = spawn(move || output(&stop, 0));
    broker::state_where(node.address, NAME, "the fence is up", |state| state.set.contains(&-2)).await;
    propose(&master, &[1, 2, 3]).await;
    until_master(&node, Some(2)).await;
    for replica in [&slave, &master, &third] {
        replica.take_role().await;
    }
    slave.sync(&[1, 2, 3]).await;
    let said = stop.join().unwrap();
    assert!(said.contains("static topic (shared)") && said.contains("topicQueueMapping.json"), "{said}");
}

/// Its change of role has failed, but its replication service still proposes sets.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn winner_that_stays_a_slave_fails_the_commands_until_the_advised_repair() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    let command = elect(&node, crate::process::run).await;
    propose(&master, &[1, 2]).await;
    until_master(&node, Some(2)).await;
    master.take_role().await;
    slave.sync(&[1, 2]).await;
    slave.done(&slave.identity().register_route(false, 1)).await;
    assert_eq!(command.join().unwrap().status.code(), Some(1));

    let at = format!("--http {}", node.http());
    until_problem(&node, Some("role-not-taken"));
    let (code, refusal) =
        failure_of(&["controller", "prepare-stop", NAME, "--id=1", "--dry-run", "--http", &node.http()]);
    assert!(code == 1 && refusal.contains("no working master"), "{refusal}");
    let repair = format!("controller elect {NAME} --id 1 --force");
    let status = crate::process::run(&["controller", "status", "--json", "--http", &node.http()]);
    assert!(String::from_utf8_lossy(&status.stdout).contains(&repair), "{status:?}");
    until_exits(0, &format!("{repair} {at}"));
    master.take_role().await;
    until_problem(&node, None);
}

/// It has copied its predecessor's data version, so the tables see no change.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn winner_works_although_its_registration_equals_its_last_one_as_a_slave() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    let command = elect(&node, stdout_of).await;
    propose(&master, &[1, 2]).await;
    until_master(&node, Some(2)).await;
    slave.done(&slave.identity().register_route(true, 1)).await;
    master.take_role().await;
    slave.sync(&[1, 2]).await;
    assert!(command.join().unwrap().contains("elected master in epoch 2"));
}

/// As when a proxy restarts just before the command.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn master_that_has_only_lost_its_connections_is_fenced() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    slave.kill().await;
    master.kill().await;
    until_problem(&node, Some("no-in-sync-replica"));
    slave.resume().await;
    let returns = async {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        master.resume().await;
    };
    let (command, ()) = tokio::join!(elect(&node, failure_of), returns);
    propose(&master, &[-2, 1]).await;
    assert_eq!(command.join().unwrap().0, 1);
    assert_eq!(state(&node).await.master, Some(1));
}
