//! A peer's network and disk latency, as seen by this node.

use parking_lot::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// How long a peer counts as slow after a slow append. Disks that were slow together recover a sync or two
/// apart, which should not trigger an election.
const SLOW_FOR: Duration = Duration::from_secs(10);
/// A peer counts as nearby for [`NEAR_FOR`] after a single heartbeat round trip this short. One is enough,
/// because load delays most replies but distance delays all of them.
const NEAR_ROUND_TRIP: Duration = Duration::from_millis(1);
const NEAR_FOR: Duration = Duration::from_secs(60);

/// Tracks whether a peer is nearby, and whether its disk is slow.
#[derive(Default)]
pub(crate) struct Latency(Mutex<LastEvents>);

/// When each event last occurred, and the last round trip.
#[derive(Default)]
struct LastEvents {
    acknowledged: Option<Instant>,
    slow_append: Option<Instant>,
    lost_append: Option<Instant>,
    quick_heartbeat: Option<Instant>,
    round_trip: Duration,
}

impl Latency {
    /// Records an acknowledged append. Time spent queued behind earlier appends does not count.
    pub(crate) fn note_append(&self, sent: Instant, election_timeout: Duration) {
        let now = Instant::now();
        let mut last = self.lock();
        let began = last.acknowledged.replace(now).map_or(sent, |before| before.max(sent));
        if now - began > election_timeout {
            last.slow_append = Some(now);
        }
    }

    /// Records that entries did not get through. A slow disk never causes that, since the peer reports that it is
    /// working.
    pub(crate) fn note_lost_append(&self) {
        self.lock().lost_append = Some(Instant::now());
    }

    /// Whether entries were lost within `recent`, and none were acknowledged afterward.
    pub(crate) fn loses_appends(&self, recent: Duration) -> bool {
        let last = self.lock();
        last.lost_append > last.acknowledged && last.lost_append.is_some_and(|at| at.elapsed() < recent)
    }

    /// Whether a recent append took longer than an election timeout.
    pub(crate) fn appends_slowly(&self) -> bool {
        self.lock().slow_append.is_some_and(|at| at.elapsed() < SLOW_FOR)
    }

    pub(crate) fn note_heartbeat(&self, round_trip: Duration) {
        self.note_round_trip(round_trip);
        if round_trip <= NEAR_ROUND_TRIP {
            self.lock().quick_heartbeat = Some(Instant::now());
        }
    }

    pub(crate) fn note_round_trip(&self, round_trip: Duration) {
        self.lock().round_trip = round_trip;
    }

    /// The round trip of the last heartbeat or probe, or zero. A short timeout must come on top of it.
    pub(crate) fn round_trip(&self) -> Duration {
        self.lock().round_trip
    }

    /// Whether the network adds negligible latency to a commit.
    pub(crate) fn is_near(&self) -> bool {
        self.lock().quick_heartbeat.is_some_and(|at| at.elapsed() < NEAR_FOR)
    }

    fn lock(&self) -> MutexGuard<'_, LastEvents> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn append_latency_excludes_time_behind_earlier_appends() {
        let (latency, sent, timeout) = (Latency::default(), Instant::now(), Duration::from_millis(500));
        for _ in 0..4 {
            advance(timeout).await;
            latency.note_append(sent, timeout);
        }
        assert!(!latency.appends_slowly());
        advance(2 * timeout).await;
        latency.note_append(sent, timeout);
        assert!(latency.appends_slowly());
        advance(SLOW_FOR).await;
        assert!(!latency.appends_slowly());
    }

    #[tokio::test(start_paused = true)]
    async fn peer_is_near_until_all_replies_are_slow_for_a_while() {
        let latency = Latency::default();
        let mut near = Vec::new();
        for round_trip in [4, 1, 4, 4].map(|times| times * NEAR_ROUND_TRIP) {
            advance(NEAR_FOR / 2).await;
            latency.note_heartbeat(round_trip);
            near.push(latency.is_near());
        }
        assert_eq!(near, [false, true, true, false]);
    }
}
