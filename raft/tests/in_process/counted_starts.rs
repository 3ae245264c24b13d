//! Mixed clusters of nodes that count boots and older nodes that do not.

use crate::common::{Cluster, in_secs, put};
use std::sync::atomic::Ordering;

#[tokio::test(start_paused = true)]
async fn nodes_with_and_without_boot_counters_interoperate() {
    let mut cluster = Cluster::new(3, |_| ());
    for disk in &cluster.disks[..2] {
        disk.directory.counts_nothing.store(true, Ordering::Relaxed);
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
    // Rolling upgrade.
    for id in 1..=3 {
        let leader = cluster.leader().await;
        let key = format!("k{id}");
        cluster.node(leader).propose(put(&key, "v"), in_secs(5)).await.unwrap();
        cluster.all_have(&[key], leader).await;
        cluster.kill(id);
        cluster.disks[id as usize - 1].directory.counts_nothing.store(false, Ordering::Relaxed);
        cluster.start(id).await;
    }
    let leader = cluster.leader().await;
    cluster.node(leader).propose(put("last", "v"), in_secs(5)).await.unwrap();
    cluster.all_have(&["last".to_owned()], leader).await;
    for id in 1..=3 {
        let alerts = cluster.node(id).status().alerts;
        assert!(!alerts.contains("copy"), "{alerts}");
    }
    cluster.stop().await;
}
