//! The alert about a leader that keeps changing.

use crate::common::{Cluster, eventually, in_secs};
use raft::{AlertKey, NodeId, Timing};
use std::time::Duration;
use tokio::time::sleep;

/// Heartbeats are most of what these tests compute.
const TIMING: Timing = Timing { heartbeat_ms: 400, election_min_ms: 1_000, election_max_ms: 1_500 };

fn alerting(cluster: &Cluster) -> Vec<NodeId> {
    let is_raised = |id: &NodeId| {
        cluster.node(*id).alerts().iter().any(|alert| AlertKey::decode(&alert.key) == AlertKey::LeaderChanges)
    };
    cluster.running().into_iter().filter(is_raised).collect()
}

#[tokio::test(start_paused = true)]
async fn leaders_that_keep_falling_silent_raise_an_alert_until_one_lasts() {
    let cluster = Cluster::started(3, |options| options.timing = TIMING).await;
    for _ in 0..5 {
        assert_eq!(alerting(&cluster), [0; 0], "a few do not count");
        let leader = cluster.leader().await;
        cluster.partitions.isolate(leader);
        cluster.leader_among(&[leader % 3 + 1, (leader + 1) % 3 + 1]).await;
        cluster.partitions.heal(leader);
        cluster.leader().await;
    }
    sleep(Duration::from_secs(100)).await;
    assert_eq!(alerting(&cluster), [1, 2, 3]);
    eventually("the alert ends", || alerting(&cluster).is_empty()).await;
    cluster.stop().await;
}

/// With five voters, some see every change and take part in none.
#[tokio::test(start_paused = true)]
async fn transfers_and_crashes_raise_no_alert() {
    let mut cluster = Cluster::started(5, |options| options.timing = TIMING).await;
    for _ in 0..6 {
        let leader = cluster.leader().await;
        cluster.node(leader).transfer(Some(leader % 2 + 1), in_secs(5)).await.unwrap();
    }
    assert_eq!(alerting(&cluster), [0; 0]);
    for _ in 0..6 {
        let leader = cluster.leader().await;
        cluster.kill(leader);
        cluster.leader().await;
        cluster.start(leader).await;
        eventually("it is back", || cluster.node(leader).is_current()).await;
    }
    assert_eq!(alerting(&cluster), [0; 0]);
    cluster.stop().await;
}
