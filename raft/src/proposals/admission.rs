//! Limits the bytes of outstanding commands, from their arrival at this node until it has applied them.
//!
//! Large and small commands have separate capacity. Otherwise a small command could queue behind a thousand
//! large registrations, long after its client has timed out.

use std::sync::Arc;
use storage::limits::{ALONE_BYTES, PROPOSED_BYTES_MAX};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// The capacity for outstanding commands, one permit per byte.
pub(super) struct Admission {
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
}

impl Default for Admission {
    fn default() -> Self {
        let capacity = || Arc::new(Semaphore::new(PROPOSED_BYTES_MAX));
        Self { small: capacity(), large: capacity() }
    }
}

impl Admission {
    /// Waits for capacity in FIFO order. Dropping the permit releases it. A command larger than the total
    /// capacity reserves all of it.
    ///
    /// # Errors
    /// No capacity became available before the deadline.
    pub(super) async fn admit(
        &self,
        bytes: usize,
        deadline: Instant,
    ) -> Result<OwnedSemaphorePermit, String> {
        let capacity = if bytes > ALONE_BYTES { &self.large } else { &self.small };
        let permits = u32::try_from(bytes.min(PROPOSED_BYTES_MAX)).unwrap_or(u32::MAX);
        // Free permits are assigned to waiters first, so this cannot jump the queue.
        if let Ok(permit) = Arc::clone(capacity).try_acquire_many_owned(permits) {
            return Ok(permit);
        }
        match timeout_at(deadline, Arc::clone(capacity).acquire_many_owned(permits)).await {
            Ok(Ok(permit)) => Ok(permit),
            // The semaphore is never closed.
            Ok(Err(e)) => Err(e.to_string()),
            Err(_) => Err(format!(
                "pending commands exceed {PROPOSED_BYTES_MAX} bytes: try again, or register fewer brokers at once"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn soon() -> Instant {
        Instant::now() + Duration::from_millis(20)
    }

    #[tokio::test(start_paused = true)]
    async fn small_commands_do_not_wait_for_large_ones() {
        let admission = Admission::default();
        let large = admission.admit(PROPOSED_BYTES_MAX + 1, soon()).await.unwrap();
        assert!(admission.admit(ALONE_BYTES + 1, soon()).await.unwrap_err().contains("try again"));
        assert!(admission.admit(ALONE_BYTES, soon()).await.is_ok());
        drop(large);
        assert!(admission.admit(ALONE_BYTES + 1, soon()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn capacity_is_granted_in_fifo_order() {
        let admission = Admission::default();
        let first = admission.admit(PROPOSED_BYTES_MAX - ALONE_BYTES, soon()).await.unwrap();
        let second = admission.admit(PROPOSED_BYTES_MAX, soon());
        let third = admission.admit(ALONE_BYTES + 1, soon());
        tokio::pin!(second);
        assert!(futures_util::poll!(second.as_mut()).is_pending());
        assert!(third.await.is_err(), "must queue behind the earlier waiter");
        drop(first);
        assert!(second.await.is_ok());
    }
}
