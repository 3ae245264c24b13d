//! `mqadmin electMaster` beside a running master.

use super::broker::{DEFAULTS, Identity, RECOMMENDED, Replica, State, ask, state_where};
use super::{NAME, cluster, elections, group, state, until_master};
use crate::nodes::Node;
use raft_namesrv::test_kit::wire::RemotingCommand;
use std::time::Duration;
use tokio::time::{Instant, sleep};

async fn designate(node: &Node, winner: &Replica) -> RemotingCommand {
    let asked = Instant::now();
    let reply = ask(node.address(), &winner.identity().designate()).await;
    assert!(asked.elapsed() < Duration::from_secs(3), "mqadmin has given up");
    reply
}

async fn until_fenced(node: &Node) {
    state_where(node.address(), NAME, "the fence is up", |state| state.set.contains(&-2)).await;
}

/// A master's next check drops the member that it has never seen.
async fn confirm(master: &Replica) {
    master.ask(&master.identity().alter_set(1, &[1, 2], 3)).await;
}

#[tokio::test(start_paused = true)]
async fn quick_switchover_is_answered_with_its_election() {
    let nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    master.update(|me| me.in_sync_slaves = Some(1)).await;
    let fence = async {
        until_fenced(&nodes[0]).await;
        master.update(|me| me.in_sync_slaves = Some(2)).await;
    };
    let (reply, ()) = tokio::join!(designate(&nodes[1], &slave), fence);
    assert_eq!((reply.code, reply.field("masterBrokerId")), (0, Some("2")), "{reply:?}");
}

/// Only the node's questions can end the fence of a 5.1.3 master.
#[tokio::test(start_paused = true)]
async fn slow_switchover_goes_on_after_its_answer_until_the_winner_has_the_log() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    master.update(|me| (me.in_sync_slaves, me.version) = (Some(1), 439)).await;
    let reply = designate(&nodes[0], &slave).await;
    assert!(reply.code == 2012 && reply.remark.as_ref().unwrap().contains("goes on"), "{reply:?}");
    master.update(|me| (me.in_sync_slaves, me.max_offset) = (Some(2), 500)).await;
    sleep(Duration::from_secs(3)).await;
    assert_eq!(state(&nodes[0]).await.master, Some(1));
    slave.update(|me| me.max_offset = 500).await;
    until_master(&nodes[0], Some(2)).await;
}

#[tokio::test(start_paused = true)]
async fn repeated_request_waits_for_the_running_switchover() {
    let nodes = cluster(3).await;
    let [master, slave, other] = group(&nodes).await;
    assert_eq!(designate(&nodes[0], &slave).await.code, 2012);
    assert!(designate(&nodes[1], &other).await.remark.unwrap().contains("to replica 2 is in progress"));
    let (reply, ()) = tokio::join!(designate(&nodes[2], &slave), confirm(&master));
    assert_eq!((reply.code, elections(&nodes[2]).len()), (0, 2), "{reply:?}");
}

#[tokio::test(start_paused = true)]
async fn fence_that_is_never_confirmed_ends() {
    let nodes = cluster(1).await;
    let [_master, slave] = group(&nodes).await;
    assert_eq!(designate(&nodes[0], &slave).await.code, 2012);
    sleep(Duration::from_secs(20)).await;
    assert_eq!(state(&nodes[0]).await, State::new(Some(1), 1, &[1, 2], 4));
}

#[tokio::test(start_paused = true)]
async fn only_a_silent_master_that_has_not_asked_to_wait_is_replaced_at_once() {
    type Change = fn(&mut Identity);
    let (defaults, recommended, silent): (Change, Change, Change) =
        (|me| me.settings = DEFAULTS, |me| me.settings = RECOMMENDED, |me| me.ignores = true);
    let (elected, stepping_down, fenced) = (Some(2), None, Some(1));
    let cases = [
        (silent, silent, elected),
        (defaults, silent, elected),
        (defaults, defaults, stepping_down),
        (recommended, defaults, stepping_down),
        (recommended, silent, fenced),
        (defaults, recommended, fenced),
    ];
    for (number, (earlier, now, expected)) in cases.into_iter().enumerate() {
        let nodes = cluster(1).await;
        let [master, slave] = group(&nodes).await;
        master.update(earlier).await;
        sleep(Duration::from_secs(10)).await;
        master.update(now).await;
        let code = designate(&nodes[0], &slave).await.code;
        assert_eq!(code, if expected == elected { 0 } else { 2012 }, "case {number}");
        if expected != elected {
            until_fenced(&nodes[0]).await;
        }
        assert_eq!(state(&nodes[0]).await.master, expected, "case {number}");
    }
}

#[tokio::test(start_paused = true)]
async fn master_with_default_settings_steps_down_and_the_winner_needs_its_whole_log() {
    let nodes = cluster(3).await;
    let [mut master, slave] = group(&nodes).await;
    master.use_default_settings().await;
    assert!(designate(&nodes[0], &slave).await.remark.unwrap().contains("goes on"));
    assert_eq!(master.notice(2).await.master, Some(-2));
    master.update(|me| me.max_offset = 500).await;
    master.done(&master.identity().register_route(false, 2)).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(state(&nodes[0]).await.master, None);
    slave.update(|me| me.max_offset = 500).await;
    until_master(&nodes[0], Some(2)).await;
    assert!(!elections(&nodes[0])[1].is_unclean);
    assert_eq!(designate(&nodes[0], &slave).await.code, 2011, "it is the master");
}

#[tokio::test(start_paused = true)]
async fn requests_at_any_nodes_wait_for_a_new_topic_and_lead_to_one_switchover() {
    let nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    master.update(|me| me.topics = &[("new", 4)]).await;
    for node in [0, 0, 1] {
        assert!(designate(&nodes[node], &slave).await.remark.unwrap().contains("goes on"));
    }
    assert_eq!(state(&nodes[0]).await, State::new(Some(1), 1, &[1, 2], 2), "sends still flow");
    slave.update(|me| me.topics = &[("new", 4)]).await;
    until_fenced(&nodes[0]).await;
    for node in &nodes {
        assert!(designate(node, &slave).await.remark.unwrap().contains("goes on"));
    }
    confirm(&master).await;
    until_master(&nodes[0], Some(2)).await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!(elections(&nodes[0]).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn late_refusal_is_repeated_for_a_minute() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    master.update(|me| me.max_offset = 500).await;
    assert!(designate(&nodes[0], &slave).await.remark.unwrap().contains("goes on"));
    sleep(Duration::from_secs(5)).await;
    slave.update(|me| me.max_offset = 500).await;
    for pause in [50, 15] {
        assert!(designate(&nodes[0], &slave).await.remark.unwrap().contains("500 bytes behind"));
        sleep(Duration::from_secs(pause)).await;
    }
    assert_eq!(state(&nodes[0]).await.set_epoch, 2);
    designate(&nodes[0], &slave).await;
    until_fenced(&nodes[0]).await;
}
