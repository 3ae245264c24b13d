//! The wall clock and randomness, behind a trait so that a simulation can replace them.
//!
//! Tasks, timers and monotonic time come from tokio, whose clock (`tokio::time`) tests can pause.

/// Wall clock and randomness.
pub trait Runtime: Send + Sync + 'static {
    /// Returns milliseconds since the Unix epoch. It may jump, so never use it for timeouts or safety.
    fn unix_ms(&self) -> u64;
    /// Returns a random number for ids, jitter, seeds and salts.
    fn random_u64(&self) -> u64;

    /// Returns a random id for a cluster or a data directory.
    fn random_id(&self) -> u128 {
        u128::from(self.random_u64()) << 64 | u128::from(self.random_u64())
    }
}

/// The operating system's clock and randomness.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemRuntime;

impl Runtime for SystemRuntime {
    #[allow(clippy::disallowed_methods, reason = "the only permitted call site")]
    fn unix_ms(&self) -> u64 {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        since.map_or(0, |d| u64::try_from(d.as_millis()).unwrap_or(u64::MAX))
    }

    #[allow(clippy::disallowed_methods, reason = "the only permitted call site")]
    fn random_u64(&self) -> u64 {
        rand::random()
    }
}
