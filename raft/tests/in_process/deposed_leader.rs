//! A leader whose lease is still valid although the others have elected a new one.

use crate::common::{Cluster, eventually, in_secs, put};
use raft::{MemberChange, Timing};

/// Node 1 wrote `k=old` and is partitioned with most of its lease left. The others have since written
/// `k=new`.
async fn deposed() -> Cluster {
    let cluster = Cluster::started(3, |options| {
        if options.node_id == 1 {
            options.timing = Timing { election_min_ms: 15_000, election_max_ms: 30_000, ..options.timing };
        }
    })
    .await;
    cluster.node(1).propose(put("k", "old"), in_secs(5)).await.unwrap();
    cluster.node(1).transfer(Some(1), in_secs(5)).await.unwrap();
    eventually("node 1 leads", || cluster.node(1).is_leader_with_lease().is_some()).await;
    cluster.partitions.isolate(1);
    let leader = cluster.leader_among(&[2, 3]).await;
    cluster.node(leader).propose(put("k", "new"), in_secs(5)).await.unwrap();
    assert!(cluster.node(1).is_leader_with_lease().is_some());
    cluster
}

#[tokio::test(start_paused = true)]
async fn deposed_leader_does_not_acknowledge_no_op_writes() {
    let cluster = deposed().await;
    let written = cluster.node(1).propose(put("k", "old"), in_secs(2)).await;
    assert!(written.is_err(), "{written:?}");
}

#[tokio::test(start_paused = true)]
async fn deposed_leader_does_not_acknowledge_no_op_member_changes() {
    let cluster = deposed().await;
    let changed = cluster.node(1).change_members(MemberChange::Promote(2), in_secs(2)).await;
    assert!(changed.is_err(), "{changed:?}");
}

#[tokio::test(start_paused = true)]
async fn deposed_leader_is_current_for_a_second_not_its_whole_lease() {
    let cluster = deposed().await;
    let node = cluster.node(1);
    eventually("it is not current", || node.status().leadership.leading && !node.is_current()).await;
    assert!(node.is_leader_with_lease().is_some());
}

#[tokio::test(start_paused = true)]
async fn witness_follower_detects_a_deposed_leader() {
    let cluster = deposed().await;
    let (term, _) = cluster.node(1).read_index_with(2).unwrap();
    assert!(term < cluster.node(2).stored_term());
}

#[tokio::test(start_paused = true)]
async fn one_follower_does_not_confirm_a_leader_of_five() {
    let cluster = Cluster::started(5, |_| {}).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower_of(leader);
    assert!(cluster.node(leader).confirm_leadership(in_secs(2)).await.is_some());
    assert_eq!(cluster.node(leader).read_index_with(follower), None);
    (1..=5).filter(|id| ![leader, follower].contains(id)).for_each(|id| cluster.partitions.isolate(id));
    assert_eq!(cluster.node(leader).confirm_leadership(in_secs(2)).await, None);
}
