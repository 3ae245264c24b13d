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
