//! Cluster bootstrap, and the cases in which nodes must not form a cluster.

use crate::common::{Cluster, Disk, eventually, free_address, in_secs, put};
use raft::{MemberChange, Phase};
use std::time::Duration;
use storage::disk::SpaceLevel;
use storage::log::Log;

/// Sleeps long enough for an unwanted bootstrap or election to show up.
async fn settle() {
    tokio::time::sleep(Duration::from_millis(2500)).await;
}

#[tokio::test(start_paused = true)]
async fn only_the_bootstrap_needs_all_listed_nodes() {
    let mut cluster = Cluster::new(3, |o| o.initial_commands = vec![put("initial", &"once".repeat(3))]);
    cluster.start(1).await;
    cluster.start(2).await;
    settle().await;
    for id in [1, 2] {
        let status = cluster.node(id).status();
        assert_eq!((status.phase, status.cluster_id), (Phase::Waiting, None));
        assert!(status.alerts.contains("Missing: node 3"), "{}", status.alerts);
    }
    cluster.start(3).await;
    eventually("all are ready", || {
        let may_answer = |id: &u64| cluster.node(*id).status().phase == Phase::Recovered;
        let answering: Vec<u64> = (1..=3).filter(may_answer).collect();
        for id in &answering {
            assert!(cluster.node(*id).table().kv("test", "initial").is_some(), "node {id} answers too early");
        }
        answering.len() == 3
    })
    .await;
    let cluster_id = cluster.node(1).status().cluster_id;
    assert!(cluster_id.is_some());

    // After the bootstrap, two nodes are enough and no operator action is needed.
    for id in 1..=3 {
        assert_eq!(cluster.node(id).status().cluster_id, cluster_id);
        cluster.kill(id);
    }
    cluster.start(2).await;
    cluster.start(3).await;
    cluster.leader().await;
    cluster.node(2).propose(put("k", "v"), in_secs(5)).await.unwrap();
    assert_eq!(cluster.node(2).status().cluster_id, cluster_id);
    cluster.stop().await;
}

/// A new follower learns about its leader from heartbeats, and may forward a write before it has the
/// membership.
#[tokio::test(start_paused = true)]
async fn forwarded_write_survives_arrival_of_membership() {
    let mut cluster = Cluster::new(3, |_| ());
    // With a full disk, the node accepts heartbeats but not entries.
    cluster.disks[2].directory.set_space(SpaceLevel::Min);
    for id in 1..=3 {
        cluster.start(id).await;
    }
    let leader = cluster.leader().await;
    // Later writes wait for the cluster's initial commands, so these must be committed before the disks hang.
    cluster.node(leader).propose(put("initialized", "v"), in_secs(5)).await.unwrap();
    let follower = cluster.node(3);
    let log = &cluster.disks[leader as usize - 1].log;
    assert!(follower.status().members.is_empty());

    // The write stays in flight while the other two disks hang.
    let hang = |hang| cluster.disks[..2].iter().for_each(|disk| disk.log.hang(hang));
    hang(true);
    let before = log.state().last;
    let first = follower.propose(put("first", "v"), in_secs(5));
    let second = async {
        eventually("the leader has the first write", || log.state().last > before).await;
        cluster.disks[2].directory.set_space(SpaceLevel::Ok);
        eventually("the follower has the membership", || follower.status().members.len() == 3).await;
        // The first call after the follower learns the leader's data directory opens a new connection.
        let release = async {
            tokio::time::sleep(Duration::from_millis(50)).await;
            hang(false);
        };
        tokio::join!(follower.propose(put("second", "v"), in_secs(5)), release).0
    };
    let (first, second) = tokio::join!(first, second);
    first.unwrap();
    second.unwrap();
    cluster.stop().await;
}

/// Initial commands added to the options later have no effect, even if the cluster has not applied any
/// command yet.
#[tokio::test(start_paused = true)]
async fn initial_commands_added_after_bootstrap_are_ignored() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let recovered = |cluster: &Cluster| (1..=3).all(|id| cluster.node(id).status().phase == Phase::Recovered);
    eventually("all are ready", || recovered(&cluster)).await;
    for id in 1..=3 {
        cluster.kill(id);
        cluster.options[id as usize - 1].initial_commands = vec![put("initial", "late")];
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
    eventually("all are ready again, without a command", || recovered(&cluster)).await;
    let leader = cluster.leader().await;
    cluster.node(leader).propose(put("k", "v"), in_secs(5)).await.unwrap();
    assert!(cluster.node(leader).table().kv("test", "initial").is_none());
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn mismatched_members_or_initial_commands_block_bootstrap() {
    let mut cluster = Cluster::new(2, |_| ());
    cluster.options[1].members[0].address = free_address();
    let listed = cluster.options[0].members.clone();
    cluster.start(1).await;
    cluster.start(2).await;
    settle().await;
    let alerts = cluster.node(1).status().alerts;
    assert!(alerts.contains("different --members"), "{alerts}");
    assert_eq!(cluster.node(1).status().cluster_id, None);
    cluster.kill(2);

    cluster.options[1].members = listed;
    cluster.options[1].initial_commands = vec![put("initial", "differently")];
    cluster.start(2).await;
    eventually("both nodes raise the alert", || {
        (1..=2).all(|id| cluster.node(id).status().alerts.contains("different settings"))
    })
    .await;
    assert_eq!(cluster.node(1).status().cluster_id, None);
    cluster.kill(2);

    cluster.options[1].initial_commands = Vec::new();
    cluster.start(2).await;
    cluster.leader().await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn unauthenticated_peers_are_refused() {
    let mut cluster = Cluster::new(2, |_| ());
    cluster.options[1].credentials = raft::PeerCredentials::unencrypted(b"guessed");
    cluster.start(1).await;
    cluster.start(2).await;
    settle().await;
    for id in [1, 2] {
        let status = cluster.node(id).status();
        assert_eq!(status.cluster_id, None);
        assert!(status.alerts.contains("is the peer secret the same"), "{}", status.alerts);
    }
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn wiped_member_gets_recovery_instructions_and_no_traffic() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let term = cluster.node(leader).leadership().borrow().term;
    let wiped = cluster.follower_of(leader);
    cluster.kill(wiped);
    cluster.disks[wiped as usize - 1] = Disk::new(77);
    cluster.start(wiped).await;
    let commands = format!("raft-namesrv members replace {wiped}");
    eventually("the wiped node and the leader say what to do", || {
        [wiped, leader].iter().all(|id| cluster.node(*id).status().alerts.contains(&commands))
    })
    .await;
    settle().await;
    let status = cluster.node(wiped).status();
    assert_eq!((status.phase, status.cluster_id, status.last), (Phase::Waiting, None, None));
    assert_eq!(cluster.node(leader).leadership().borrow().term, term);
    cluster.node(leader).propose(put("k", "v"), in_secs(5)).await.unwrap();
    cluster.node(leader).change_members(MemberChange::Remove(wiped), in_secs(10)).await.unwrap();
    eventually("nothing is left to do", || {
        let voters = (1..=3).filter(|id| *id != wiped);
        voters.into_iter().all(|id| cluster.node(id).status().alerts.is_empty())
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn two_wiped_members_of_three_form_no_cluster() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    for id in 1..=3 {
        cluster.kill(id);
    }
    for id in [1, 2] {
        cluster.disks[id - 1] = Disk::new(700 + id as u128);
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
    settle().await;
    for id in [1, 2] {
        let status = cluster.node(id).status();
        assert_eq!((status.phase, status.cluster_id), (Phase::Waiting, None));
        assert!(status.alerts.contains("raft-namesrv members replace"), "{}", status.alerts);
    }
    assert_eq!(cluster.node(3).leadership().borrow().leader, None);
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn nodes_that_ran_alone_report_that_their_member_list_has_no_effect() {
    let mut cluster = Cluster::new(2, |_| ());
    let list = cluster.options[0].members.clone();
    for (at, id) in [(0, 1), (1, 2)] {
        cluster.options[at].members.retain(|member| member.id == id);
        cluster.start(id).await;
        cluster.leader_among(&[id]).await;
        cluster.kill(id);
        cluster.options[at].members.clone_from(&list);
        cluster.start(id).await;
    }
    for id in [1, 2] {
        eventually("the alert is raised", || {
            cluster.node(id).status().alerts.contains("--members has no effect")
        })
        .await;
    }

    cluster.kill(2);
    cluster.disks[1] = Disk::new(7);
    cluster.start(2).await;
    eventually("a node that waits to join is harmless", || cluster.node(1).status().alerts.is_empty()).await;
    cluster.node(1).change_members(MemberChange::AddLearner(list[1].clone()), in_secs(10)).await.unwrap();
    assert_eq!(cluster.leader().await, 1);
    cluster.stop().await;
}
