//! A switchover to a replica that is behind, and the election that follows a switchover.

use super::broker::{Replica, ask};
use super::{NAME, cluster, group, set, state, until_master};
use crate::nodes::Node;
use raft_namesrv::test_kit;
use std::time::Duration;
use tokio::time::{Instant, sleep};

#[tokio::test(start_paused = true)]
async fn winner_must_reach_the_offset_that_the_master_had_at_the_request() {
    let nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    let designate = slave.identity().designate();
    master.refuse_questions().await;
    master.update(|me| me.max_offset = 500).await;
    let refused = ask(nodes[0].address(), &designate).await;
    assert!(
        refused.code == 2012 && refused.remark.as_ref().unwrap().contains("500 bytes behind"),
        "{refused:?}"
    );
    assert_eq!(state(&nodes[0]).await.master, Some(1));

    let load = async {
        sleep(Duration::from_secs(1)).await;
        master.update(|me| me.max_offset = 900).await;
        slave.update(|me| me.max_offset = 500).await;
    };
    let (reply, ()) = tokio::join!(ask(nodes[0].address(), &designate), load);
    assert_eq!((reply.code, state(&nodes[0]).await.master), (0, Some(2)));
}

#[tokio::test(start_paused = true)]
async fn unclean_elections_allow_a_winner_that_is_behind() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    master.refuse_questions().await;
    master.update(|me| me.max_offset = 500).await;
    assert_eq!(set(&nodes[0], "enableElectUncleanMaster=true").await.code, 0);
    assert_eq!(ask(nodes[0].address(), &slave.identity().designate()).await.code, 0);
}

#[tokio::test(start_paused = true)]
async fn winner_that_stays_a_slave_fails_the_switchover_although_the_clock_jumps() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    let brokers = async {
        while state(&nodes[0]).await.set_epoch < 3 {
            sleep(Duration::from_millis(100)).await;
        }
        master.ask(&master.identity().alter_set(1, &[1, 2], 3)).await;
        until_master(&nodes[0], Some(2)).await;
        nodes[0].advance_wall_clock(200_000);
        master.take_role().await;
        slave.sync(&[1, 2]).await;
    };
    let name = NAME.into();
    let (result, ()) = tokio::join!(test_kit::elect(&nodes[0].running, &name, Some(2), false), brokers);
    assert!(result.as_ref().is_err_and(|why| why.contains("does not accept messages")), "{result:?}");
}

/// Replica 2 takes over, and replica 1 steps down late. Returns when the set has grown again.
async fn switch_over(node: &Node, replicas: &[Replica]) -> Instant {
    for replica in replicas {
        replica.refuse_questions().await;
    }
    assert_eq!(ask(node.address(), &replicas[1].identity().designate()).await.code, 0);
    replicas[1].take_role().await;
    sleep(Duration::from_secs(4)).await;
    for replica in replicas {
        replica.take_role().await;
    }
    let before = Instant::now();
    replicas[1].sync(&(1..).take(replicas.len()).collect::<Vec<_>>()).await;
    before
}

#[tokio::test(start_paused = true)]
async fn former_master_wins_only_once_its_sends_have_timed_out() {
    let nodes = cluster(3).await;
    let replicas: [_; 2] = group(&nodes).await;
    let rejoined = switch_over(&nodes[0], &replicas).await;
    let refused = ask(nodes[1].address(), &replicas[0].identity().designate()).await;
    assert!(refused.remark.is_some_and(|remark| remark.contains("has just stepped down")));
    replicas[1].kill().await;
    until_master(&nodes[0], Some(1)).await;
    assert!((3..5).contains(&rejoined.elapsed().as_secs()), "{:?}", rejoined.elapsed());
}

#[tokio::test(start_paused = true)]
async fn another_member_does_not_wait_for_the_former_master() {
    let nodes = cluster(3).await;
    let replicas: [_; 3] = group(&nodes).await;
    let rejoined = switch_over(&nodes[0], &replicas).await;
    replicas[1].kill().await;
    until_master(&nodes[0], Some(3)).await;
    assert!(rejoined.elapsed() < Duration::from_secs(3));
}
