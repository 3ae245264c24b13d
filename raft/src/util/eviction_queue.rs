//! Connections in the order in which they may be evicted. The HTTP port and the peer port each add their own policy.

use std::collections::VecDeque;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Identifies a connection, and tells it when it is evicted.
#[derive(Debug, Clone, Default)]
pub struct Ticket(Arc<CancellationToken>);

impl Ticket {
    /// Resolves when the connection is evicted.
    pub async fn evicted(&self) {
        self.0.cancelled().await;
    }

    /// Whether the connection has been evicted.
    #[must_use]
    pub fn is_evicted(&self) -> bool {
        self.0.is_cancelled()
    }
}

/// Evictable connections, oldest first, each with the data that the policy needs.
#[derive(Debug)]
pub struct EvictionQueue<T>(VecDeque<(Ticket, T)>);

impl<T> Default for EvictionQueue<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T> EvictionQueue<T> {
    /// Adds a connection as the newest.
    pub fn push(&mut self, ticket: &Ticket, value: T) {
        self.0.push_back((ticket.clone(), value));
    }

    /// Removes a connection without evicting it. Returns whether it was in the queue.
    pub fn remove(&mut self, ticket: &Ticket) -> bool {
        let at = self.0.iter().position(|(queued, _)| Arc::ptr_eq(&queued.0, &ticket.0));
        at.and_then(|at| self.0.remove(at)).is_some()
    }

    /// Evicts the oldest connection that matches, and returns its data.
    pub fn evict(&mut self, matches: impl Fn(&T) -> bool) -> Option<T> {
        let at = self.iter().position(matches)?;
        let (ticket, value) = self.0.remove(at)?;
        ticket.0.cancel();
        Some(value)
    }

    /// Iterates from oldest to newest.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> + ExactSizeIterator {
        self.0.iter().map(|(_, value)| value)
    }
}
