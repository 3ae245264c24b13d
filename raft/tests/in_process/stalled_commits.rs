//! A leader whose heartbeats are answered, but whose entries are not committed.

use crate::common::{Cluster, eventually, in_secs, put};
use raft::NodeId;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Proposes a large entry, and waits until the leader reports that it is stuck.
async fn stall(cluster: &Cluster, leader: NodeId) {
    let large: String = (0..2_000u64).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_string()).collect();
    cluster.node(leader).propose(put("large", &large), in_secs(1)).await.unwrap_err();
    eventually("the alert is raised", || cluster.node(leader).status().alerts.contains("cannot commit"))
        .await;
}

/// The probes are small enough to pass.
#[tokio::test(start_paused = true)]
async fn leader_whose_link_drops_large_entries_gives_way() {
    let cluster = Cluster::started(3, |_| ()).await;
    let (leader, deadline) = (cluster.leader().await, in_secs(45));
    *cluster.partitions.small_mtu.lock().unwrap() = Some((leader, 20_000));
    stall(&cluster, leader).await;
    let other = cluster.node(cluster.follower_of(leader));
    while other.leadership().borrow().leader.is_none_or(|now| now == leader) {
        assert!(Instant::now() < deadline, "nobody took over");
        // Reads must not keep the lease alive.
        let _ = cluster.node(leader).read_barrier(Instant::now() + Duration::from_millis(50)).await;
        sleep(Duration::from_millis(20)).await;
    }
    other.propose(put("k", "v"), deadline).await.unwrap();
    eventually("the alert ends", || cluster.node(leader).status().alerts.is_empty()).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn leader_stays_if_no_other_could_commit() {
    for are_disks_slow in [true, false] {
        let mut cluster = Cluster::started(3, |_| ()).await;
        let leader = cluster.leader().await;
        let term = cluster.node(leader).is_leader_with_lease().unwrap();
        if are_disks_slow {
            cluster.disks.iter().for_each(|disk| disk.log.hang(true));
        } else {
            cluster.kill(cluster.follower_of(leader));
            *cluster.partitions.small_mtu.lock().unwrap() = Some((leader, 1_400));
        }
        stall(&cluster, leader).await;
        for _ in 0..10 {
            sleep(Duration::from_secs(1)).await;
            assert_eq!(cluster.node(leader).is_leader_with_lease(), Some(term));
        }
        cluster.disks.iter().for_each(|disk| disk.log.hang(false));
        *cluster.partitions.small_mtu.lock().unwrap() = None;
        cluster.node(leader).propose(put("k", "v"), in_secs(20)).await.unwrap();
        cluster.stop().await;
    }
}
