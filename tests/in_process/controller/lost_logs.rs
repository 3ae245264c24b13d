//! Replicas whose heartbeats show that they lack messages.

use super::broker::ask;
use super::{cluster, group, until_master};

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
