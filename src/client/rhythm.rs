//! When a simulated broker writes to a nameserver. It registers at once, after each change and once per period, and
//! sends heartbeats in between.

use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Due {
    Registration,
    Heartbeat,
}

/// Follows a broker's state `S` for one nameserver. Intervals count from the end of the last request.
pub(crate) struct Rhythm<S> {
    states: watch::Receiver<S>,
    period: Duration,
    heartbeat_interval: Duration,
    registered_at: Instant,
    last: Option<Due>,
}

impl<S: Clone> Rhythm<S> {
    pub(crate) fn new(states: watch::Receiver<S>, period: Duration, heartbeat_interval: Duration) -> Self {
        Self { states, period, heartbeat_interval, registered_at: Instant::now(), last: None }
    }

    /// Waits until the next request is due, and returns it with the state that it should carry.
    pub(crate) async fn next(&mut self) -> (Due, S) {
        if self.last == Some(Due::Registration) {
            self.registered_at = Instant::now();
        }
        let is_new =
            self.last.is_none() || timeout(self.heartbeat_interval, self.states.changed()).await.is_ok();
        let due = if is_new || self.registered_at.elapsed() >= self.period {
            Due::Registration
        } else {
            Due::Heartbeat
        };
        self.last = Some(due);
        (due, self.states.borrow_and_update().clone())
    }
}

#[cfg(test)]
mod tests {
    use super::Due::{Heartbeat, Registration};
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn registers_at_once_after_a_change_and_each_period() {
        let (state, began) = (watch::Sender::new(1), Instant::now());
        let mut rhythm = Rhythm::new(state.subscribe(), Duration::from_secs(2), Duration::from_secs(1));
        let mut next = async || (rhythm.next().await, began.elapsed().as_secs());
        assert_eq!(next().await, ((Registration, 1), 0));
        assert_eq!(next().await, ((Heartbeat, 1), 1));
        state.send_replace(2);
        assert_eq!(next().await, ((Registration, 2), 1));
        assert_eq!(next().await, ((Heartbeat, 2), 2));
        assert_eq!(next().await, ((Registration, 2), 3));
    }
}
