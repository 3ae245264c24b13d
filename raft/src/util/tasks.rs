//! Ways to run futures that are compiled once, where the originals are compiled again for each type of future.

use futures_util::FutureExt;
use futures_util::future::{self, MaybeDone, maybe_done};
use std::pin::Pin;
use tokio::task::JoinHandle;

/// [`tokio::spawn`] for a task that can afford another allocation.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(task.boxed())
}

/// Runs the futures concurrently, and returns their outputs in the order given.
pub fn join_all<F>(futures: impl IntoIterator<Item = F>) -> impl Future<Output = Vec<F::Output>>
where
    F: Future<Output: Send> + Send,
{
    outputs(futures.into_iter().map(|future| Box::pin(maybe_done(future))).collect())
}

async fn outputs<F: Future<Output: Send> + Send>(mut all: Vec<Pin<Box<MaybeDone<F>>>>) -> Vec<F::Output> {
    let mut erased: Vec<Pin<&mut (dyn Future<Output = ()> + Send)>> = Vec::with_capacity(all.len());
    for future in &mut all {
        erased.push(future.as_mut());
    }
    future::join_all(erased).await;
    all.iter_mut().filter_map(|future| future.as_mut().take_output()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::{Instant, sleep};

    /// `future::join_all` works in another way for more than 30 futures.
    #[tokio::test(start_paused = true)]
    async fn joined_futures_run_concurrently_and_keep_their_order() {
        for count in [0, 3, 100] {
            let started = Instant::now();
            let last_ends_first = (0..count).map(|index| async move {
                sleep(Duration::from_secs(count - index)).await;
                index
            });
            assert_eq!(join_all(last_ends_first).await, Vec::from_iter(0..count));
            assert_eq!(started.elapsed().as_secs(), count);
        }
    }
}
