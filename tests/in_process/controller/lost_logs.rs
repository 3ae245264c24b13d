//! Replicas whose heartbeats show that they lack messages.

use super::broker::{State, ask};
use super::{cluster, group, state, until_master};

#[tokio::test(start_paused = true)]
async fn lost_log_that_one_node_hears_of_bars_a_replica_at_all_nodes() {
    let nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    slave.leave(0).await;
    slave.leave(1).await;
    slave.update(|me| me.confirm_offset = 500).await;
    super::outlast_timeout().await;
    master.kill().await;
    until_master(&nodes[0], None).await;
    for node in &nodes {
        assert_eq!(ask(node.address(), &slave.identity().elect()).await.code, 2012);
        assert!(
            ask(node.address(), &slave.identity().designate())
                .await
                .remark
                .unwrap()
                .contains("lost its commit log")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn newcomer_joins_the_set_only_once_its_heartbeats_show_the_log() {
    let nodes = cluster(3).await;
    let [master, newcomer, _dropped] = group(&nodes).await;
    master.sync(&[1, 3]).await;
    master.update(|me| me.max_offset = 500).await;
    let propose =
        async |epoch| ask(nodes[0].address(), &master.identity().alter_set(1, &[1, 2], epoch)).await.code;
    assert_ne!(propose(3).await, 0);
    assert_eq!(state(&nodes[0]).await, State::new(Some(1), 1, &[1], 4));

    let load = async {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        master.update(|me| me.max_offset = 900).await;
        newcomer.update(|me| me.max_offset = 500).await;
    };
    assert_eq!(tokio::join!(propose(4), load).0, 0);
}

#[tokio::test(start_paused = true)]
async fn one_odd_heartbeat_of_a_running_replica_is_no_lost_log() {
    let nodes = cluster(1).await;
    for (name, has_reconnected, code) in [("running", false, 0), ("restarted", true, 2012)] {
        let [master, slave] = super::broker::group(&[nodes[0].address()], name, super::TIMEOUT).await;
        master.refuse_questions().await;
        slave.hang().await;
        if has_reconnected {
            slave.kill().await;
        }
        let odd = super::broker::Identity { max_offset: 100, confirm_offset: 200, ..slave.identity() };
        slave.done(&odd.heartbeat()).await;
        let reply = slave.ask(&odd.designate()).await;
        assert_eq!(reply.code, code, "{reply:?}");
        assert_eq!(reply.remark.unwrap_or_default().contains("lost its commit log"), has_reconnected);
    }
}

#[tokio::test(start_paused = true)]
async fn winner_that_returns_with_less_than_it_won_with_does_not_win_again() {
    let nodes = cluster(1).await;
    let [old, winner] = group(&nodes).await;
    old.update(|me| me.max_offset = 600).await;
    winner.update(|me| me.max_offset = 500).await;
    old.kill().await;
    until_master(&nodes[0], Some(2)).await;
    winner.take_role().await;
    winner.kill().await;
    super::outlast_timeout().await;
    winner.update(|me| me.max_offset = 499).await;
    for replica in [&winner, &old] {
        replica.done(&replica.identity().register()).await;
        replica.resume().await;
    }
    assert_eq!(winner.ask(&winner.identity().elect()).await.code, 2012);
    // The rest of the old master's log was never acknowledged.
    winner.update(|me| me.max_offset = 500).await;
    winner.done(&winner.identity().elect()).await;
    assert!(super::elections(&nodes[0]).last().is_some_and(|won| won.id == 2 && !won.is_unclean));
}
