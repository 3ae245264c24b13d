//! A clock that stops while the process is not running.

use std::time::Duration;
use tokio::time::Instant;

/// Measures running time. A process that was stopped, starved or suspended could not hear from its peers, so
/// that time must not count against them.
///
/// The caller advances the clock at least every [`RunningClock::TICK`]. A much longer gap is a pause.
#[derive(Debug)]
pub struct RunningClock {
    last: Instant,
}

/// The time between two calls to [`RunningClock::advance`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Elapsed {
    /// Monotonic time, including pauses.
    pub total: Duration,
    /// Running time: at most [`RunningClock::GAP_MAX`].
    pub running: Duration,
}

impl RunningClock {
    /// The longest interval at which callers advance the clock.
    pub const TICK: Duration = Duration::from_millis(100);
    /// The maximum running time that a single gap can add.
    pub const GAP_MAX: Duration = Duration::from_millis(200);

    /// Starts the clock at `now`.
    #[must_use]
    pub fn new(now: Instant) -> Self {
        Self { last: now }
    }

    /// Advances the clock. It never goes backwards, even if `now` was read before another caller's.
    pub fn advance(&mut self, now: Instant) -> Elapsed {
        let total = now.saturating_duration_since(self.last);
        self.last = self.last.max(now);
        Elapsed { total, running: total.min(Self::GAP_MAX) }
    }
}
