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
use tokio::sync::{Semaphore, SemaphorePermit};

const POOL_THREADS_MAX: usize = 8;
/// About a tenth of the CPU under contention.
const LOW_NICENESS: i32 = 10;
/// A thread finds its next work ready, and need not wait for an async thread to hand it over.
const TURNS_PER_THREAD: usize = 2;

/// An estimate of CPU time. The unit is the time to copy one byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cost(usize);

impl Cost {
    /// A few hundred microseconds: far more than a thread switch, far less than a heartbeat interval.
    const INLINE_MAX: Self = Self(256 << 10);
    /// Work that is always offloaded.
    pub const HIGH: Self = Self(usize::MAX);
    /// A step of a TLS handshake. Signing with RSA takes a millisecond or more.
    pub const HANDSHAKE: Self = Self(1 << 20);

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

/// Where offloaded work runs. All but `Normal` are small pools that the whole process shares. Each has its own queue,
/// so no kind of work waits behind another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// On a thread of its own: for I/O, and for work that a commit is waiting for.
    Normal,
    /// On up to half of the cores: for TLS handshakes and large routes, without which a client cannot send.
    Client,
    /// On niced threads: for writes on their way to the log, and for the node's own jobs.
    Low,
    /// On other niced threads: for lists and reports.
    Report,
}

impl Priority {
    fn pool(self) -> Option<&'static Pool> {
        static CLIENT: Pool = Pool::new("client-work", 2, None);
        static LOW: Pool = Pool::new("background", 1, Some(LOW_NICENESS));
        static REPORT: Pool = Pool::new("reports", 1, Some(LOW_NICENESS));
        match self {
            Self::Normal => None,
            Self::Client => Some(&CLIENT),
            Self::Low => Some(&LOW),
            Self::Report => Some(&REPORT),
        }
    }

    /// Waits until the pool can soon begin more work. Callers are served in order, and one that gives up has cost the
    /// pool nothing. Work that is offloaded without a turn goes ahead of those who wait here.
    pub async fn turn(self) -> Turn {
        let permit = match self.pool().filter(|_| !runs_all_inline()) {
            Some(pool) => pool.turns().acquire().await.ok(),
            None => None,
        };
        Turn { priority: self, permit }
    }
}

/// The right to hand one piece of work to a pool.
#[derive(Debug)]
pub struct Turn {
    priority: Priority,
    permit: Option<SemaphorePermit<'static>>,
}

impl Turn {
    /// Like [`offload`]. The turn ends with the work, even if the caller has left.
    ///
    /// # Errors
    /// See [`offload`].
    pub async fn run<T: Send + 'static>(
        self,
        cost: Cost,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let Self { priority, permit } = self;
        offload(cost, priority, move || {
            let _permit = permit;
            work()
        })
        .await
    }
}

fn runs_all_inline() -> bool {
    Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread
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
    if !cost.is_high() || runs_all_inline() {
        return Ok(work());
    }
    restore(hand_over(cost, priority, erase(work)).await?)
}

async fn hand_over(cost: Cost, priority: Priority, work: Work) -> io::Result<Output> {
    let span = tracing::Span::current();
    let work: Work = Box::new(move || span.in_scope(work));
    if let Some(pool) = priority.pool().and_then(Pool::runtime) {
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

/// Builds a list or a report when it is the caller's turn.
///
/// # Errors
/// The work panicked.
pub async fn report<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    Priority::Report.turn().await.run(Cost::HIGH, work).await
}

/// Threads that start with their first work.
struct Pool {
    name: &'static str,
    cores_per_thread: usize,
    niceness: Option<i32>,
    runtime: OnceLock<Runtime>,
    turns: OnceLock<Semaphore>,
}

impl Pool {
    const fn new(name: &'static str, cores_per_thread: usize, niceness: Option<i32>) -> Self {
        Self { name, cores_per_thread, niceness, runtime: OnceLock::new(), turns: OnceLock::new() }
    }

    fn threads(&self) -> usize {
        (available_parallelism().map_or(1, usize::from) / self.cores_per_thread).clamp(1, POOL_THREADS_MAX)
    }

    fn turns(&self) -> &Semaphore {
        self.turns.get_or_init(|| Semaphore::new(self.threads() * TURNS_PER_THREAD))
    }

    /// Returns `None` while the threads cannot be started.
    fn runtime(&'static self) -> Option<&'static Runtime> {
        if let Some(runtime) = self.runtime.get() {
            return Some(runtime);
        }
        try_thread().ok()?;
        let (name, threads, wanted) = (self.name, self.threads(), self.niceness);
        let start = || {
            Builder::new_multi_thread()
                .worker_threads(threads)
                .thread_name(name)
                // Never raise the priority of a process that already has a higher niceness.
                .on_thread_start(move || wanted.into_iter().for_each(|n| set_niceness(n.max(niceness()))))
                .build()
        };
        // Tokio panics if a worker does not start.
        if let Err(second) = self.runtime.set(catch_unwind(start).ok()?.ok()?) {
            second.shutdown_background();
        }
        self.runtime.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::sync::Arc;
    use std::thread;

    #[tokio::test(flavor = "multi_thread")]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs a niceness per thread")]
    async fn background_work_runs_at_low_priority() {
        let own = niceness();
        assert_eq!(background(niceness).await.unwrap(), LOW_NICENESS.max(own));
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

    #[tokio::test(flavor = "multi_thread")]
    async fn reports_hold_up_no_other_work_and_are_not_begun_for_a_caller_that_left() {
        let gate = Arc::new(tokio::sync::RwLock::new(()));
        let closed = gate.write().await;
        let mut running = Vec::new();
        for _ in 0..Priority::Report.pool().unwrap().threads() * TURNS_PER_THREAD {
            let (turn, gate) = (Priority::Report.turn().await, Arc::clone(&gate));
            let wait = move || {
                while gate.try_read().is_err() {
                    thread::yield_now()
                }
            };
            running.push(tokio::spawn(turn.run(Cost::HIGH, wait)));
        }
        for other in [Priority::Low, Priority::Client] {
            assert_eq!(other.turn().await.run(Cost::HIGH, || 7).await.unwrap(), 7);
        }
        let (begun, mut has_begun) = tokio::sync::oneshot::channel();
        assert!(report(move || begun.send(())).now_or_never().is_none());
        drop(closed);
        for task in running {
            task.await.unwrap().unwrap();
        }
        report(|| ()).await.unwrap();
        assert_eq!(has_begun.try_recv(), Err(tokio::sync::oneshot::error::TryRecvError::Closed));
    }

    #[tokio::test]
    async fn a_single_threaded_runtime_runs_everything_inline() {
        let own = thread::current().id();
        assert_eq!(background(|| thread::current().id()).await.unwrap(), own);
    }
}
