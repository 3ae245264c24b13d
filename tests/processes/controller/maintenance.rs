//! `controller pause`, `exclude` and `prepare-stop`.

use super::broker;
use super::{LONG_TIMEOUT, NAME, node, state, status, until_master, until_problem};
use crate::operator::until_prints;
use crate::process::{Node, failure_of, stdout_of};
use serde_json::json;

fn prints(node: &Node, code: i32, command: &str, text: &str) {
    let line = format!("{command} --timeout-ms 20000 --http {}", node.http());
    if code == 0 {
        until_prints(0, &line, text);
    } else {
        let (found, message) = failure_of(&line.split(' ').collect::<Vec<_>>());
        assert!(found == code && message.contains(text), "{line}: {found}, {message}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn pause_holds_the_failover_and_an_exclusion_steers_it() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    prints(&node, 0, "controller pause --reason rewiring", "all groups: automatic elections are paused");
    let [master, second, _third] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    for (code, command, text) in [
        (1, "pause typo", "no group named typo"),
        (1, "pause g --undo", "all groups are paused"),
        (1, "exclude g", "give a broker name and --id"),
        (1, "exclude g --id 9", "no replica 9"),
        (1, "exclude g --id 1", "elect another one first"),
        (0, "exclude g --id 3 --dry-run", "(dry run)"),
        (0, "pause --undo --dry-run", "(dry run)"),
        (0, "pause", "nothing to change"),
        (0, &format!("exclude {}", second.address()), "replica 2 is excluded"),
        (0, "status", "g: in all groups, automatic elections are paused (rewiring); set by"),
    ] {
        prints(&node, code, &format!("controller {command}"), text);
    }
    master.kill().await;
    until_problem(&node, Some("paused"));
    assert_ne!(second.ask(&second.identity().elect()).await.code, 0);
    assert_eq!(state(&node).await.master, Some(1));
    prints(&node, 0, "controller pause --undo", "no longer paused");
    until_master(&node, Some(3)).await;
    prints(&node, 0, "why g", "replica 2 is excluded");
    prints(&node, 0, "why --section admin", "all groups: automatic elections are paused (rewiring)");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn replicas_may_stop_one_at_a_time_and_the_master_hands_over() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, second, third] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    prints(&node, 0, "controller prepare-stop g --id 1 --dry-run", "would hand over to replica 2");
    prints(&node, 0, "controller prepare-stop g --id 3", "replica 3 may stop");
    prints(&node, 1, "controller prepare-stop g --id 2 --wait 0s", "needs 2 in sync");
    third.done(&third.identity().register()).await;
    assert_eq!(status(&node)["maintenance"], json!([]));

    let (http, address) = (node.http(), master.address());
    let command = std::thread::spawn(move || {
        stdout_of(&["controller", "prepare-stop", &address, "--timeout-ms", "20000", "--http", &http])
    });
    until_problem(&node, Some("switching"));
    master.ask(&master.identity().alter_set(1, &[1, 2, 3], 3)).await;
    until_master(&node, Some(2)).await;
    second.take_role().await;
    second.sync(&[1, 2]).await;
    crate::leases::outlast(&node, std::time::Duration::from_secs(1));
    assert!(!command.is_finished(), "the old master is the second copy");
    second.sync(&[1, 2, 3]).await;
    assert!(command.join().unwrap().contains("replica 1 may stop"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn master_that_cannot_confirm_a_fence_gets_none() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, _second, _third] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    master.update(|me| (me.version, me.refuses) = (439, true)).await;
    let before = state(&node).await;
    prints(&node, 1, "controller elect g --dry-run", "would be refused");
    prints(&node, 1, "controller elect g", "globalWhiteRemoteAddresses");
    prints(&node, 1, "controller prepare-stop g --id 1 --wait 1s", "globalWhiteRemoteAddresses");
    assert_eq!((state(&node).await, &status(&node)["maintenance"]), (before, &json!([])));

    master.update(|me| me.version = 441).await;
    prints(&node, 0, "controller elect g --dry-run", "the master did not tell");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn aborted_handover_is_not_repeated_and_leaves_no_mark() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, _second, _third, _fourth] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    let line =
        format!("controller prepare-stop g --id 1 --wait 20s --timeout-ms 20000 --http {}", node.http());
    let command = std::thread::spawn(move || failure_of(&line.split(' ').collect::<Vec<_>>()).1);
    until_problem(&node, Some("switching"));
    master.ask(&master.identity().alter_set(1, &[1, 3, 4], 3)).await;
    let message = command.join().unwrap();
    assert_eq!(state(&node).await, broker::State::new(Some(1), 1, &[1, 3, 4], 4));
    assert!(message.lines().last().unwrap().contains("the master dropped the winner"), "{message}");
    assert_eq!(status(&node)["maintenance"], json!([]));

    prints(&node, 0, "controller prepare-stop g --id 3", "may stop");
    master.sync(&[1, 3]).await;
    prints(&node, 1, "controller prepare-stop g --id 3 --wait 0s", "must keep running");
    assert_eq!(status(&node)["maintenance"][0]["id"], 3, "the mark of the earlier command stays");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn dead_replica_may_stop_whatever_its_group_lacks() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    for (id, replica) in [(2, slave), (1, master)] {
        let command = format!("controller prepare-stop g --id {id} --wait 0s");
        prints(&node, 1, &command, "must keep running");
        replica.kill().await;
        prints(&node, 0, &command, "may stop");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn stop_respects_the_settings_of_whoever_is_the_master_afterward() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    let stop = |id| format!("controller prepare-stop g --id {id} --dry-run");
    master
        .update(|me| me.settings = "allAckInSyncStateSet=false\nminInSyncReplicas=1\ninSyncReplicas=2")
        .await;
    prints(&node, 1, &stop(2), "needs 2 in sync");
    master
        .update(|me| me.settings = "allAckInSyncStateSet=true\nminInSyncReplicas=1\ninSyncReplicas=2")
        .await;
    prints(&node, 0, &stop(2), "could stop");
    prints(&node, 1, &stop(1), "needs 2 in sync");
    slave.update(|me| me.refuses = true).await;
    prints(&node, 0, &format!("{} --json", stop(1)), "replica 2 did not tell");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn pause_and_exclusion_stay_visible_until_they_end() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let _group: [_; 3] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    prints(&node, 0, "controller pause g --reason rewiring", "paused");
    prints(&node, 1, "controller pause --undo", "still paused by name: g");
    prints(&node, 0, "controller pause", "all groups");
    prints(&node, 0, "controller pause --undo --json", "still paused by name: g");
    prints(&node, 0, "controller exclude g --id 3", "excluded");
    for command in ["status", "brokers", "route g", "why g"] {
        until_prints(0, &format!("{command} -n {}", node.at()), "elections paused, replica excluded");
    }
    assert_eq!(
        crate::process::metric::<u64>(&node, "rocketmq_namesrv_broker_names_marked{mark=\"paused\"}"),
        1
    );
    prints(&node, 5, "status --check-brokers", "not healthy");
    prints(&node, 0, "controller pause g --undo", "no longer paused");
    prints(&node, 0, "controller pause --undo", "nothing to change");
    prints(&node, 0, "status --check-brokers", "g: replica excluded");
}
