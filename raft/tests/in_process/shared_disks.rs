//! Disks that hang for longer than a node waits for its own.

use crate::common::{Cluster, eventually, in_secs, put, slow_clock_for_watchdog};
use futures_util::FutureExt;
use raft::NodeId;
use std::time::Duration;
use tokio::time::sleep;

/// Longer than a node with a dead disk waits for the disks of the others.
const OBSERVED_FOR: Duration = Duration::from_secs(7);

/// Makes a write hang on these nodes, and count as an hour old.
async fn hang(cluster: &Cluster, leader: NodeId, nodes: &[NodeId]) {
    cluster.node(leader).propose(put("before", "v"), in_secs(5)).await.unwrap();
    cluster.all_have(&["before".into()], leader).await;
    slow_clock_for_watchdog();
    for id in nodes {
        let log = &cluster.disks[*id as usize - 1].log;
        log.hang(true);
        log.age_stall(Duration::from_secs(3_600));
    }
    let _ = cluster.node(leader).propose(put("k", "1"), in_secs(1)).await;
    for id in nodes {
        let has_noticed = || cluster.node(*id).status().alerts.contains("not completing writes");
        eventually("the disk counts as dead", || has_noticed() || failed(cluster).contains(id)).await;
    }
}

fn failed(cluster: &Cluster) -> Vec<NodeId> {
    cluster.running().into_iter().filter(|id| cluster.node(*id).died().now_or_never().is_some()).collect()
}

#[tokio::test(start_paused = true)]
async fn nodes_outlast_a_stall_of_all_disks_that_ends_unevenly() {
    let cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    hang(&cluster, leader, &[1, 2, 3]).await;
    sleep(OBSERVED_FOR).await;
    for disk in &cluster.disks {
        disk.log.hang(false);
        sleep(Duration::from_secs(2)).await;
    }
    eventually("the alerts end", || (1..=3).all(|id| cluster.node(id).status().alerts.is_empty())).await;
    assert_eq!(failed(&cluster), [0_u64; 0]);
    cluster.node(leader).propose(put("k", "2"), in_secs(5)).await.unwrap();
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn node_with_a_dead_disk_exits_only_while_a_majority_can_write() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let hung = cluster.follower_of(leader);
    let other = 6 - leader - hung;
    hang(&cluster, leader, &[hung]).await;
    cluster.kill(other);
    sleep(OBSERVED_FOR).await;
    assert_eq!(failed(&cluster), [0_u64; 0]);
    cluster.start(other).await;
    eventually("it exits", || failed(&cluster) == [hung]).await;
}

#[tokio::test(start_paused = true)]
async fn single_node_outlasts_a_dead_disk() {
    let cluster = Cluster::started(1, |_| ()).await;
    hang(&cluster, 1, &[1]).await;
    sleep(OBSERVED_FOR).await;
    assert_eq!(failed(&cluster), [0_u64; 0]);
}
