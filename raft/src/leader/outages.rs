//! One line of the log when this node loses the leader or the majority, and one when it has them again.

use crate::api::NodeId;
use std::time::Duration;

/// The majority counts as lost after so many of the longest election timeouts without a leader: an election takes fewer.
const MAJORITY_ELECTIONS: u32 = 8;

/// Follows the contact with the leader.
#[derive(Default)]
pub(super) struct Outages {
    /// The last leader that this node was in contact with.
    leader: Option<NodeId>,
    /// Running time without one; `None` while there is one.
    without: Option<Duration>,
    majority_lost: bool,
}

/// What to log.
#[derive(Debug, PartialEq)]
pub(super) enum Change {
    LeaderLost(NodeId),
    LeaderBack(NodeId),
    MajorityLost(Duration),
    MajorityBack(NodeId, Duration),
}

impl Outages {
    /// Takes the leader that this node was in contact with during the last `timeout`, and the running time since the last
    /// look.
    pub(super) fn look(
        &mut self,
        leader: Option<NodeId>,
        gap: Duration,
        timeout: Duration,
    ) -> Option<Change> {
        if let Some(leader) = leader {
            let is_same = self.leader.replace(leader) == Some(leader);
            let without = self.without.take()?;
            if std::mem::take(&mut self.majority_lost) {
                return Some(Change::MajorityBack(leader, without));
            }
            // A new leader has a line of its own.
            return is_same.then_some(Change::LeaderBack(leader));
        }
        let without = self.without.unwrap_or_default() + gap;
        if self.without.replace(without).is_none() {
            return self.leader.map(Change::LeaderLost);
        }
        let is_new = !self.majority_lost && without >= MAJORITY_ELECTIONS * timeout;
        self.majority_lost |= is_new;
        is_new.then_some(Change::MajorityLost(without))
    }
}

impl Change {
    pub(super) fn log(self, me: NodeId) {
        match self {
            Self::LeaderLost(id) if id == me => {
                tracing::warn!("leader lost: no majority confirms this node as the leader")
            }
            Self::LeaderLost(id) => tracing::warn!("leader lost: no heartbeat comes from node {id}"),
            Self::LeaderBack(id) => tracing::info!("leader back: node {id}"),
            Self::MajorityLost(time) => tracing::warn!(
                "majority lost: this node refuses writes (`raft-namesrv docs lost-quorum`), since it has found no leader \
                 with a majority for {} s",
                time.as_secs()
            ),
            Self::MajorityBack(id, time) => {
                tracing::info!("majority back after {} s, led by node {id}", time.as_secs())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Change::*;
    use super::*;

    /// One look per second: the id of the leader, or a dot for none.
    fn changes(looks: &str) -> Vec<Change> {
        let (mut outages, second) = (Outages::default(), Duration::from_secs(1));
        looks
            .chars()
            .filter_map(|look| outages.look(look.to_digit(10).map(u64::from), second, second / 2))
            .collect()
    }

    #[test]
    fn each_loss_and_each_return_is_one_line() {
        let seconds = Duration::from_secs;
        assert_eq!(changes("..1122"), [], "a start and a transfer");
        assert_eq!(changes("1...2.22"), [LeaderLost(1), LeaderLost(2), LeaderBack(2)]);
        assert_eq!(
            changes("1......11"),
            [LeaderLost(1), MajorityLost(seconds(4)), MajorityBack(1, seconds(6))]
        );
    }
}
