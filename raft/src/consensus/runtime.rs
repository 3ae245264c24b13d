//! openraft's async runtime: tokio's tasks and timers, with the node's randomness and supervisor.

use crate::util::{Supervisor, blocking};
use futures_util::FutureExt;
use openraft_rt::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioInstant, TokioMpsc, TokioMutex, TokioOneshot, TokioRuntime, TokioWatch};
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;
use std::time::Duration;
use storage::runtime::{Runtime, SystemRuntime};

tokio::task_local! {
    /// Task-local because openraft's runtime API has no `self`.
    static CONTEXT: NodeContext;
}

/// What openraft's tasks use of their node.
#[derive(Clone)]
pub(crate) struct NodeContext {
    /// The source of randomness.
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) supervisor: Supervisor,
}

impl NodeContext {
    /// Runs `work` in this context, including the tasks that openraft spawns for it.
    pub(crate) async fn scope<T>(self, work: impl Future<Output = T>) -> T {
        CONTEXT.scope(self, work).await
    }
}

/// Tokio with per-node randomness.
#[derive(Debug)]
pub(crate) struct RaftRuntime(TokioRuntime);

impl AsyncRuntime for RaftRuntime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = TokioInstant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = Random;
    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let Ok(context) = CONTEXT.try_with(Clone::clone) else { return TokioRuntime::spawn(future) };
        // openraft joins only some of its tasks, and would go on without its timer or a replication stream.
        let supervisor = context.supervisor.clone();
        let supervised = AssertUnwindSafe(future).catch_unwind().map(move |result| {
            result.unwrap_or_else(|panic| {
                supervisor.panicked("Raft", &*panic);
                resume_unwind(panic)
            })
        });
        TokioRuntime::spawn(CONTEXT.scope(context, supervised))
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn thread_rng() -> Random {
        Random(
            CONTEXT
                .try_with(|context| Arc::clone(&context.runtime))
                .unwrap_or_else(|_| Arc::new(SystemRuntime)),
        )
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }

    async fn spawn_blocking<F, T>(work: F) -> io::Result<T>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        blocking(|| Ok(work())).await
    }
}

/// Adapts the node's randomness to the trait that openraft expects.
pub(crate) struct Random(Arc<dyn Runtime>);

impl rand::TryRng for Random {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(u32::try_from(self.0.random_u64() >> 32).unwrap_or_default())
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.0.random_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for part in bytes.chunks_mut(8) {
            let random = self.0.random_u64().to_le_bytes();
            for (byte, random) in part.iter_mut().zip(random) {
                *byte = random;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering};

    struct Counted(AtomicU64);

    impl Runtime for Counted {
        fn unix_ms(&self) -> u64 {
            0
        }

        fn random_u64(&self) -> u64 {
            self.0.fetch_add(1, Ordering::Relaxed)
        }
    }

    fn context(first: u64) -> NodeContext {
        NodeContext { runtime: Arc::new(Counted(AtomicU64::new(first))), supervisor: Supervisor::default() }
    }

    #[tokio::test]
    async fn spawned_tasks_use_the_random_numbers_of_their_node() {
        use rand::Rng;
        let draw = || async {
            let spawned = RaftRuntime::spawn(async { RaftRuntime::thread_rng().next_u64() });
            (RaftRuntime::thread_rng().next_u64(), spawned.await.unwrap())
        };
        let (a, b) = (context(10), context(20));
        assert_eq!(a.clone().scope(draw()).await, (10, 11));
        assert_eq!(b.scope(draw()).await, (20, 21));
        assert_eq!(a.scope(draw()).await, (12, 13));
    }

    #[tokio::test]
    async fn panic_in_a_task_of_openraft_fails_its_node() {
        let context = context(0);
        let spawn = async { RaftRuntime::spawn(async { panic!("no tick") }).await };
        assert!(context.clone().scope(spawn).await.unwrap_err().is_panic());
        assert_eq!(context.supervisor.failed().now_or_never().unwrap(), "the task 'Raft' panicked: no tick");
    }
}
