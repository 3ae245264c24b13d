//! Limits how many large frames are read concurrently. When hundreds of brokers register at once, their
//! bodies wait in the socket buffers rather than in the memory of a node that can parse only a few at a time.

use crate::util::budget::{Budget, Charge, hold};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Smaller frames are never delayed.
const PACED_BYTES_MIN: usize = 256 << 10;
/// Longest wait for budget; after that, reads are unthrottled for the same duration. Heartbeats queue behind
/// the delayed frames, and brokers with acting masters expire after ten seconds.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// Longest wait for the registration of a broker that is starting. It cannot expire yet, and waits 24 s for the
/// answer, of which processing may take 15 s.
const STARTING_WAIT_MAX: Duration = Duration::from_secs(9);

/// Paces one connection.
#[derive(Default)]
pub(super) struct Pacing {
    front: FrameState,
    /// How long the frame at the front may wait, once its header has arrived.
    wait_max: Option<Duration>,
    /// Shared by consecutive frames.
    deadline: Option<Instant>,
}

/// Whether the frame at the front may be read.
#[derive(Default)]
enum FrameState {
    #[default]
    NotAsked,
    Waiting(BoxFuture<'static, Option<Charge>>),
    /// Holds no charge if the wait timed out.
    Admitted(Option<Charge>),
}

impl Pacing {
    /// Decides once per large frame how long it may wait. `is_starting_broker` returns `None` while the header is
    /// incomplete.
    pub(super) fn classify(&mut self, frame_bytes: usize, is_starting_broker: impl FnOnce() -> Option<bool>) {
        if self.wait_max.is_none() && frame_bytes >= PACED_BYTES_MIN {
            self.wait_max = is_starting_broker().map(|is| if is { STARTING_WAIT_MAX } else { WAIT_MAX });
        }
    }

    /// Pending until a frame of this size may be read.
    pub(super) fn poll_admitted(
        &mut self,
        cx: &mut Context<'_>,
        budget: &Arc<Budget>,
        frame_bytes: usize,
    ) -> Poll<()> {
        if matches!(self.front, FrameState::NotAsked) && frame_bytes >= PACED_BYTES_MIN {
            self.deadline.take_if(|deadline| deadline.elapsed() >= WAIT_MAX);
            let wait_max = self.wait_max.unwrap_or(WAIT_MAX);
            let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + wait_max);
            self.front = FrameState::Waiting(
                timeout_at(deadline, Arc::clone(budget).charge(frame_bytes)).map(Result::ok).boxed(),
            );
        }
        if let FrameState::Waiting(charge) = &mut self.front {
            self.front = FrameState::Admitted(ready!(charge.poll_unpin(cx)));
        }
        Poll::Ready(())
    }

    /// Moves the charge of a decoded frame to its body, which holds it until dropped.
    pub(super) fn pass_to(&mut self, body: &mut Bytes) {
        self.wait_max = None;
        if let FrameState::Admitted(Some(charge)) = std::mem::take(&mut self.front) {
            *body = hold(std::mem::take(body), charge);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::budget::{BudgetLimits, Budgets};
    use std::future::poll_fn;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn large_frame_waits_for_budget_up_to_a_deadline() {
        let large = PACED_BYTES_MIN;
        let second = Duration::from_secs(1);
        let budget =
            Budgets::new(&BudgetLimits { parsed_registrations: large, ..BudgetLimits::default() }).bodies;
        let mut pacing = Pacing::default();
        // The body of a frame, and how long the frame waited.
        let mut read = async |frame_bytes| {
            let (mut body, begun) = (Bytes::from_static(b"body"), Instant::now());
            poll_fn(|cx| pacing.poll_admitted(cx, &budget, frame_bytes)).await;
            pacing.pass_to(&mut body);
            (body, begun.elapsed())
        };
        let (within, overdraft) = (read(large).await, read(large).await);
        assert_eq!(within.1 + overdraft.1 + read(large - 1).await.1, Duration::ZERO);
        assert_eq!([read(large).await.1, read(large).await.1], [WAIT_MAX, Duration::ZERO]);
        sleep(WAIT_MAX).await;
        tokio::spawn(sleep(second).map(|()| drop(within)));
        assert_eq!(read(large).await, (Bytes::from_static(b"body"), second));
        drop(overdraft);
        assert_eq!(budget.bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_starting_broker_waits_longer() {
        let large = PACED_BYTES_MIN;
        let budget =
            Budgets::new(&BudgetLimits { parsed_registrations: large, ..BudgetLimits::default() }).bodies;
        let _full = (Arc::clone(&budget).charge(large).await, Arc::clone(&budget).charge(large).await);
        for (is_starting, expected) in
            [(Some(true), STARTING_WAIT_MAX), (Some(false), WAIT_MAX), (None, WAIT_MAX)]
        {
            let (mut pacing, begun) = (Pacing::default(), Instant::now());
            pacing.classify(large, || is_starting);
            poll_fn(|cx| pacing.poll_admitted(cx, &budget, large)).await;
            assert_eq!(begun.elapsed(), expected);
        }
    }
}
