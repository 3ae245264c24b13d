//! The first node of a cluster that grew from one, which still lists only itself, loses its disk.

use crate::common::{Cluster, Disk, eventually, in_secs, put};
use raft::{Member, MemberChange, NodeId, Phase};
use std::time::Duration;
use storage::disk::SpaceLevel;
use tokio::time::{Instant, sleep};

/// Returns a cluster that grew to `count` voters, and whose first node has stopped and lost its disk.
async fn grown_and_wiped(count: NodeId) -> Cluster {
    let mut cluster = Cluster::started(1, |_| ()).await;
    for _ in 1..count {
        let id = cluster.add_non_member();
        let address = cluster.start(id).await;
        for change in [MemberChange::AddLearner(Member { id, address }), MemberChange::Promote(id)] {
            cluster.node(1).change_members(change, in_secs(10)).await.unwrap();
        }
    }
    cluster.node(1).propose(put("k", "v"), in_secs(5)).await.unwrap();
    cluster.kill(1);
    cluster.disks[0] = Disk::new(7);
    cluster
}

/// Waits for longer than an alert lasts that nobody renews.
async fn assert_waits(cluster: &Cluster, id: NodeId, advice: &str) {
    sleep(Duration::from_secs(15)).await;
    let status = cluster.node(id).status();
    assert_eq!((status.phase, status.cluster_id), (Phase::Waiting, None));
    assert!(status.alerts.contains(advice), "{}", status.alerts);
}

/// Two voters have no leader without the first.
#[tokio::test(start_paused = true)]
async fn wiped_founder_waits_while_its_peers_call() {
    for (count, round_trip_ms) in [(3, 0), (2, 0), (3, 200)] {
        let mut cluster = grown_and_wiped(count).await;
        cluster.partitions.set_round_trip([1], Duration::from_millis(round_trip_ms));
        cluster.start(1).await;
        assert_waits(&cluster, 1, "members replace 1 NEW_ID=").await;
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn wiped_founder_with_a_new_id_waits_to_replace_itself() {
    let mut cluster = grown_and_wiped(3).await;
    let new = Member { id: cluster.add_non_member(), address: cluster.address(1) };
    cluster.options[3].members = vec![new.clone()];
    cluster.start(4).await;
    assert_waits(&cluster, 4, "members replace 1 4=").await;
    // With a full disk it hears the leader, which ends the alert, but gets no entry.
    cluster.disks[3].directory.set_space(SpaceLevel::Min);
    cluster.node(2).change_members(MemberChange::AddLearner(new.clone()), in_secs(10)).await.unwrap();
    sleep(Duration::from_secs(15)).await;
    assert_eq!(cluster.node(4).status().last, None);
    cluster.disks[3].directory.set_space(SpaceLevel::Ok);
    cluster.node(2).change_members(MemberChange::Replace { old: 1, new }, in_secs(20)).await.unwrap();
    eventually("it has the data", || cluster.node(4).table().kv("test", "k").is_some()).await;
    eventually("the alert ends", || cluster.node(4).status().alerts.is_empty()).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn node_starts_anew_once_the_old_cluster_is_gone() {
    let mut cluster = grown_and_wiped(3).await;
    cluster.start(1).await;
    assert_waits(&cluster, 1, "empty or wrong data directory").await;
    cluster.kill(2);
    cluster.kill(3);
    assert_eq!(cluster.leader().await, 1);
    assert_eq!(cluster.node(1).status().alerts, "");
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn lone_node_listens_first_only_if_it_is_empty_and_open_to_other_hosts() {
    for (has_secret, listen, listens_first) in
        [(false, "127.0.0.1:9976", false), (true, "127.0.0.1:9976", true), (false, "0.0.0.0:9976", true)]
    {
        let mut cluster = Cluster::new(1, |options| {
            options.listen_address = Some(listen.into());
            if !has_secret {
                options.credentials = Default::default();
            }
        });
        for is_empty in [true, false] {
            let begun = Instant::now();
            cluster.start(1).await;
            cluster.leader().await;
            assert_eq!(begun.elapsed().as_secs(), if listens_first && is_empty { 3 } else { 0 }, "{listen}");
            cluster.kill_all().await;
        }
    }
}
