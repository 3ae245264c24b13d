//! The time of day. Until it is synchronized, each process is off by minutes, because no decision may depend on it.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

const START_UNIX_MS: u64 = 1_700_000_000_000;
pub(crate) const SKEW_MAX_MS: u64 = 600_000;

#[derive(Default)]
pub(crate) struct WallClock {
    elapsed_ms: AtomicU64,
    is_synchronized: AtomicBool,
}

impl WallClock {
    pub(crate) fn advance(&self, by: Duration) {
        self.elapsed_ms.fetch_add(by.as_millis().try_into().unwrap(), Relaxed);
    }

    /// Sets all clocks to the time of the fastest, so that nothing has been recorded in the future.
    pub(crate) fn synchronize(&self) {
        self.is_synchronized.store(true, Relaxed);
    }

    /// Returns the time of a process that is `skew_ms` behind.
    pub(crate) fn unix_ms(&self, skew_ms: u64) -> u64 {
        let skew_ms = if self.is_synchronized.load(Relaxed) { 0 } else { skew_ms };
        START_UNIX_MS + self.elapsed_ms.load(Relaxed) - skew_ms
    }
}
