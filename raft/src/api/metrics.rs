//! What consensus has measured since the node started.

use super::proposal::{ProposeError, Proposed};
use crate::util::Histogram;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::time::Instant;

/// What consensus has measured since the node started.
#[derive(Debug, Default)]
pub struct Metrics {
    /// From an append to the log until it is on the disk.
    pub log_sync: Histogram,
    /// At the leader: from proposing an entry until a majority has it and the leader has applied it.
    pub commit: Histogram,
    /// Decoding and applying the entries that came together.
    pub apply: Histogram,
    /// Writing a snapshot.
    pub snapshot_build: Histogram,
    /// Sending a snapshot, until the peer has installed it.
    pub snapshot_send: Histogram,
    /// How late the ticks of the runtime of consensus were. Ticks that are later than an election timeout cause elections.
    pub tick_lateness: Histogram,
    /// Proposals of this node that were carried out.
    pub proposals_done: Histogram,
    /// Those that were refused.
    pub proposals_refused: Histogram,
    /// Those whose outcome is unknown.
    pub proposals_unknown: Histogram,
    proposals_pending: AtomicU64,
    leader_changes: AtomicU64,
    /// The last term of which this node has known the leader.
    led_term: AtomicU64,
}

impl Metrics {
    /// Proposals of this node that wait for their outcome.
    #[must_use]
    pub fn proposals_pending(&self) -> u64 {
        self.proposals_pending.load(Relaxed)
    }

    /// Terms of which this node has known the leader, the first one included.
    #[must_use]
    pub fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Relaxed)
    }

    /// This node knows the leader of a term.
    pub(crate) fn note_leader(&self, term: u64) {
        if self.led_term.fetch_max(term, Relaxed) < term {
            self.leader_changes.fetch_add(1, Relaxed);
        }
    }

    /// A proposal begins.
    pub(crate) fn begin_proposal(&self) -> PendingProposal<'_> {
        self.proposals_pending.fetch_add(1, Relaxed);
        PendingProposal { metrics: self, begun: Instant::now(), outcome: &self.proposals_unknown }
    }
}

/// A proposal that counts as pending. When its caller stops waiting, its outcome is unknown.
pub(crate) struct PendingProposal<'a> {
    metrics: &'a Metrics,
    begun: Instant,
    outcome: &'a Histogram,
}

impl PendingProposal<'_> {
    /// Counts the result, and passes it on.
    pub(crate) fn end(mut self, result: Result<Proposed, ProposeError>) -> Result<Proposed, ProposeError> {
        match result {
            Ok(_) => self.outcome = &self.metrics.proposals_done,
            Err(ProposeError::Refused(_)) => self.outcome = &self.metrics.proposals_refused,
            Err(ProposeError::Unknown(_)) => {}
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
    fn a_proposal_is_pending_until_it_ends_or_its_caller_gives_up() {
        let metrics = Metrics::default();
        let (refused, given_up) = (metrics.begin_proposal(), metrics.begin_proposal());
        assert_eq!(metrics.proposals_pending(), 2);
        assert!(refused.end(Err(ProposeError::Refused(String::new()))).is_err());
        drop(given_up);
        let ended = [&metrics.proposals_done, &metrics.proposals_refused, &metrics.proposals_unknown];
        assert_eq!((metrics.proposals_pending(), ended.map(Histogram::count)), (0, [0, 1, 1]));
    }

    #[test]
    fn a_leader_that_is_found_again_is_no_change() {
        let metrics = Metrics::default();
        [1, 1, 4, 4].into_iter().for_each(|term| metrics.note_leader(term));
        assert_eq!(metrics.leader_changes(), 2);
    }
}
