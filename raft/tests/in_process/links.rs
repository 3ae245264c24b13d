//! Links that fail while heartbeats get through.

use crate::common::partitions::Filter::{self, DropsAll, DropsLarge, RejectsNew};
use crate::common::{Cluster, in_secs, put};
use raft::{NodeId, Timing};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// Heartbeats are most of what these tests compute.
const TIMING: Timing = Timing { heartbeat_ms: 400, election_min_ms: 1_000, election_max_ms: 1_500 };
/// Longer than a leader takes to act on the reports.
const VERDICT_WITHIN: Duration = Duration::from_secs(9);

/// Waits for as long as the manual allows.
async fn eventually(what: &str, condition: impl Fn() -> bool) {
    let deadline = in_secs(30);
    while !condition() {
        assert!(Instant::now() < deadline, "not within 30 s: {what}");
        sleep(Duration::from_millis(250)).await;
    }
}

/// Returns an idle cluster, its leader and its followers.
async fn settled<const FOLLOWERS: usize>() -> (Cluster, NodeId, [NodeId; FOLLOWERS]) {
    let begun = Instant::now();
    let cluster = Cluster::started(FOLLOWERS + 1, |options| options.timing = TIMING).await;
    let leader = cluster.leader().await;
    // Just after a round of probes, which is the worst moment for a link to fail.
    sleep_until(begun + Duration::from_millis(8_200)).await;
    let followers: Vec<_> = cluster.running().into_iter().filter(|id| *id != leader).collect();
    (cluster, leader, followers.try_into().unwrap())
}

fn filter(cluster: &Cluster, links: &[(NodeId, NodeId)], filter: Filter) {
    cluster.partitions.filters.lock().unwrap().extend(links.iter().map(|link| (*link, filter)));
}

fn alerted_links(cluster: &Cluster) -> BTreeSet<(NodeId, NodeId)> {
    let of_node = |from: NodeId| {
        let alerts = cluster.node(from).alerts().into_iter();
        alerts.filter_map(move |alert| {
            let to = alert.key.strip_prefix("link to node ")?.parse().unwrap();
            assert!(alert.text.contains(&format!("from node {from} to node {to}")), "{}", alert.text);
            Some((from, to))
        })
    };
    cluster.running().into_iter().flat_map(of_node).collect()
}

/// The links are reported as they are, and the leader stays.
async fn assert_reported(cluster: Cluster, leader: NodeId, links: &[(NodeId, NodeId)], how: Filter) {
    let before = cluster.node(leader).status();
    filter(&cluster, links, how);
    eventually("the links are reported", || alerted_links(&cluster) == links.iter().copied().collect()).await;
    sleep(VERDICT_WITHIN).await;
    cluster.partitions.filters.lock().unwrap().clear();
    eventually("the alerts end", || alerted_links(&cluster).is_empty()).await;
    let after = cluster.node(leader).status();
    assert_eq!((after.leadership, after.last), (before.leadership, before.last), "{links:?}: {how:?}");
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn failing_link_is_reported_with_its_direction() {
    for how in [DropsAll, RejectsNew, DropsLarge] {
        let (cluster, leader, [a, b]) = settled().await;
        assert_reported(cluster, leader, &[(a, b)], how).await;
        let (cluster, leader, [a, _]) = settled().await;
        assert_reported(cluster, leader, &[(a, leader)], how).await;
    }
}

#[tokio::test(start_paused = true)]
async fn leader_stays_if_no_other_has_better_links() {
    let (cluster, leader, [a, b]) = settled().await;
    let all = [(a, b), (b, a), (a, leader), (leader, a), (b, leader), (leader, b)];
    assert_reported(cluster, leader, &all, RejectsNew).await;
}

#[tokio::test(start_paused = true)]
async fn leader_that_a_majority_cannot_use_gives_way() {
    for (how, is_inbound) in [(DropsAll, true), (RejectsNew, true), (DropsLarge, true), (DropsLarge, false)] {
        let (cluster, leader, followers @ [a, b]) = settled().await;
        filter(&cluster, &followers.map(|id| if is_inbound { (id, leader) } else { (leader, id) }), how);
        let leads = |id| cluster.node(id).leadership().borrow().leading;
        eventually(&format!("a follower leads after {how:?}"), || leads(a) || leads(b)).await;
        let term = cluster.node(cluster.leader_among(&followers).await).stored_term();
        for id in followers {
            cluster.node(id).propose(put("k", &id.to_string()), in_secs(1)).await.unwrap();
        }
        sleep(VERDICT_WITHIN).await;
        assert_eq!(cluster.node(a).stored_term(), term, "the leadership moves only once");
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn leader_of_five_needs_two_followers() {
    let (cluster, leader, [a, b, _, _]) = settled().await;
    assert_reported(cluster, leader, &[(a, leader), (b, leader)], DropsAll).await;
    let (cluster, leader, followers @ [a, b, c, _]) = settled().await;
    filter(&cluster, &[(a, leader), (b, leader), (c, leader)], DropsAll);
    eventually("it gives way", || followers.iter().any(|id| cluster.node(*id).leadership().borrow().leading))
        .await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn short_outages_and_hung_disks_fail_no_link() {
    let (cluster, leader, [a, b]) = settled().await;
    let term = cluster.node(leader).stored_term();
    cluster.disks.iter().for_each(|disk| disk.log.hang(true));
    cluster.node(a).propose(put("k", "v"), in_secs(1)).await.unwrap_err();
    for _ in 0..4 {
        filter(&cluster, &[(a, leader), (b, leader)], RejectsNew);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(alerted_links(&cluster), BTreeSet::new());
        cluster.partitions.filters.lock().unwrap().clear();
        sleep(Duration::from_secs(1)).await;
    }
    cluster.disks.iter().for_each(|disk| disk.log.hang(false));
    assert_eq!(cluster.node(leader).is_leader_with_lease(), Some(term));
    cluster.stop().await;
}
