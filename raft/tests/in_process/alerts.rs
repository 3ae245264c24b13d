//! Operator alerts are accurate, identify the affected node, and clear when their cause is gone.

use crate::common::{Cluster, Disk, eventually, free_address};

#[tokio::test(start_paused = true)]
async fn dead_voter_raises_one_leader_alert_until_it_returns() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let dead = cluster.follower_of(leader);
    cluster.kill(dead);
    let begins = format!("voter {dead} unreachable for ");
    eventually("the leader raises the alert", || cluster.node(leader).status().alerts.starts_with(&begins))
        .await;
    let alerts = cluster.node(leader).status().alerts;
    assert!(alerts.ends_with(" s; no further failure is tolerated"), "{alerts}");
    let third = (1..=3).find(|id| ![leader, dead].contains(id)).unwrap();
    assert_eq!(cluster.node(third).status().alerts, "");
    cluster.start(dead).await;
    eventually("the alert clears", || cluster.node(leader).status().alerts.is_empty()).await;
    cluster.stop().await;
}

/// Another cluster is configured with the wrong address and mistakes a healthy node for one of its members.
#[tokio::test(start_paused = true)]
async fn foreign_handshake_raises_no_alert_about_the_healthy_node() {
    let cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let mut foreign = Cluster::new(3, |_| ());
    foreign.partitions = cluster.partitions.clone();
    foreign.disks = (1..=3).map(|id| Disk::new(70 + id)).collect();
    for id in 1..=3 {
        foreign.start(id).await;
    }
    foreign.leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let address = cluster.options[0].members[leader as usize - 1].address.clone();
    for id in 1..=3 {
        foreign.kill(id);
        foreign.options[id as usize - 1].members[leader as usize - 1].address = address.clone();
    }
    for id in &others {
        foreign.start(*id).await;
    }
    let says = format!("node {leader} at {address} belongs to another cluster");
    eventually("the foreign nodes raise the alert", || {
        others.iter().any(|id| foreign.node(*id).status().alerts.contains(&says))
    })
    .await;
    assert_eq!(cluster.node(leader).status().alerts, "");
    foreign.stop().await;
    cluster.stop().await;
}

/// A process with an empty data directory starts with the ID of a healthy member.
#[tokio::test(start_paused = true)]
async fn duplicate_id_alert_clears_when_the_duplicate_exits() {
    let cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let member = cluster.follower_of(leader);
    let mut second = Cluster::new(3, |_| ());
    second.partitions = cluster.partitions.clone();
    second.options.clone_from(&cluster.options);
    let at = member as usize - 1;
    for options in &mut second.options {
        options.members[at].address = free_address();
    }
    second.disks[at] = Disk::new(77);
    second.start(member).await;
    let says = format!("a process started as node {member} with an empty or wrong data directory");
    eventually("the leader raises the alert", || cluster.node(leader).status().alerts.contains(&says)).await;
    assert!(cluster.node(leader).status().alerts.contains("Check its --data and --node-id"));
    assert_eq!(cluster.node(member).status().alerts, "", "the healthy node must not be blamed");
    second.kill(member);
    eventually("the alert clears", || cluster.node(leader).status().alerts.is_empty()).await;
    cluster.stop().await;
}
