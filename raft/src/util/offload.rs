//! Moves long-running work off the async threads, which also handle heartbeats and lookups.
//!
//! On a single-threaded runtime, as in the simulation, all work runs inline. That keeps the order of events
//! deterministic.

use super::pool::{Pool, Side, Step};
use super::threads::{self, Output, Work, erase, restore};
use std::io;
use std::iter::Sum;
use std::ops::Add;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::oneshot;

/// About a tenth of the CPU under contention.
const LOW_NICENESS: i32 = 10;

// The whole process shares these. A client cannot send without the work of the first, so that is not niced.
static CLIENT: Pool = Pool::new("client-work", 2, None, Some(Side::Left));
static LOW: Pool = Pool::new("background", 1, Some(LOW_NICENESS), None);
static REPORT: Pool = Pool::new("reports", 1, Some(LOW_NICENESS), None);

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

/// Where the node's own work runs. It runs even if its caller has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// On a thread of its own: for I/O, and for work that a commit is waiting for.
    Normal,
    /// On a few niced threads: for commands on their way to the log, and for background jobs.
    Low,
}

/// Where the work of a request waits for a thread. No queue waits behind another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Queue {
    /// TLS handshakes. In a crowd, the newest goes first.
    Handshakes,
    /// Large routes.
    Routes,
    /// Registrations, and the plans of operators' commands.
    Writes,
    /// Lists and reports.
    Reports,
}

impl Queue {
    /// Like [`offload`], but work that has not begun is withdrawn when the future is dropped.
    ///
    /// # Errors
    /// `ResourceBusy` if the queue is full, and otherwise see [`offload`].
    pub async fn run<T: Send + 'static>(
        self,
        step: Step,
        cost: Cost,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        if runs_inline(cost) {
            return Ok(work());
        }
        restore(hand_over(cost, Place::Request(self, step), erase(work)).await?)
    }
}

#[derive(Clone, Copy)]
enum Place {
    Own(Priority),
    Request(Queue, Step),
}

impl Place {
    fn in_pool(self) -> Option<(&'static Pool, Side, Step)> {
        Some(match self {
            Self::Own(Priority::Normal) => return None,
            Self::Own(Priority::Low) => (&LOW, Side::Left, Step::Later),
            Self::Request(Queue::Writes, step) => (&LOW, Side::Right, step),
            Self::Request(Queue::Handshakes, step) => (&CLIENT, Side::Left, step),
            Self::Request(Queue::Routes, step) => (&CLIENT, Side::Right, step),
            Self::Request(Queue::Reports, step) => (&REPORT, Side::Left, step),
        })
    }
}

fn runs_inline(cost: Cost) -> bool {
    !cost.is_high() || Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread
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
    if runs_inline(cost) {
        return Ok(work());
    }
    restore(hand_over(cost, Place::Own(priority), erase(work)).await?)
}

async fn hand_over(cost: Cost, place: Place, work: Work) -> io::Result<Output> {
    let span = tracing::Span::current();
    let work: Work = Box::new(move || span.in_scope(work));
    if let Some((pool, side, step)) = place.in_pool().filter(|(pool, ..)| pool.start()) {
        let (sender, result) = oneshot::channel();
        let job = Box::new(move || drop(sender.send(work())));
        let queued = pool.push(side, step, job).ok_or(io::ErrorKind::ResourceBusy)?;
        let _withdraws = match place {
            Place::Request(..) => Some(queued),
            Place::Own(_) => {
                std::mem::forget(queued);
                None
            }
        };
        return result.await.map_err(|_| io::Error::other("the work panicked"));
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

/// Builds a list or a report, unless the caller leaves first.
///
/// # Errors
/// See [`Queue::run`].
pub async fn report<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    Queue::Reports.run(Step::First, Cost::HIGH, work).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::niceness;
    use futures_util::FutureExt;
    use std::sync::{Arc, mpsc};
    use std::thread;
    use std::time::Duration;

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

    /// The caller stands for a task on a saturated thread: it is polled once, and then not for a long time.
    #[tokio::test(flavor = "multi_thread")]
    async fn queued_work_is_done_without_help_from_its_caller() {
        for queue in [Queue::Handshakes, Queue::Routes, Queue::Writes, Queue::Reports] {
            let (done, all_done) = mpsc::channel();
            let job =
                |done: mpsc::Sender<()>| Box::pin(queue.run(Step::First, Cost::HIGH, move || done.send(())));
            let mut callers: Vec<_> = (0..100).map(|_| job(done.clone())).collect();
            callers.iter_mut().for_each(|caller| drop(caller.now_or_never()));
            assert!((0..100).all(|_| all_done.recv_timeout(Duration::from_secs(60)).is_ok()), "{queue:?}");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn reports_hold_up_no_other_work_and_are_not_begun_for_a_caller_that_left() {
        let gate = Arc::new(tokio::sync::RwLock::new(()));
        let closed = gate.write().await;
        let wait = |gate: Arc<tokio::sync::RwLock<()>>| Box::pin(report(move || drop(gate.blocking_read())));
        // More than the pool has threads.
        let mut running: Vec<_> = (0..20).map(|_| wait(Arc::clone(&gate))).collect();
        assert!(running.iter_mut().all(|report| report.now_or_never().is_none()));
        for other in [Queue::Handshakes, Queue::Routes, Queue::Writes] {
            assert_eq!(other.run(Step::First, Cost::HIGH, || 7).await.unwrap(), 7);
        }
        let (begun, has_begun) = oneshot::channel();
        assert!(report(move || begun.send(())).now_or_never().is_none());
        drop(closed);
        for report in running {
            report.await.unwrap();
        }
        assert!(has_begun.await.is_err());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn own_work_runs_although_its_caller_has_left() {
        let (done, all_done) = mpsc::channel();
        for done in std::iter::repeat_n(done, 100) {
            drop(background(move || done.send(())).now_or_never());
        }
        assert_eq!(all_done.iter().count(), 100);
    }

    #[tokio::test]
    async fn a_single_threaded_runtime_runs_everything_inline() {
        let own = thread::current().id();
        assert_eq!(background(|| thread::current().id()).await.unwrap(), own);
    }
}
