//! A [`Runtime`] for tests.

use crate::runtime::{Runtime, SystemRuntime};
use crate::split_mix::SplitMix;
use parking_lot::Mutex;

/// Deterministic randomness, so that a test sees the same election timeouts in every run.
#[derive(Debug)]
pub struct SeededRuntime(Mutex<SplitMix>);

impl SeededRuntime {
    /// Creates a runtime from `seed`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(Mutex::new(SplitMix::new(seed)))
    }
}

impl Runtime for SeededRuntime {
    fn unix_ms(&self) -> u64 {
        SystemRuntime.unix_ms()
    }

    fn random_u64(&self) -> u64 {
        self.0.lock().next_u64()
    }
}
