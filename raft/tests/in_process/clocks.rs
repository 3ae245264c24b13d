//! Nodes whose wall clocks differ.

use crate::common::{Cluster, eventually};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use storage::runtime::Runtime;
use storage::testing::seeded_runtime::SeededRuntime;

const NOW_MS: u64 = 1_800_000_000_000;

struct SetClock(AtomicU64, SeededRuntime);

impl Runtime for SetClock {
    fn unix_ms(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn random_u64(&self) -> u64 {
        self.1.random_u64()
    }
}

#[tokio::test(start_paused = true)]
async fn node_with_a_wrong_clock_says_so_and_uses_that_of_the_others() {
    let mut cluster = Cluster::new(3, |_| ());
    let clocks = [1, 2, 3].map(|seed| Arc::new(SetClock(NOW_MS.into(), SeededRuntime::new(seed))));
    for (id, clock) in (1..).zip(&clocks) {
        cluster.start_with(id, |parts| parts.runtime = clock.clone()).await;
    }
    let wrong = cluster.leader().await;
    for (unix_ms, alert) in [(NOW_MS + 120_000, "120 s ahead of node"), (0, "s behind node"), (NOW_MS, "")] {
        clocks[wrong as usize - 1].0.store(unix_ms, Ordering::Relaxed);
        let is_settled = |id| {
            let (node, expected) = (cluster.node(id), if id == wrong { alert } else { "" });
            let alerts = node.status().alerts;
            node.runtime().unix_ms() == NOW_MS
                && alerts.contains(expected)
                && alerts.is_empty() == expected.is_empty()
        };
        eventually(&format!("all agree, with the alert '{alert}'"), || (1..=3).all(is_settled)).await;
    }
    cluster.stop().await;
}
