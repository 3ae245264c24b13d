//! The connection slots of the HTTP port. A connection either waits (for a request, or for its client to read the
//! response) or runs a handler. When all slots are taken, new connections queue in the kernel, and one that has waited for
//! a while is evicted: a burst of requests is served in turn, and a client that does nothing keeps no other out.

use crate::util::counter::Counter;
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// How long a new connection is safe from eviction: its request may be on its way, or not read yet.
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(500);
/// The same after a response, and during a flood of silent connections.
const SHORT_GRACE: Duration = Duration::from_millis(20);
/// A flood lasts this long after the eviction of a silent connection.
const FLOOD_FOR: Duration = Duration::from_secs(1);
/// New connections are refused when every slot has been running the same handler for this long.
const STUCK_AFTER: Duration = Duration::from_secs(1);
/// Between two attempts to get a slot.
const RETRY_PAUSE: Duration = Duration::from_millis(2);

/// The places of a port.
#[derive(Debug)]
pub(super) struct Places {
    max: usize,
    state: Mutex<State>,
    /// Connections that gave their place to a new one.
    pub(super) gave_way: Counter,
    /// Connections refused, since every place ran a handler.
    pub(super) refused: Counter,
}

#[derive(Debug, Default)]
struct State {
    next: u64,
    running: usize,
    /// In the order in which they began to wait.
    waiting: VecDeque<Waiting>,
    /// When a handler last started.
    handler_started: Option<Instant>,
    /// When a connection that had sent no request was last evicted.
    silent_evicted: Option<Instant>,
}

#[derive(Debug)]
struct Waiting {
    number: u64,
    lost: CancellationToken,
    since: Instant,
    /// It has sent no request yet.
    is_silent: bool,
}

/// The place of a connection, returned when it is dropped.
#[derive(Debug)]
pub(super) struct Place {
    places: Arc<Places>,
    number: u64,
    lost: CancellationToken,
}

/// While it lives, a handler runs, and the place cannot be lost.
#[derive(Debug)]
pub(super) struct Running(Arc<Place>);

impl Places {
    pub(super) fn new(max: usize) -> Arc<Self> {
        Arc::new(Self {
            max,
            state: Mutex::default(),
            gave_way: Counter::default(),
            refused: Counter::default(),
        })
    }

    /// Waits for a slot for a new connection. `None`: all are stuck in handlers.
    pub(super) async fn take(self: &Arc<Self>) -> Option<Arc<Place>> {
        loop {
            if let Some(place) = self.try_take() {
                return Some(place);
            }
            if self.state().is_stuck() {
                self.refused.add_one();
                return None;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    fn try_take(self: &Arc<Self>) -> Option<Arc<Place>> {
        let mut state = self.state();
        if state.waiting.len() + state.running >= self.max {
            state.evict()?;
            self.gave_way.add_one();
        }
        state.next += 1;
        let (number, lost) = (state.next, CancellationToken::new());
        state.waiting.push_back(Waiting {
            number,
            lost: lost.clone(),
            since: Instant::now(),
            is_silent: true,
        });
        Some(Arc::new(Place { places: Arc::clone(self), number, lost }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Evicts the connection that has waited longest, of those whose grace is over.
    fn evict(&mut self) -> Option<()> {
        let is_flooded = self.silent_evicted.is_some_and(|at| at.elapsed() < FLOOD_FOR);
        let grace = |waiting: &Waiting| {
            if waiting.is_silent && !is_flooded { FIRST_REQUEST_GRACE } else { SHORT_GRACE }
        };
        let at = self.waiting.iter().position(|waiting| waiting.since.elapsed() >= grace(waiting))?;
        let evicted = self.waiting.remove(at)?;
        evicted.lost.cancel();
        if evicted.is_silent {
            self.silent_evicted = Some(Instant::now());
        }
        Some(())
    }

    fn is_stuck(&self) -> bool {
        self.waiting.is_empty() && self.handler_started.is_some_and(|at| at.elapsed() >= STUCK_AFTER)
    }

    /// Whether it had waited.
    fn wait_ends(&mut self, number: u64) -> bool {
        let at = self.waiting.iter().position(|waiting| waiting.number == number);
        at.is_some_and(|at| self.waiting.remove(at).is_some())
    }
}

impl Place {
    /// Waits until another connection has this place.
    pub(super) async fn lost(&self) {
        self.lost.cancelled().await;
    }

    /// A request has come. `None`: the place was lost meanwhile.
    pub(super) fn run(self: &Arc<Self>) -> Option<Running> {
        let mut state = self.places.state();
        if !state.wait_ends(self.number) {
            return None;
        }
        state.running += 1;
        state.handler_started = Some(Instant::now());
        Some(Running(Arc::clone(self)))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let Place { places, number, lost } = &*self.0;
        let mut state = places.state();
        state.running -= 1;
        state.waiting.push_back(Waiting {
            number: *number,
            lost: lost.clone(),
            since: Instant::now(),
            is_silent: false,
        });
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.places.state().wait_ends(self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_connection_that_has_waited_longest_gives_way_and_one_that_runs_never_does() {
        let places = Places::new(2);
        let (first, second) = (places.take().await.unwrap(), places.take().await.unwrap());
        let running = first.run().unwrap();
        let third = places.take().await.unwrap();
        assert!(second.lost.is_cancelled() && second.run().is_none());
        let also_running = third.run().unwrap();
        assert!(places.take().await.is_none(), "both run");
        drop((running, also_running));
        drop(second);
        let _fourth = places.take().await.unwrap();
        assert!(first.lost.is_cancelled() && !third.lost.is_cancelled(), "the first waits longer");
        drop(third);
        let _fifth = places.take().await.unwrap();
        assert_eq!((places.gave_way.get(), places.refused.get()), (2, 1));
        assert_eq!(places.state().waiting.len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_waits_until_the_requests_before_it_are_read() {
        let places = Places::new(1);
        let first = places.take().await.unwrap();
        let request = async {
            sleep(FIRST_REQUEST_GRACE / 2).await;
            first.run().is_some()
        };
        let (second, was_served) = tokio::join!(places.take(), request);
        assert!(was_served && second.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_silent_connections_gets_the_long_grace_only_once() {
        let (places, started, mut flood) = (Places::new(10), Instant::now(), Vec::new());
        for _ in 0..100 {
            flood.push(places.take().await.unwrap());
        }
        assert_eq!(started.elapsed(), FIRST_REQUEST_GRACE + 8 * SHORT_GRACE);
    }
}
