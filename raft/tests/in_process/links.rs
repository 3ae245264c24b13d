//! Links that fail while heartbeats get through.

use crate::common::partitions::Filter::{self, DropsAll, DropsLarge, RejectsNew};
use crate::common::{Cluster, in_secs, put};
use raft::{Member, MemberChange, NodeId, Timing};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// Heartbeats are most of what these tests compute.
const TIMING: Timing = Timing { heartbeat_ms: 400, election_min_ms: 1_000, election_max_ms: 1_500 };
/// Longer than a leader takes to act on the reports.
const VERDICT_WITHIN: Duration = Duration::from_secs(20);
/// The manual's bounds.
const REPORTED_WITHIN: Duration = Duration::from_secs(30);
const GIVES_WAY_WITHIN: Duration = Duration::from_secs(45);

async fn within(limit: Duration, what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + limit;
    while !condition() {
        assert!(Instant::now() < deadline, "not within {limit:?}: {what}");
        sleep(Duration::from_millis(250)).await;
    }
}

/// Returns an idle cluster, its leader and its followers, at the worst moment for a link to fail: the followers have
/// just probed theirs, and the leader is about to.
async fn settled<const FOLLOWERS: usize>() -> (Cluster, NodeId, [NodeId; FOLLOWERS]) {
    let begun = Instant::now();
    let mut cluster = Cluster::started(FOLLOWERS + 1, |options| options.timing = TIMING).await;
    let leader = cluster.leader().await;
    let followers: Vec<_> = cluster.running().into_iter().filter(|id| *id != leader).collect();
    // A node probes a second after its start, and then every eight.
    for (id, ms) in followers.iter().zip((7_000..).step_by(200)) {
        sleep_until(begun + Duration::from_millis(ms)).await;
        cluster.kill(*id);
        cluster.start(*id).await;
    }
    sleep_until(begun + Duration::from_millis(8_900)).await;
    assert_eq!(cluster.leader().await, leader);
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
    within(REPORTED_WITHIN, "the links are reported", || {
        alerted_links(&cluster) == links.iter().copied().collect()
    })
    .await;
    sleep(VERDICT_WITHIN).await;
    cluster.partitions.filters.lock().unwrap().clear();
    within(REPORTED_WITHIN, "the alerts end", || alerted_links(&cluster).is_empty()).await;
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
    for how in [RejectsNew, DropsLarge] {
        let (cluster, leader, [a, b]) = settled().await;
        let all = [(a, b), (b, a), (a, leader), (leader, a), (b, leader), (leader, b)];
        assert_reported(cluster, leader, &all, how).await;
    }
}

/// Lost packets take longer to notice than a refusal.
#[tokio::test(start_paused = true)]
async fn leader_stays_if_the_others_notice_their_fault_later() {
    let (cluster, leader, [a, b]) = settled().await;
    let term = cluster.node(leader).stored_term();
    filter(&cluster, &[(leader, a), (leader, b)], RejectsNew);
    filter(&cluster, &[(a, b), (b, a), (a, leader), (b, leader)], DropsLarge);
    sleep(GIVES_WAY_WITHIN).await;
    assert_eq!(cluster.node(leader).is_leader_with_lease(), Some(term));
    cluster.stop().await;
}

/// Each time, the leader is the first to know. Two such moments do not add up to a verdict.
#[tokio::test(start_paused = true)]
async fn leader_stays_if_all_links_fail_again_and_again() {
    let (cluster, leader, [a, b]) = settled().await;
    let term = cluster.node(leader).stored_term();
    for _ in 0..4 {
        filter(&cluster, &[(a, b), (b, a), (a, leader), (leader, a), (b, leader), (leader, b)], RejectsNew);
        sleep(Duration::from_secs(12)).await;
        cluster.partitions.filters.lock().unwrap().clear();
        sleep(Duration::from_secs(4)).await;
    }
    assert_eq!(cluster.node(leader).is_leader_with_lease(), Some(term));
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn leader_that_a_majority_cannot_use_gives_way() {
    for (how, is_inbound) in [(DropsAll, true), (RejectsNew, true), (DropsLarge, true), (DropsLarge, false)] {
        let (cluster, leader, followers @ [a, b]) = settled().await;
        filter(&cluster, &followers.map(|id| if is_inbound { (id, leader) } else { (leader, id) }), how);
        let leads = |id| cluster.node(id).leadership().borrow().leading;
        within(GIVES_WAY_WITHIN, &format!("a follower leads after {how:?}"), || leads(a) || leads(b)).await;
        let term = cluster.node(cluster.leader_among(&followers).await).stored_term();
        for id in followers {
            cluster.node(id).propose(put("k", &id.to_string()), in_secs(1)).await.unwrap();
        }
        sleep(VERDICT_WITHIN).await;
        assert_eq!(cluster.node(a).stored_term(), term, "the leadership moves only once");
        cluster.stop().await;
    }
}

async fn hand_over(cluster: &Cluster, from: NodeId, to: NodeId) {
    cluster.node(from).propose(put("k", &to.to_string()), in_secs(1)).await.unwrap();
    cluster.node(from).transfer(Some(to), in_secs(1)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn unusable_leader_gives_way_in_time_although_it_is_elected_again() {
    for is_before_verdict in [false, true] {
        let (cluster, leader, followers @ [a, b]) = settled().await;
        filter(&cluster, &[(a, leader), (b, leader)], DropsLarge);
        let deadline = Instant::now() + GIVES_WAY_WITHIN;
        let has_given_way = || followers.iter().any(|id| cluster.node(*id).leadership().borrow().leading);
        if is_before_verdict {
            sleep(Duration::from_secs(30)).await;
            hand_over(&cluster, leader, a).await;
        }
        within(GIVES_WAY_WITHIN, "a follower leads", has_given_way).await;
        hand_over(&cluster, cluster.leader_among(&followers).await, leader).await;
        within(deadline - Instant::now(), "a follower leads again", has_given_way).await;
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn leader_of_five_needs_two_followers() {
    let (cluster, leader, [a, b, _, _]) = settled().await;
    assert_reported(cluster, leader, &[(a, leader), (b, leader)], DropsAll).await;
    let (cluster, leader, followers @ [a, b, c, _]) = settled().await;
    filter(&cluster, &[(a, leader), (b, leader), (c, leader)], DropsAll);
    within(GIVES_WAY_WITHIN, "it gives way", || {
        followers.iter().any(|id| cluster.node(*id).leadership().borrow().leading)
    })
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

#[tokio::test(start_paused = true)]
async fn link_between_learners_counts_once_one_of_them_votes() {
    let (mut cluster, leader, [voter, _]) = settled().await;
    let [a, b] = [(); 2].map(|()| cluster.add_non_member());
    for id in [a, b] {
        let add = MemberChange::AddLearner(Member { id, address: cluster.start(id).await });
        cluster.node(leader).change_members(add, in_secs(10)).await.unwrap();
    }
    let needed = [(a, voter), (voter, b)];
    filter(&cluster, &[(a, b), (b, a)], RejectsNew);
    filter(&cluster, &needed, RejectsNew);
    sleep(REPORTED_WITHIN).await;
    assert_eq!(alerted_links(&cluster), needed.into());

    cluster.partitions.filters.lock().unwrap().retain(|link, _| !needed.contains(link));
    cluster.node(leader).change_members(MemberChange::Promote(a), in_secs(10)).await.unwrap();
    within(REPORTED_WITHIN, "it is reported", || alerted_links(&cluster) == [(a, b), (b, a)].into()).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn alert_names_the_present_cause() {
    let (cluster, _, [a, b]) = settled().await;
    for (how, cause) in [(RejectsNew, "firewalls"), (DropsLarge, "MTU")] {
        filter(&cluster, &[(a, b)], how);
        within(REPORTED_WITHIN, cause, || cluster.node(a).status().alerts.contains(cause)).await;
    }
    cluster.stop().await;
}
