//! A simulated machine: a single-threaded runtime with its own clock, which runs only when the simulation
//! steps it.
//!
//! Each node has its own runtime so that a fault affects all of its tasks, including spawned ones. A host
//! that is not stepped is paused, and its clock jumps when it resumes, as after SIGSTOP. A host that is
//! dropped dies between two awaits, as after SIGKILL.

use std::future::Future;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio::time::{Instant, Sleep, advance, sleep_until};

/// Time since the start of the simulation.
pub(crate) type Moment = Duration;

/// Hosts take turns of this length. It is also the minimum latency between two hosts.
pub(crate) const STEP: Duration = Duration::from_millis(STEP_MS);
pub(crate) const STEP_MS: u64 = 4;

/// Converts between a host's tokio clock and simulation time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    start: Instant,
    started: Moment,
}

impl Clock {
    /// Must be called on the host's runtime.
    pub(crate) fn now(&self) -> Moment {
        self.started + self.start.elapsed()
    }

    pub(crate) fn instant(&self, at: Moment) -> Instant {
        self.start + at.saturating_sub(self.started)
    }

    pub(crate) fn sleep_until(&self, at: Moment) -> Sleep {
        sleep_until(self.instant(at))
    }
}

pub(crate) struct Host {
    runtime: Runtime,
    pub(crate) clock: Clock,
    at: Moment,
}

impl Host {
    /// `seed` seeds tokio's random choices. It is ignored without `tokio_unstable`.
    pub(crate) fn new(now: Moment, seed: u64) -> Self {
        let mut builder = Builder::new_current_thread();
        builder.enable_time().start_paused(true);
        #[cfg(tokio_unstable)]
        builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
        #[cfg(not(tokio_unstable))]
        let _ = seed;
        let runtime = builder.build().unwrap();
        let start = runtime.block_on(async { Instant::now() });
        Self { runtime, clock: Clock { start, started: now }, at: now }
    }

    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.runtime.spawn(task)
    }

    /// Runs `f` in this host's runtime context, so that it sees the host's clock.
    pub(crate) fn on<T>(&self, f: impl FnOnce() -> T) -> T {
        let _guard = self.runtime.enter();
        f()
    }

    /// Runs the host until `at`. The clock first jumps over any time for which the host was paused.
    pub(crate) fn run_until(&mut self, at: Moment) {
        let missed = at.saturating_sub(self.at).saturating_sub(STEP);
        let clock = self.clock;
        self.at = at;
        self.runtime.block_on(async move {
            if !missed.is_zero() {
                advance(missed).await;
            }
            clock.sleep_until(at).await;
        });
    }
}
