//! Consensus metrics.

use super::{Proposed, RequestError};
use crate::util::Histogram;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::time::Instant;

/// Consensus metrics since the node started.
#[derive(Debug, Default)]
pub struct Metrics {
    /// Time from a log append until it is durable.
    pub log_sync: Histogram,
    /// Time from proposing an entry until the leader has committed and applied it. Recorded on the leader.
    pub commit: Histogram,
    /// Time to decode and apply one batch of entries.
    pub apply: Histogram,
    /// Time to write a snapshot.
    pub snapshot_build: Histogram,
    /// Time to send a snapshot, including its installation on the peer.
    pub snapshot_send: Histogram,
    /// How late timers fire on the consensus runtime. A delay above the election timeout causes elections.
    pub tick_lateness: Histogram,
    /// Latency of this node's successful proposals.
    pub proposals_done: Histogram,
    /// Latency of refused proposals.
    pub proposals_refused: Histogram,
    /// Latency of proposals with an unknown outcome.
    pub proposals_unknown: Histogram,
    proposals_pending: AtomicU64,
    leader_changes: AtomicU64,
    /// The latest term in which this node knew the leader.
    led_term: AtomicU64,
}

impl Metrics {
    /// The number of this node's proposals that are in flight.
    #[must_use]
    pub fn proposals_pending(&self) -> u64 {
        self.proposals_pending.load(Relaxed)
    }

    /// The number of terms in which this node knew the leader, including the first.
    #[must_use]
    pub fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Relaxed)
    }

    /// Records that this node knows the leader of `term`.
    pub(crate) fn note_leader(&self, term: u64) {
        if self.led_term.fetch_max(term, Relaxed) < term {
            self.leader_changes.fetch_add(1, Relaxed);
        }
    }

    pub(crate) fn begin_proposal(&self) -> PendingProposal<'_> {
        self.proposals_pending.fetch_add(1, Relaxed);
        PendingProposal { metrics: self, begun: Instant::now(), outcome: &self.proposals_unknown }
    }
}

/// A proposal in flight. Dropping it without [`PendingProposal::end`] records an unknown outcome.
pub(crate) struct PendingProposal<'a> {
    metrics: &'a Metrics,
    begun: Instant,
    outcome: &'a Histogram,
}

impl PendingProposal<'_> {
    /// Records the result and returns it.
    pub(crate) fn end(mut self, result: Result<Proposed, RequestError>) -> Result<Proposed, RequestError> {
        match result {
            Ok(_) => self.outcome = &self.metrics.proposals_done,
            Err(RequestError::Refused(_)) => self.outcome = &self.metrics.proposals_refused,
            Err(RequestError::Unknown(_)) => {}
        }
        result
    }
}

impl Drop for PendingProposal<'_> {
    fn drop(&mut self) {
        self.outcome.record(self.begun.elapsed());
        self.metrics.proposals_pending.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposal_is_pending_until_it_ends_or_is_dropped() {
        let metrics = Metrics::default();
        let (refused, given_up) = (metrics.begin_proposal(), metrics.begin_proposal());
        assert_eq!(metrics.proposals_pending(), 2);
        assert!(refused.end(Err(RequestError::refused(""))).is_err());
        drop(given_up);
        let ended = [&metrics.proposals_done, &metrics.proposals_refused, &metrics.proposals_unknown];
        assert_eq!((metrics.proposals_pending(), ended.map(Histogram::count)), (0, [0, 1, 1]));
    }

    #[test]
    fn rediscovering_the_leader_is_not_a_leader_change() {
        let metrics = Metrics::default();
        for term in [1, 1, 4, 4] {
            metrics.note_leader(term);
        }
        assert_eq!(metrics.leader_changes(), 2);
    }
}
