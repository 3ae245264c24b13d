//! Two of three nodes take seconds to sync. Writes slow down but succeed, the leader is stable, and a lost
//! leader is replaced.

use crate::common::{Cluster, eventually, in_secs, put, slow_clock_for_watchdog};
use raft::{NodeId, Timing};
use std::sync::Arc;
use std::time::Duration;
use storage::log::Log;
use storage::testing::memory_log::MemoryLog;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// Sync latency. It exceeds the three election timeouts after which a disk counts as hung.
const SYNC: Duration = Duration::from_secs(2);
/// A write waits for the sync in progress and then for its own. An earlier batch may double that.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of sequential writes.
const WRITES: usize = 4;

/// Three nodes whose disk watchdogs see every slow sync.
async fn watched_cluster() -> Cluster {
    let cluster = Cluster::started(3, |options| options.timing = Timing::default()).await;
    slow_clock_for_watchdog();
    cluster
}

/// Makes every sync of `log` take [`SYNC`] until the task is aborted.
fn slow_down(log: &Arc<MemoryLog>) -> JoinHandle<()> {
    let log = Arc::clone(log);
    tokio::spawn(async move {
        loop {
            log.hang(true);
            sleep(SYNC).await;
            log.hang(false);
        }
    })
}

/// Checks every node, because one with a hung disk is the last to learn of an election.
fn assert_all_follow(cluster: &Cluster, leader: NodeId, term: u64) {
    for id in 1..=3 {
        let state = *cluster.node(id).leadership().borrow();
        assert_eq!((state.leader, state.term), (Some(leader), term), "at node {id}");
    }
}

/// Asserts that writes succeed without an election while two nodes are slow.
async fn assert_writes_succeed(cluster: &Cluster, slow: [NodeId; 2]) {
    let leader = cluster.leader().await;
    let term = cluster.node(leader).leadership().borrow().term;
    let slowed: Vec<_> = slow.map(|id| slow_down(&cluster.disks[id as usize - 1].log)).into();
    for number in 0..WRITES {
        let begin = Instant::now();
        let key = format!("k{number}");
        let written = cluster.node(leader).propose(put(&key, "v"), begin + WRITE_TIMEOUT).await;
        assert!(written.is_ok(), "write {number}, with slow disks at {slow:?}: {written:?}");
    }
    assert_all_follow(cluster, leader, term);
    slowed.iter().for_each(JoinHandle::abort);
    for id in slow {
        cluster.disks[id as usize - 1].log.hang(false);
    }
    eventually("all have the last write", || {
        (1..=3).all(|id| cluster.node(id).table().kv("test", &format!("k{}", WRITES - 1)).is_some())
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn slow_disks_at_both_followers_cause_no_election() {
    let cluster = watched_cluster().await;
    let leader = cluster.leader().await;
    let followers: Vec<NodeId> = (1..=3).filter(|id| *id != leader).collect();
    assert_writes_succeed(&cluster, [followers[0], followers[1]]).await;
    cluster.node(leader).propose(put("k", "v"), in_secs(5)).await.unwrap();
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn slow_disks_at_the_leader_and_a_follower_cause_no_election() {
    let cluster = watched_cluster().await;
    let leader = cluster.leader().await;
    assert_writes_succeed(&cluster, [leader, cluster.follower_of(leader)]).await;
    cluster.stop().await;
}

/// Electing another leader would require the slow follower to sync its vote in time.
#[tokio::test(start_paused = true)]
async fn a_slow_leader_does_not_yield_to_a_slow_follower_that_is_ahead() {
    let cluster = watched_cluster().await;
    let leader = cluster.leader().await;
    let node = cluster.node(leader);
    let term = node.leadership().borrow().term;
    let logs = [cluster.follower_of(leader), leader].map(|id| &cluster.disks[id as usize - 1].log);
    logs.iter().for_each(|log| log.hang(true));
    let syncs = async {
        for log in logs {
            sleep(SYNC).await;
            log.hang(false);
        }
    };
    tokio::join!(node.propose(put("k", "v"), in_secs(20)), syncs).0.unwrap();
    assert_all_follow(&cluster, leader, term);
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn disks_recovering_one_sync_apart_cause_no_election() {
    let cluster = watched_cluster().await;
    let leader = cluster.leader().await;
    let node = cluster.node(leader);
    let term = node.leadership().borrow().term;
    let logs = [cluster.follower_of(leader), leader].map(|id| &cluster.disks[id as usize - 1].log);
    for slow in [&logs[..], &logs[1..]] {
        slow.iter().for_each(|log| log.hang(true));
        let sync = async {
            sleep(2 * SYNC).await;
            slow.iter().for_each(|log| log.hang(false));
        };
        tokio::join!(node.propose(put("k", &slow.len().to_string()), in_secs(20)), sync).0.unwrap();
    }
    assert_all_follow(&cluster, leader, term);
    cluster.stop().await;
}

/// Delays each write, and those queued behind it, by `sync` before making them durable. Runs until the task
/// is aborted.
fn delay_syncs(log: &Arc<MemoryLog>, sync: Duration) -> JoinHandle<()> {
    let log = Arc::clone(log);
    log.hang(true);
    tokio::spawn(async move {
        loop {
            if log.oldest_wait().is_some() {
                sleep(sync).await;
                log.hang(false);
                log.hang(true);
            }
            sleep(Duration::from_millis(5)).await;
        }
    })
}

#[tokio::test(start_paused = true)]
async fn voters_with_slow_disks_elect_a_leader_and_the_alert_names_them() {
    for syncs_ms in [[300, 300], [700, 700], [1_200, 1_200], [0, 1_200], [1_200, 300]] {
        let mut cluster = Cluster::started(3, |options| options.timing = Timing::default()).await;
        let old = cluster.leader().await;
        cluster.node(old).propose(put("k", "before"), in_secs(5)).await.unwrap();
        cluster.all_have(&["k".into()], old).await;
        let survivors: Vec<(NodeId, u64)> = (1..=3).filter(|id| *id != old).zip(syncs_ms).collect();
        let delay = |(id, ms): &(NodeId, u64)| {
            delay_syncs(&cluster.disks[*id as usize - 1].log, Duration::from_millis(*ms))
        };
        let delays: Vec<_> = survivors.iter().map(delay).collect();

        cluster.kill(old);
        // This deadline is on the paused clock.
        let limit = in_secs(10);
        let node = cluster.node(cluster.leader().await);
        while let Err(error) = node.propose(put("k", "after"), limit).await {
            assert!(Instant::now() < limit, "{syncs_ms:?}: {error}");
            sleep(Duration::from_millis(10)).await;
        }
        for (id, _) in survivors.iter().filter(|(_, ms)| *ms > 0) {
            let is_named = |alert: &raft::Alert| {
                alert.key == "slow disks" && alert.text.contains(&format!("node {id} ("))
            };
            eventually("the alert names the disk", || node.alerts().iter().any(is_named)).await;
        }
        delays.iter().for_each(JoinHandle::abort);
        cluster.disks.iter().for_each(|disk| disk.log.hang(false));
        cluster.stop().await;
    }
}
