//! Unauthenticated clients on the peer port.

use crate::common::partitions::Partitions;
use crate::common::{Cluster, eventually, in_secs, put};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// Far more than the port's connection limit.
const SILENT_CONNECTIONS: usize = 200;
/// A restarted node normally rejoins in under a second.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(3);

/// The handshake timeout.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(2);

/// Repeatedly connects and sends nothing.
async fn silent_peer(network: Arc<Partitions>, address: String) {
    loop {
        let stream = network.connect(&address, CancellationToken::new());
        // Connecting fails while the node restarts.
        let renewed_after = if stream.is_ok() { RECONNECT_INTERVAL } else { Duration::from_millis(20) };
        sleep(renewed_after).await;
    }
}

#[tokio::test(start_paused = true)]
async fn idle_unauthenticated_peers_do_not_block_a_restarted_node() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let addresses: Vec<_> = cluster.options[0].members.iter().map(|member| member.address.clone()).collect();
    let mut silent = JoinSet::new();
    for address in addresses.iter().flat_map(|address| [address].repeat(SILENT_CONNECTIONS)) {
        silent.spawn(silent_peer(cluster.partitions.clone(), address.clone()));
    }
    for round in 0..3 {
        let leader = cluster.leader().await;
        cluster.kill(leader);
        let other = cluster.leader().await;
        let done = cluster.node(other).propose(put(&format!("k{round}"), "v"), in_secs(5)).await.unwrap();
        cluster.start(leader).await;
        let begun = Instant::now();
        let node = cluster.node(leader);
        eventually("it has caught up", || {
            node.table().revision().is_some_and(|revision| revision.index >= done.position.index)
        })
        .await;
        assert!(begun.elapsed() < REJOIN_TIMEOUT, "back after {:?} in round {round}", begun.elapsed());
    }
    silent.shutdown().await;
    cluster.stop().await;
}
