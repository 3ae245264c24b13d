//! A fault that lasts does not flood the log.

use crate::common::{Cluster, eventually, in_secs, put};
use raft::SnapshotPolicy;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Once;
use std::time::Duration;
use storage::disk::SpaceLevel;
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

const WATCHED: Duration = Duration::from_secs(40);

thread_local! {
    /// The warnings and errors of this test's nodes, counted by their text without digits.
    static COUNTS: RefCell<BTreeMap<String, u64>> = RefCell::default();
}

struct Counter;

impl<S: Subscriber> Layer<S> for Counter {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if event.metadata().target().starts_with("raft") {
            let mut text = String::new();
            event.record(&mut |_: &tracing::field::Field, value: &dyn std::fmt::Debug| {
                text.extend(format!("{value:?}").chars().filter(|c| !c.is_ascii_digit()));
            });
            COUNTS.with_borrow_mut(|counts| *counts.entry(text).or_default() += 1);
        }
    }
}

/// Lets the fault last. `expected` is part of a warning which shows that it does.
async fn assert_few_warnings(nodes: u64, expected: &str) {
    // A subscriber for one thread can miss the events that another test has logged first.
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        let subscriber = tracing_subscriber::registry().with(LevelFilter::WARN).with(Counter);
        tracing::subscriber::set_global_default(subscriber).unwrap();
    });
    COUNTS.take();
    tokio::time::sleep(WATCHED).await;
    let counts = COUNTS.take();
    assert!(counts.keys().any(|text| text.contains(expected)), "{counts:#?}");
    assert!(counts.values().all(|count| *count <= nodes * (WATCHED.as_secs() / 10 + 1)), "{counts:#?}");
}

#[tokio::test(start_paused = true)]
async fn full_follower_that_needs_a_snapshot() {
    let policy = SnapshotPolicy { entries: 20, log_bytes_max: 1, ..SnapshotPolicy::default() };
    let cluster = Cluster::started(3, |options| options.snapshots = policy).await;
    let leader = cluster.leader().await;
    let (full, leader) = (cluster.follower_of(leader), cluster.node(leader));
    cluster.disks[full as usize - 1].directory.set_space(SpaceLevel::Min);
    let mut last = leader.propose(put("k", "first"), in_secs(5)).await.unwrap().position.index;
    let lacking = last;
    while leader.status().purged.is_none_or(|purged| purged.index < lacking) {
        last = leader.propose(put("k", &last.to_string()), in_secs(5)).await.unwrap().position.index;
    }
    assert_few_warnings(1, "failed to receive a snapshot").await;
    cluster.disks[full as usize - 1].directory.set_space(SpaceLevel::Ok);
    eventually("it has caught up", || cluster.node(full).is_current()).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn full_disks_on_all_nodes() {
    let cluster = Cluster::started(3, |_| ()).await;
    cluster.disks.iter().for_each(|disk| disk.directory.set_space(SpaceLevel::Min));
    assert_few_warnings(3, "disk is nearly full").await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn lost_majority() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.kill(id);
    }
    assert_few_warnings(2, "majority lost").await;
    cluster.stop().await;
}
