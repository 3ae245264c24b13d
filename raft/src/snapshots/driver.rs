//! Schedules snapshots and log purges. openraft's own policy is disabled: it does not count bytes, and a
//! failed snapshot write would shut down its core.

use crate::api::{AlertKey, SnapshotPolicy};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::log_store::LogStore;
use crate::consensus::raft::{Raft, matched};
use crate::consensus::snapshot;
use crate::local::LocalNode;
use crate::peer::peers::Peers;
use crate::util::blocking;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use storage::LogId;
use storage::disk::SpaceLevel;
use storage::runtime::Runtime;
use storage::snapshots::Snapshots;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Delay after a failed snapshot.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// A snapshot counts as stuck after this time, plus the time for its size at [`BYTES_PER_SECOND_MIN`].
const STUCK_AFTER: Duration = Duration::from_secs(20);
const BYTES_PER_SECOND_MIN: u64 = 2 << 20;
/// More would save little CPU, and a restart replays this much log.
const LOG_BYTES_PER_SNAPSHOT_BYTE: u64 = 4;

/// Returns how much log makes the next snapshot due. That grows with the state, or a large state would spend most of its
/// CPU on snapshots. The log holds two such stretches, and what is written during a snapshot.
fn log_bytes_between(policy: &SnapshotPolicy, last_snapshot_bytes: u64) -> u64 {
    let scaled = last_snapshot_bytes.saturating_mul(LOG_BYTES_PER_SNAPSHOT_BYTE);
    scaled.min(policy.log_bytes_max / 3).max(policy.log_bytes)
}

/// Takes snapshots and purges the log that they cover.
pub(crate) struct SnapshotDriver {
    local: Arc<LocalNode>,
    raft: Raft,
    log: LogStore,
    applied: Arc<AppliedStatePublisher>,
    snapshots: Arc<dyn Snapshots>,
    peers: Arc<Peers>,
    /// Notified to request an immediate snapshot.
    due: Arc<Notify>,
    last: LastSnapshot,
}

/// The last snapshot taken by this process.
struct LastSnapshot {
    /// Total bytes appended to the log at that point.
    log_bytes: u64,
    /// Size of the snapshot.
    bytes: u64,
    made: Instant,
    /// The earliest time to retry after a failure.
    retry_at: Instant,
}

impl SnapshotDriver {
    /// Creates a driver. Notifying `due` requests an immediate snapshot.
    pub(crate) fn new(
        local: Arc<LocalNode>,
        raft: Raft,
        log: LogStore,
        applied: Arc<AppliedStatePublisher>,
        snapshots: Arc<dyn Snapshots>,
        peers: Arc<Peers>,
        due: Arc<Notify>,
    ) -> Self {
        let now = Instant::now();
        let last = LastSnapshot { log_bytes: 0, bytes: 0, made: now, retry_at: now };
        Self { local, raft, log, applied, snapshots, peers, due, last }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(mut self) {
        let stop = self.local.lifecycle.stop.clone();
        tokio::select! {
            biased;
            () = self.drive() => {}
            () = stop.cancelled() => {}
        }
    }

    async fn drive(&mut self) {
        loop {
            let wanted = tokio::select! {
                biased;
                () = sleep(POLL_INTERVAL) => false,
                () = self.due.notified() => true,
            };
            if self.is_due(wanted) {
                self.make().await;
            }
            self.purge().await;
        }
    }

    fn is_due(&self, wanted: bool) -> bool {
        let Some(applied) = self.applied.applied() else { return false };
        let newest = self.snapshots.latest().map(|meta| meta.last);
        if newest >= Some(applied) {
            // A snapshot from the leader may have superseded a local one that failed.
            self.local.alerts.clear(&AlertKey::Snapshot);
            return false;
        }
        // The bootstrap is incomplete, or the last attempt failed recently.
        if !self.applied.has_initial_commands() || Instant::now() < self.last.retry_at {
            return false;
        }
        if self.local.disk.space() == SpaceLevel::Min {
            return false;
        }
        let policy = &self.local.options.snapshots;
        let entries = applied.index - newest.map_or(0, |id| id.index);
        let bytes = self.log.appended_bytes().saturating_sub(self.last.log_bytes);
        wanted
            || entries >= policy.entries
            || bytes >= log_bytes_between(policy, self.last.bytes)
            || self.last.made.elapsed() >= policy.age
    }

    async fn make(&mut self) {
        let log_bytes = self.log.appended_bytes();
        let begun = Instant::now();
        let state = self.applied.state();
        let snapshots = Arc::clone(&self.snapshots);
        let unix_ms = self.local.runtime.unix_ms();
        let state_bytes = u64::try_from(state.table.state_bytes()).unwrap_or(u64::MAX);
        let patience = STUCK_AFTER + Duration::from_secs(state_bytes / BYTES_PER_SECOND_MIN);
        let mut building = pin!(blocking(move || snapshot::build(&state, &snapshots, unix_ms)));
        let built = match timeout(patience, &mut building).await {
            Ok(built) => built,
            Err(_) => {
                let text = "this node's snapshot does not finish, so its log keeps growing. Check its disk and \
                            its thread limit; if both are fine, restart it";
                self.local.alerts.raise(AlertKey::Snapshot, text.into());
                building.await
            }
        };
        match built {
            Ok((meta, bytes)) => {
                let took_ms = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX);
                tracing::info!(revision = meta.last.index, bytes, took_ms, "created a snapshot");
                self.local.alerts.clear(&AlertKey::Snapshot);
                self.last.log_bytes = log_bytes;
                self.last.bytes = bytes;
                self.last.made = Instant::now();
                self.local.metrics.snapshot_build.record(begun.elapsed());
                if let Err(e) = self.raft.trigger().snapshot().await {
                    tracing::debug!("snapshot: {e}");
                }
            }
            Err(e) => {
                self.local.alerts.raise(
                    AlertKey::Snapshot,
                    format!("this node cannot write a snapshot, so its log keeps growing: {e}"),
                );
                self.last.retry_at = Instant::now() + RETRY_DELAY;
            }
        }
    }

    /// Purges the log up to the older of the two snapshots. Entries that a reachable member still needs are
    /// kept unless the log exceeds its size limit.
    async fn purge(&self) {
        let all = self.snapshots.all();
        let [older, _newer] = all.as_slice() else { return };
        let log = self.local.log.state();
        let mut upto = older.last;
        if log.bytes <= self.local.options.snapshots.log_bytes_max {
            for (id, matched) in matched(&self.raft) {
                if id != self.local.id() && self.peers.is_reachable(id) {
                    upto = upto.min(matched.unwrap_or(LogId { term: 0, index: 0 }));
                }
            }
        }
        if upto.index == 0 || log.purged.is_some_and(|purged| purged.index >= upto.index) {
            return;
        }
        if let Err(e) = self.raft.trigger().purge_log(upto.index).await {
            tracing::debug!("purge: {e}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn larger_state_has_rarer_snapshots_within_the_limit_of_the_log() {
        let mib_between = |snapshot_mib: u64, log_max_mib: u64| {
            let policy = SnapshotPolicy { log_bytes_max: log_max_mib << 20, ..SnapshotPolicy::default() };
            log_bytes_between(&policy, snapshot_mib << 20) >> 20
        };
        assert_eq!([0, 4, 5, 40, 200].map(|snapshot| mib_between(snapshot, 512)), [16, 16, 20, 160, 170]);
        assert_eq!(mib_between(40, 96), 32);
        assert_eq!(mib_between(40, 1), 16, "a limit meant for lagging members causes no flood of snapshots");
    }
}
