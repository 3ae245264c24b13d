//! Moves long-running work off the async threads, which also handle heartbeats and lookups.
//!
//! On a single-threaded runtime, as in the simulation, all work runs inline. That keeps the order of events
//! deterministic.

use super::threads::{self, Output, Work, erase, restore, try_thread};
use super::{niceness, set_niceness};
use std::io;
use std::iter::Sum;
use std::ops::Add;
use std::panic::catch_unwind;
use std::sync::OnceLock;
use std::thread::available_parallelism;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};

const POOL_THREADS_MAX: usize = 8;
/// About a tenth of the CPU under contention.
const POOL_NICENESS: i32 = 10;

/// An estimate of CPU time. The unit is the time to copy one byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cost(usize);

impl Cost {
    /// A few hundred microseconds: far more than a thread switch, far less than a heartbeat interval.
    const INLINE_MAX: Self = Self(256 << 10);
    /// Work that is always offloaded.
    pub const HIGH: Self = Self(usize::MAX);

    /// Copying, hashing or freeing `bytes`.
    #[must_use]
    pub fn copy(bytes: usize) -> Self {
        Self(bytes)
    }

    /// Parsing or decoding `bytes`.
    #[must_use]
    pub fn parse(bytes: usize) -> Self {
        Self(bytes.saturating_mul(8))
    }

    /// Visiting `rows` of the tables.
    #[must_use]
    pub fn rows(rows: usize) -> Self {
        Self(rows.saturating_mul(256))
    }

    /// Whether the work takes too long to run on an async thread.
    #[must_use]
    pub fn is_high(self) -> bool {
        self > Self::INLINE_MAX
    }
}

impl Add for Cost {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }
}

impl Sum for Cost {
    fn sum<I: Iterator<Item = Self>>(costs: I) -> Self {
        costs.fold(Self(0), Add::add)
    }
}

/// Where offloaded work runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// On a thread of its own: for I/O, and for work that a commit or a reply is waiting for.
    Normal,
    /// On a small pool of niced threads that the whole process shares.
    Low,
}

/// Runs `work` inline if it is cheap, and otherwise on another thread. While no thread can be started, work of
/// [`Cost::HIGH`] waits, and other work runs inline.
///
/// # Errors
/// The work panicked, or the runtime is shutting down.
pub async fn offload<T: Send + 'static>(
    cost: Cost,
    priority: Priority,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    if !cost.is_high() || Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return Ok(work());
    }
    restore(hand_over(cost, priority, erase(work)).await?)
}

async fn hand_over(cost: Cost, priority: Priority, work: Work) -> io::Result<Output> {
    let span = tracing::Span::current();
    let work: Work = Box::new(move || span.in_scope(work));
    if let Some(pool) = (priority == Priority::Low).then(pool).flatten() {
        return pool.spawn(async move { work() }).await.map_err(io::Error::other);
    }
    if cost == Cost::HIGH {
        return threads::run(work).await;
    }
    match threads::start(work) {
        Ok(running) => running.result().await,
        // Other commands wait behind this work, so a late heartbeat costs less than waiting for a thread.
        Err(work) => Ok(work()),
    }
}

/// [`offload`] for blocking I/O.
///
/// # Errors
/// The work failed or panicked.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    offload(Cost::HIGH, Priority::Normal, work).await?
}

/// [`offload`] at low priority, for work of unknown size.
///
/// # Errors
/// The work panicked.
pub async fn background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    offload(Cost::HIGH, Priority::Low, work).await
}

/// Returns the low-priority pool, or `None` while its threads cannot be started.
fn pool() -> Option<&'static Runtime> {
    static POOL: OnceLock<Runtime> = OnceLock::new();
    if let Some(pool) = POOL.get() {
        return Some(pool);
    }
    try_thread().ok()?;
    let start = || {
        let threads = available_parallelism().map_or(1, usize::from).min(POOL_THREADS_MAX);
        Builder::new_multi_thread()
            .worker_threads(threads)
            .thread_name("background")
            // Never raise the priority of a process that already has a higher niceness.
            .on_thread_start(|| set_niceness(POOL_NICENESS.max(niceness())))
            .build()
    };
    // Tokio panics if a worker does not start.
    if let Err(second) = POOL.set(catch_unwind(start).ok()?.ok()?) {
        second.shutdown_background();
    }
    POOL.get()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[tokio::test(flavor = "multi_thread")]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs a niceness per thread")]
    async fn background_work_runs_at_low_priority() {
        let own = niceness();
        assert_eq!(background(niceness).await.unwrap(), POOL_NICENESS.max(own));
        assert_eq!(niceness(), own, "the caller keeps its priority");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_panic_fails_only_its_caller() {
        assert!(background(|| panic!("no number")).await.is_err());
        assert_eq!(background(|| 7).await.unwrap(), 7);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_costly_work_leaves_the_thread() {
        let own = thread::current().id();
        let runs_on = async |cost| offload(cost, Priority::Normal, || thread::current().id()).await.unwrap();
        assert_eq!(runs_on(Cost::parse(32 << 10)).await, own);
        assert_ne!(runs_on(Cost::parse(32 << 10) + Cost::rows(1)).await, own);
    }

    #[tokio::test]
    async fn a_single_threaded_runtime_runs_everything_inline() {
        let own = thread::current().id();
        assert_eq!(background(|| thread::current().id()).await.unwrap(), own);
    }
}
