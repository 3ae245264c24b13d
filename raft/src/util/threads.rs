//! Blocking threads for a process that may be at its thread limit, where tokio's `spawn_blocking` panics.

use parking_lot::Mutex;
use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::sleep;

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Work and its result without their types, so that the code that hands them over is compiled once.
pub(super) type Work = Box<dyn FnOnce() -> Output + Send>;
pub(super) type Output = Box<dyn Any + Send>;

pub(super) fn erase<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Work {
    Box::new(|| Box::new(work()))
}

pub(super) fn restore<T: 'static>(output: Output) -> io::Result<T> {
    output.downcast().map(|result| *result).map_err(|_| io::ErrorKind::InvalidData.into())
}

/// Starts a thread that ends at once.
///
/// # Errors
/// The process is at a limit on threads or on memory.
pub fn try_thread() -> io::Result<()> {
    std::thread::Builder::new().spawn(|| ()).map(drop)
}

/// Checks that `count` more threads can run at once. Tokio and other libraries panic or hang without theirs.
///
/// # Errors
/// See [`try_thread`].
pub fn try_threads(count: usize) -> io::Result<()> {
    let gate = parking_lot::RwLock::new(());
    std::thread::scope(|scope| {
        let _closed = gate.write();
        (0..count)
            .try_for_each(|_| std::thread::Builder::new().spawn_scoped(scope, || drop(gate.read())).map(drop))
    })
}

/// Runs `work` on a blocking thread. Waits while no thread can be started.
///
/// # Errors
/// The work panicked, or the runtime is shutting down.
pub async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    restore(run(erase(work)).await?)
}

pub(super) async fn run(mut work: Work) -> io::Result<Output> {
    loop {
        match start(work) {
            Ok(running) => return running.result().await,
            Err(returned) => work = returned,
        }
        // Each attempt through tokio would log another panic.
        loop {
            let is_free = try_thread().is_ok();
            // The trial thread may hold the only free slot for a moment.
            sleep(RETRY_DELAY).await;
            if is_free {
                break;
            }
        }
    }
}

/// Work that has been handed to a thread.
pub(super) struct Running(oneshot::Receiver<Output>);

impl Running {
    pub(super) async fn result(self) -> io::Result<Output> {
        self.0.await.map_err(|_| io::Error::other("the work panicked, or the runtime is shutting down"))
    }
}

/// Hands `work` to a blocking thread, or returns it if there is none and none can be started.
#[expect(clippy::disallowed_methods, reason = "the one caller, which handles its panic")]
pub(super) fn start(work: Work) -> Result<Running, Work> {
    let (sender, result) = oneshot::channel();
    // Tokio keeps the task queued when it panics, so the work goes to whoever takes it first.
    let slot = Arc::new(Mutex::new(Some(work)));
    let shared = Arc::clone(&slot);
    let task = move || {
        let work = shared.lock().take();
        // The caller may have given up.
        work.map(|work| drop(sender.send(work())))
    };
    let spawned = catch_unwind(AssertUnwindSafe(|| tokio::task::spawn_blocking(task)));
    spawned.err().and_then(|_| slot.lock().take()).map_or(Ok(Running(result)), Err)
}
