//! Links with the longest round trip that the default timing allows.

use crate::common::{Cluster, eventually, in_secs, put};
use futures_util::future::join_all;
use raft::{NodeId, Timing};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ROUND_TRIP: Duration = Duration::from_millis(200);
/// What a broker's or a client's write gets.
const WRITE_TIMEOUT: Duration = Duration::from_millis(2_500);

async fn distant(count: u64, round_trip: Duration) -> Cluster {
    let mut cluster = Cluster::new(count as usize, |options| options.timing = Timing::default());
    cluster.partitions.set_round_trip(1..=count, round_trip);
    for id in 1..=count {
        cluster.start(id).await;
        sleep(Duration::from_millis(700)).await;
    }
    await_current(&cluster).await;
    cluster
}

async fn await_current(cluster: &Cluster) {
    cluster.leader().await;
    eventually("all are current", || cluster.running().iter().all(|id| cluster.node(*id).is_current())).await;
}

/// Writes at each node, with and without a change, and with idle times between.
async fn assert_steady(cluster: &Cluster) {
    let term = cluster.node(cluster.leader().await).stored_term();
    for round in 0..4 {
        for id in cluster.running() {
            let node = cluster.node(id);
            for _ in 0..2 {
                let command = put("k", &format!("{round} at {id}"));
                node.propose(command, Instant::now() + WRITE_TIMEOUT).await.unwrap();
            }
            assert!(node.is_current(), "node {id}");
            assert_eq!(node.stored_term(), term, "node {id}");
        }
        sleep(Duration::from_secs(2)).await;
    }
    for id in cluster.running() {
        assert_eq!(cluster.node(id).status().alerts, "", "node {id}");
    }
}

#[tokio::test(start_paused = true)]
async fn distant_voters_keep_their_leader() {
    for count in [3, 5] {
        let cluster = distant(count, ROUND_TRIP).await;
        assert_steady(&cluster).await;
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn link_that_fills_up_causes_no_election() {
    let cluster = distant(3, Duration::ZERO).await;
    let term = cluster.node(cluster.leader().await).stored_term();
    // A queue never has exactly its usual length.
    cluster.partitions.set_round_trip(1..=3, ROUND_TRIP * 5 / 4);
    assert_steady(&cluster).await;
    assert_eq!(cluster.node(1).stored_term(), term);
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn distant_voters_replace_a_lost_leader() {
    for is_killed in [true, false] {
        // A pre-vote takes longer than the shortest election timeout.
        let mut cluster = distant(3, ROUND_TRIP * 13 / 10).await;
        sleep(Duration::from_secs(5)).await;
        let old = cluster.leader().await;
        let rest: Vec<NodeId> = (1..=3).filter(|id| *id != old).collect();
        if is_killed {
            cluster.kill(old);
        } else {
            cluster.partitions.isolate(old);
        }
        let new = cluster.leader_among(&rest).await;
        cluster.node(new).propose(put("k", "v"), in_secs(3)).await.unwrap();
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn transfer_between_distant_voters_fails_no_write() {
    let cluster = distant(3, ROUND_TRIP).await;
    sleep(Duration::from_secs(5)).await;
    for _ in 0..3 {
        let old = cluster.leader().await;
        let (to, third) = (old % 3 + 1, (old + 1) % 3 + 1);
        let term = cluster.node(old).stored_term();
        let write = async {
            sleep(ROUND_TRIP).await;
            cluster.node(third).propose(put("k", &to.to_string()), Instant::now() + WRITE_TIMEOUT).await
        };
        let (elected, written) = tokio::join!(cluster.node(old).transfer(Some(to), in_secs(3)), write);
        assert_eq!((elected.unwrap(), written.map(drop)), (to, Ok(())));
        await_current(&cluster).await;
        assert_eq!(cluster.node(to).stored_term(), term + 1);
    }
    cluster.stop().await;
}

/// The leader needs one other voter to confirm a write that changes nothing.
#[tokio::test(start_paused = true)]
async fn nearest_voter_confirms_the_leader() {
    for round_trips in [[10, 200], [200, 10]] {
        let cluster = distant(3, Duration::ZERO).await;
        let leader = cluster.leader().await;
        for (id, ms) in [leader % 3 + 1, (leader + 1) % 3 + 1].into_iter().zip(round_trips) {
            cluster.partitions.set_round_trip([id], Duration::from_millis(ms));
        }
        sleep(Duration::from_secs(2)).await;
        let asked = Instant::now();
        cluster.node(leader).confirm_leadership(in_secs(2)).await.unwrap();
        assert!(asked.elapsed() < Duration::from_millis(20), "{:?}", asked.elapsed());
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn distant_voters_confirm_each_of_many_callers_in_two_round_trips() {
    let cluster = distant(5, ROUND_TRIP).await;
    let leader = cluster.node(cluster.leader().await);
    sleep(Duration::from_secs(2)).await;
    let confirm = async |number: u32| {
        sleep(number * ROUND_TRIP / 7).await;
        leader.confirm_leadership(Instant::now() + ROUND_TRIP * 21 / 10).await
    };
    let confirmed = join_all((0..50).map(confirm)).await;
    assert!(confirmed.iter().all(Option::is_some), "{confirmed:?}");
    cluster.stop().await;
}
