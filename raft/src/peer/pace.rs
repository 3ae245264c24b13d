//! How fast a peer answers this node while it leads: its network, and its disk.

use parking_lot::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// A peer counts as slow for so long after a slow append. Disks that were slow together recover a sync or two apart, and
/// that is no reason for an election.
const SLOW_FOR: Duration = Duration::from_secs(10);
/// A peer that answers a heartbeat in this time is near. It counts as that for a while: load delays most answers, and
/// distance all of them.
const NEAR_ROUND_TRIP: Duration = Duration::from_millis(1);
const NEAR_FOR: Duration = Duration::from_secs(60);

/// Of one peer.
#[derive(Default)]
pub(crate) struct Pace(Mutex<Moments>);

/// When each of these last happened.
#[derive(Default)]
struct Moments {
    acknowledged: Option<Instant>,
    slow_append: Option<Instant>,
    quick_heartbeat: Option<Instant>,
}

impl Pace {
    /// It has just acknowledged entries. The time that they waited behind earlier ones does not count.
    pub(crate) fn note_append(&self, sent: Instant, election_timeout: Duration) {
        let (now, mut last) = (Instant::now(), self.lock());
        let began = last.acknowledged.replace(now).map_or(sent, |before| before.max(sent));
        if now - began > election_timeout {
            last.slow_append = Some(now);
        }
    }

    /// Whether it took longer than an election timeout for that of late.
    pub(crate) fn appends_slowly(&self) -> bool {
        self.lock().slow_append.is_some_and(|at| at.elapsed() < SLOW_FOR)
    }

    /// It has just answered a heartbeat.
    pub(crate) fn note_heartbeat(&self, round_trip: Duration) {
        if round_trip <= NEAR_ROUND_TRIP {
            self.lock().quick_heartbeat = Some(Instant::now());
        }
    }

    /// Whether the network adds next to nothing to the time of a commit.
    pub(crate) fn is_near(&self) -> bool {
        self.lock().quick_heartbeat.is_some_and(|at| at.elapsed() < NEAR_FOR)
    }

    fn lock(&self) -> MutexGuard<'_, Moments> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn an_append_is_slow_by_its_own_time_and_not_by_that_of_those_before_it() {
        let (pace, sent, timeout) = (Pace::default(), Instant::now(), Duration::from_millis(500));
        for _ in 0..4 {
            advance(timeout).await;
            pace.note_append(sent, timeout);
        }
        assert!(!pace.appends_slowly());
        advance(2 * timeout).await;
        pace.note_append(sent, timeout);
        assert!(pace.appends_slowly());
        advance(SLOW_FOR).await;
        assert!(!pace.appends_slowly());
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_is_near_until_all_its_answers_have_been_late_for_a_while() {
        let pace = Pace::default();
        let mut near = Vec::new();
        for round_trip in [4, 1, 4, 4].map(|times| times * NEAR_ROUND_TRIP) {
            advance(NEAR_FOR / 2).await;
            pace.note_heartbeat(round_trip);
            near.push(pace.is_near());
        }
        assert_eq!(near, [false, true, true, false]);
    }
}
