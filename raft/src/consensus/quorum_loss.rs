//! A leader that receives no replies must pause its heartbeats, or they would suppress elections.
//!
//! openraft's own pause stops replication too. With slow disks a new leader's first acknowledgment is already older
//! than its lease, so it could never get a fresh one, and no leader would last.

use super::types::Types;
use openraft::Instant as _;
use openraft::RaftMetrics;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::type_config::alias::WatchReceiverOf;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::Instant;

/// How long a follower considers itself current after a message from its leader.
const PAUSE_MIN: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct QuorumLoss(OnceLock<WatchReceiverOf<Types, RaftMetrics<Types>>>);

impl QuorumLoss {
    /// The network exists before openraft does.
    pub(crate) fn follow(&self, metrics: WatchReceiverOf<Types, RaftMetrics<Types>>) {
        self.0.get_or_init(|| metrics);
    }

    /// Returns whether the leader of `term`, which has sent heartbeats `since` then, must leave this one out.
    pub(super) fn pauses(&self, term: u64, since: Instant, lease: Duration) -> bool {
        let Some(metrics) = self.0.get().map(WatchReceiver::borrow_watched) else { return false };
        let acknowledged = metrics.last_quorum_acked.filter(|_| metrics.current_term == term);
        is_in_pause(acknowledged.map_or_else(|| since.elapsed(), |at| at.elapsed()), lease)
            && !metrics.membership_config.voter_ids().eq([metrics.id])
    }
}

/// After the lease, pauses alternate with attempts to reach a quorum again.
fn is_in_pause(unacknowledged: Duration, lease: Duration) -> bool {
    let pause = (2 * lease).max(PAUSE_MIN);
    unacknowledged
        .checked_sub(lease)
        .is_some_and(|lost| (lost.as_millis() / pause.as_millis()).is_multiple_of(2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_begin_after_the_lease_and_alternate() {
        let at = |ms| is_in_pause(Duration::from_millis(ms), Duration::from_millis(300));
        assert_eq!([299, 300, 1_299, 1_300, 2_299, 2_300].map(at), [false, true, true, false, false, true]);
    }
}
