//! Runs the expensive steps of a request on other threads.

use crate::remoting::protocol::Reply;
use raft::util::{Cost, Queue, Step};
use std::io::ErrorKind;
use tokio::time::{Instant, timeout_at};

/// Returns the result of `work`, or SYSTEM_BUSY if the queue is full.
pub(super) async fn run<T: Send + 'static>(
    queue: Queue,
    step: Step,
    cost: Cost,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Reply> {
    queue.run(step, cost, work).await.map_err(|error| match error.kind() {
        ErrorKind::ResourceBusy => Reply::busy(),
        _ => Reply::error("the request was aborted"),
    })
}

/// Gives up with SYSTEM_BUSY at the deadline.
pub(super) async fn until<T>(
    deadline: Instant,
    step: impl Future<Output = Result<T, Reply>>,
) -> Result<T, Reply> {
    timeout_at(deadline, step).await.unwrap_or_else(|_| Err(Reply::busy()))
}
