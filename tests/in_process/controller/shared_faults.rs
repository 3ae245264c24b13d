//! One fault hits the connections of all replicas, as when a proxy in front of the nodes hangs or restarts. The master
//! keeps running, so it must stay.

use super::broker::{self, Replica, State};
use super::{NAME, addresses, cluster, elections, state, until_master};
use crate::nodes::Node;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The brokers' default.
const TIMEOUT: Duration = Duration::from_secs(10);

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// What happens to a replica's connections.
#[derive(Debug, Clone, Copy)]
enum Step {
    Wait(u64),
    Hang,
    Close,
    /// Its queued heartbeats arrive, and then nothing.
    Flush,
    Return,
    /// It returns on new connections, and the nodes never see the old ones close.
    Reconnect,
}
use Step::{Close, Flush, Hang, Reconnect, Return, Wait};

async fn play(replica: &Replica, steps: &[Step]) -> Vec<broker::Connection> {
    let mut half_open = Vec::new();
    for step in steps {
        match step {
            Wait(time) => sleep(ms(*time)).await,
            Hang => replica.hang().await,
            Close => replica.kill().await,
            Flush => {
                replica.resume().await;
                replica.hang().await;
            }
            Return => replica.resume().await,
            Reconnect => {
                half_open = replica.reconnect().await;
                replica.resume().await;
            }
        }
    }
    half_open
}

async fn settled_group(nodes: &[Node]) -> [Replica; 2] {
    let group = broker::group(&addresses(nodes), NAME, TIMEOUT).await;
    sleep(TIMEOUT + ms(2_000)).await;
    group
}

async fn assert_master_stays(cases: &[(&[Step], &[Step])]) {
    let nodes = cluster(3).await;
    let [master, slave] = settled_group(&nodes).await;
    for (of_master, of_slave) in cases {
        let _half_open = tokio::join!(play(&master, of_master), play(&slave, of_slave));
        sleep(TIMEOUT + ms(2_000)).await;
        let unchanged = State::new(Some(1), 1, &[1, 2], 2);
        assert_eq!(state(&nodes[0]).await, unchanged, "{of_master:?}, {of_slave:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn master_stays_if_its_connections_close_first() {
    for delay in [5, 50, 90, 400, 1_100] {
        let slave = [Wait(delay), Close, Wait(2_000), Return];
        assert_master_stays(&[(&[Close, Wait(6_000), Return], &slave)]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn master_stays_if_the_slave_is_back_before_the_master_is_hit() {
    assert_master_stays(&[
        (&[Wait(300), Close, Wait(1_000), Return], &[Close, Wait(100), Return]),
        (&[Wait(300), Close, Wait(2_500), Return], &[Close, Wait(100), Return]),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn master_stays_if_its_connections_close_while_those_of_the_slave_hang() {
    assert_master_stays(&[
        (&[Close, Wait(3_000), Return], &[Wait(50), Hang, Wait(2_000), Return]),
        (&[Close, Wait(7_000), Return], &[Hang, Wait(5_000), Return]),
        (&[Close, Wait(5_000), Return], &[Hang, Wait(1_000), Reconnect]),
    ])
    .await;
}

/// A broker closes a connection on which a request has timed out, and TCP can take 3 s to open the next one.
#[tokio::test(start_paused = true)]
async fn master_stays_if_its_close_arrives_at_the_end_of_a_hang() {
    for hang in [2_000, 4_000, 8_000, 15_000] {
        let master = [Hang, Wait(hang + 100), Flush, Close, Wait(2_500), Return];
        assert_master_stays(&[
            (&master, &[Hang, Wait(hang), Return]),
            (&master, &[Hang, Wait(hang + 200), Return]),
            (&master, &[Hang, Wait(hang), Flush, Close, Wait(50), Return]),
        ])
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn master_stays_if_it_times_out_just_after_the_slave_has_returned() {
    assert_master_stays(&[(&[Hang, Wait(10_200), Return], &[Wait(500), Hang, Wait(7_000), Return])]).await;
}

#[tokio::test(start_paused = true)]
async fn crashed_master_is_replaced_within_one_and_a_half_seconds() {
    // Also in a group that is new, or that has recently shared a fault.
    for before in
        [&[][..], &[Wait(12_000)], &[Hang, Wait(4_000), Return, Wait(2_000)], &[Close, Return, Wait(2_000)]]
    {
        let nodes = cluster(3).await;
        sleep(TIMEOUT).await;
        let [master, slave] = broker::group(&addresses(&nodes), NAME, TIMEOUT).await;
        tokio::join!(play(&master, before), play(&slave, before));
        master.kill().await;
        let died = Instant::now();
        crate::nodes::until("there is an election", async || elections(&nodes[0]).len() == 2).await;
        assert!(died.elapsed() <= ms(1_500), "{:?} after {before:?}", died.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn slave_that_keeps_stalling_delays_a_failover_by_one_timeout_at_most() {
    let nodes = cluster(3).await;
    let [master, slave] = settled_group(&nodes).await;
    master.hang().await;
    let hung = Instant::now();
    let stalls = async {
        loop {
            play(&slave, &[Hang, Wait(1_800), Return, Wait(600)]).await;
        }
    };
    tokio::select! {
        biased;
        _ = until_master(&nodes[0], Some(2)) => {}
        () = stalls => {}
    }
    assert!(hung.elapsed() < 2 * TIMEOUT + ms(500), "{:?}", hung.elapsed());
}
