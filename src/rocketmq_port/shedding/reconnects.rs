//! Recognizes the connections that a client opens only to see whether a nameserver is up.
//!
//! The Proxy and older 5.x clients reconnect to every nameserver on a timer, and stay with theirs if that happens
//! before their next lookup. So such a connection must be closed at once. A JVM that has just started also leaves its
//! connection unused for a while, and only the timer's rhythm tells the two apart.

use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// The timer's period, which is Java's default connect timeout.
const PERIOD: Duration = Duration::from_secs(3);
/// Each period can be longer by one tick of Netty's timer.
const PERIOD_MAX: Duration = Duration::from_millis(3_100);
const JITTER: Duration = Duration::from_millis(50);
/// A running client that connects for a request has sent it by then.
const UNUSED_MIN: Duration = Duration::from_millis(200);
/// So has any other, or it has timed out.
const UNUSED_MAX: Duration = Duration::from_secs(5);
/// Reconnecting is not free, and is futile if the other nodes are dead. So it lasts three polls...
const WATCHED_FOR: Duration = Duration::from_secs(90);
/// ...and is repeated at most this often.
const WATCHED_EVERY: Duration = Duration::from_secs(300);
const CLOSED_MAX: usize = 64;

/// A host with a client that was sent away.
#[derive(Debug)]
pub(super) struct Host {
    since: Instant,
    /// The lifetimes of the connections whose clients may be about to reconnect.
    closed: Vec<Range<Instant>>,
}

impl Host {
    pub(super) fn new() -> Self {
        Self { since: Instant::now(), closed: Vec::new() }
    }

    pub(super) fn is_expired(&self) -> bool {
        self.since.elapsed() >= WATCHED_EVERY
    }

    pub(super) fn record_close(&mut self, opened: Instant) {
        self.closed.retain(|lifetime| lifetime.end.elapsed() < UNUSED_MAX);
        if self.closed.len() < CLOSED_MAX {
            self.closed.push(opened..Instant::now());
        }
    }

    /// Decides whether to close a connection that has carried no request.
    pub(super) fn closes_unused(&mut self, opened: Instant, idle: Duration) -> bool {
        if idle < UNUSED_MIN || self.since.elapsed() >= WATCHED_FOR {
            return false;
        }
        match self.closed.iter().rposition(|earlier| is_reconnect(earlier, opened)) {
            Some(index) => drop(self.closed.remove(index)),
            None if idle < UNUSED_MAX => return false,
            None => {}
        }
        self.record_close(opened);
        true
    }
}

/// Returns whether `opened` may be the first time after the `earlier` connection that the timer which opened it fires.
fn is_reconnect(earlier: &Range<Instant>, opened: Instant) -> bool {
    let apart = opened.saturating_duration_since(earlier.start);
    let periods = (apart + JITTER).div_duration_f64(PERIOD).floor();
    (earlier.end..earlier.end + PERIOD_MAX + JITTER).contains(&opened)
        && apart <= PERIOD_MAX.mul_f64(periods) + JITTER
}
