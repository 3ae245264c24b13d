//! A failed handshake is blamed only on a cause that it shows.

use crate::common::{Cluster, eventually, in_secs};
use raft::{Member, MemberChange};
use std::time::Duration;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

async fn assert_never_says(cluster: &Cluster, text: &str, duration: Duration) {
    for _ in 0..duration.as_millis() / POLL_INTERVAL.as_millis() {
        for id in cluster.running() {
            let alerts = cluster.node(id).status().alerts;
            assert!(!alerts.contains(text), "node {id}: {alerts}");
        }
        sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test(start_paused = true)]
async fn node_that_stops_during_a_handshake_has_not_rejected_the_secret() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let follower = cluster.follower_of(cluster.leader().await);
    cluster.partitions.set_round_trip([follower], Duration::from_millis(100));
    for polls in 0..25 {
        cluster.kill(follower);
        assert_never_says(&cluster, "secret", Duration::from_millis(300)).await;
        cluster.start(follower).await;
        sleep(polls * POLL_INTERVAL).await;
    }
    cluster.kill(follower);
    cluster.options[follower as usize - 1].credentials = raft::PeerCredentials::unencrypted(b"another");
    cluster.start(follower).await;
    eventually("a wrong secret is reported", || {
        cluster.node(follower).status().alerts.contains("rejects this node's peer secret")
    })
    .await;
    cluster.stop().await;
}

/// As pods do that have lost their volumes: each keeps its address, and knows only its own new id.
#[tokio::test(start_paused = true)]
async fn nodes_that_replace_members_at_their_addresses_have_no_wrong_address() {
    let mut cluster = Cluster::started(5, |_| ()).await;
    let leader = cluster.leader().await;
    let mut replacements = Vec::new();
    for old in (1..=5).filter(|id| *id != leader).take(2) {
        cluster.kill(old);
        let (id, address) = (cluster.add_non_member(), cluster.address(old));
        let mut members = cluster.options[0].members.clone();
        members[old as usize - 1].id = id;
        cluster.options[id as usize - 1].members = members;
        cluster.start(id).await;
        replacements.push((old, Member { id, address }));
    }
    assert_never_says(&cluster, "correct the address", Duration::from_secs(3)).await;
    for (_, new) in &replacements {
        let add = MemberChange::AddLearner(new.clone());
        cluster.node(leader).change_members(add, in_secs(10)).await.unwrap();
        assert_never_says(&cluster, "correct the address", Duration::from_secs(3)).await;
    }
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn address_that_leads_to_another_listed_node_or_cluster_is_wrong() {
    let mut cluster = Cluster::new(3, |_| ());
    cluster.partitions.name("typo:1", &[&cluster.address(3)]);
    cluster.listens.insert(2, cluster.address(2));
    cluster.options[0].members[1].address = "typo:1".into();
    cluster.start(1).await;
    cluster.start(3).await;
    let is_wrong = |cluster: &Cluster, id| cluster.node(id).status().alerts.contains("correct the address");
    eventually("a listed node is found", || is_wrong(&cluster, 1)).await;
    assert!(cluster.node(1).status().alerts.contains("the --node-id there if two nodes have the ID 3"));
    cluster.stop().await;

    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let gone = cluster.follower_of(leader);
    cluster.kill(gone);
    let (id, address) = (cluster.add_non_member(), cluster.address(gone));
    cluster.listens.insert(id, address);
    raft::Directory::save_cluster_id(&*cluster.disks[id as usize - 1].directory, 7).unwrap();
    cluster.start(id).await;
    eventually("a node of another cluster is found", || is_wrong(&cluster, leader)).await;
    cluster.stop().await;
}
