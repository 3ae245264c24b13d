//! Connection slots for the HTTP port.
//!
//! A connection is either waiting (for a request, or for its client to read the response) or running a
//! handler. When all slots are taken, new connections queue in the kernel, and a connection that has waited
//! for a while is evicted. A burst of requests is thus served in turn, and an idle client cannot lock others
//! out.

use crate::util::counter::Counter;
use parking_lot::{Mutex, MutexGuard};
use raft::util::{EvictionQueue, Ticket};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a new connection is safe from eviction: its request may be in transit, or not read yet.
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(500);
/// The grace period after a response, and during a flood of silent connections.
const SHORT_GRACE: Duration = Duration::from_millis(20);
/// A flood is assumed for this long after a silent connection is evicted.
const FLOOD_DURATION: Duration = Duration::from_secs(1);
/// New connections are refused when every slot has been running the same handler for this long.
const STUCK_AFTER: Duration = Duration::from_secs(1);
/// Delay between attempts to get a slot.
const RETRY_DELAY: Duration = Duration::from_millis(2);

/// The connection slots for one port.
#[derive(Debug)]
pub(super) struct ConnectionSlots {
    max: usize,
    state: Mutex<State>,
    /// Connections evicted in favor of a new one.
    pub(super) evicted: Counter,
    /// Connections refused because every slot was running a handler.
    pub(super) refused: Counter,
}

#[derive(Debug, Default)]
struct State {
    running: usize,
    waiting: EvictionQueue<Waiting>,
    /// When a handler last started.
    handler_started: Option<Instant>,
    /// When a connection that had sent no request was last evicted.
    silent_evicted: Option<Instant>,
}

#[derive(Debug)]
struct Waiting {
    since: Instant,
    /// Whether the connection has yet to send a request.
    is_silent: bool,
}

/// A connection's slot, released on drop.
#[derive(Debug)]
pub(super) struct Slot {
    slots: Arc<ConnectionSlots>,
    ticket: Ticket,
}

/// Protects a slot from eviction while a handler runs.
#[derive(Debug)]
pub(super) struct HandlerGuard(Arc<Slot>);

impl ConnectionSlots {
    pub(super) fn new(max: usize) -> Arc<Self> {
        Arc::new(Self {
            max,
            state: Mutex::default(),
            evicted: Counter::default(),
            refused: Counter::default(),
        })
    }

    /// Waits for a slot for a new connection. Returns `None` if all are stuck in handlers.
    pub(super) async fn acquire(self: &Arc<Self>) -> Option<Arc<Slot>> {
        loop {
            if let Some(slot) = self.try_acquire() {
                return Some(slot);
            }
            if self.state().is_stuck() {
                self.refused.add_one();
                return None;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    fn try_acquire(self: &Arc<Self>) -> Option<Arc<Slot>> {
        let mut state = self.state();
        if state.waiting.iter().len() + state.running >= self.max {
            state.evict()?;
            self.evicted.add_one();
        }
        let ticket = Ticket::default();
        state.waiting.push(&ticket, Waiting { since: Instant::now(), is_silent: true });
        Some(Arc::new(Slot { slots: Arc::clone(self), ticket }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Evicts the longest-waiting connection whose grace period is over.
    fn evict(&mut self) -> Option<()> {
        let is_flooded = self.silent_evicted.is_some_and(|at| at.elapsed() < FLOOD_DURATION);
        let grace = |waiting: &Waiting| {
            if waiting.is_silent && !is_flooded { FIRST_REQUEST_GRACE } else { SHORT_GRACE }
        };
        let victim = self.waiting.evict(|waiting| waiting.since.elapsed() >= grace(waiting))?;
        if victim.is_silent {
            self.silent_evicted = Some(Instant::now());
        }
        Some(())
    }

    fn is_stuck(&self) -> bool {
        self.waiting.iter().len() == 0 && self.handler_started.is_some_and(|at| at.elapsed() >= STUCK_AFTER)
    }
}

impl Slot {
    /// Waits until the connection is evicted.
    pub(super) async fn evicted(&self) {
        self.ticket.evicted().await;
    }

    /// Marks the start of a handler. Returns `None` if the connection was evicted meanwhile.
    pub(super) fn run(self: &Arc<Self>) -> Option<HandlerGuard> {
        let mut state = self.slots.state();
        if !state.waiting.remove(&self.ticket) {
            return None;
        }
        state.running += 1;
        state.handler_started = Some(Instant::now());
        Some(HandlerGuard(Arc::clone(self)))
    }
}

impl Drop for HandlerGuard {
    fn drop(&mut self) {
        let Slot { slots, ticket } = &*self.0;
        let mut state = slots.state();
        state.running -= 1;
        state.waiting.push(ticket, Waiting { since: Instant::now(), is_silent: false });
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.state().waiting.remove(&self.ticket);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn longest_waiting_connection_is_evicted_but_never_a_running_one() {
        let slots = ConnectionSlots::new(2);
        let (first, second) = (slots.acquire().await.unwrap(), slots.acquire().await.unwrap());
        let running = first.run().unwrap();
        let third = slots.acquire().await.unwrap();
        assert!(second.ticket.is_evicted() && second.run().is_none());
        let also_running = third.run().unwrap();
        assert!(slots.acquire().await.is_none(), "both are running");
        drop((running, also_running));
        drop(second);
        let _fourth = slots.acquire().await.unwrap();
        assert!(first.ticket.is_evicted() && !third.ticket.is_evicted(), "the first has waited longer");
        drop(third);
        let _fifth = slots.acquire().await.unwrap();
        assert_eq!((slots.evicted.get(), slots.refused.get()), (2, 1));
        assert_eq!(slots.state().waiting.iter().len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_waits_until_the_requests_before_it_are_read() {
        let slots = ConnectionSlots::new(1);
        let first = slots.acquire().await.unwrap();
        let request = async {
            sleep(FIRST_REQUEST_GRACE / 2).await;
            first.run().is_some()
        };
        let (second, was_served) = tokio::join!(slots.acquire(), request);
        assert!(was_served && second.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_silent_connections_gets_the_long_grace_only_once() {
        let slots = ConnectionSlots::new(10);
        let started = Instant::now();
        let mut flood = Vec::new();
        for _ in 0..100 {
            flood.push(slots.acquire().await.unwrap());
        }
        assert_eq!(started.elapsed(), FIRST_REQUEST_GRACE + 8 * SHORT_GRACE);
    }
}
