//! How long a node's last vote took. A vote is synced before it counts, so an election is as slow as the
//! voters' disks, whatever the election timeout is.

use parking_lot::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// How long a candidate waits for a vote. Syncs that take longer prevent an election.
pub(crate) const VOTE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a slow vote is reported in alerts.
const REPORTED_FOR: Duration = Duration::from_secs(60);

/// The completion time and latency of a node's last vote.
#[derive(Default)]
pub(crate) struct VoteLatency(Mutex<Option<(Instant, Duration)>>);

impl VoteLatency {
    /// Records a vote that has just completed.
    pub(crate) fn record(&self, started: Instant) {
        *self.lock() = Some((Instant::now(), started.elapsed()));
    }

    /// Whether the election that the last vote belongs to may still be running. Two more syncs follow a vote:
    /// the winner persists its leadership, and the voter persists its new leader.
    pub(crate) fn is_election_running(&self) -> bool {
        self.lock().is_some_and(|(at, latency)| at.elapsed() < (2 * latency).min(VOTE_TIMEOUT))
    }

    /// The latency of a recent vote that took longer than `limit`.
    pub(crate) fn above(&self, limit: Duration) -> Option<Duration> {
        let (at, latency) = (*self.lock())?;
        (latency > limit && at.elapsed() < REPORTED_FOR).then_some(latency)
    }

    fn lock(&self) -> MutexGuard<'_, Option<(Instant, Duration)>> {
        self.0.lock()
    }
}
