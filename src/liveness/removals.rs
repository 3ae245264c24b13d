//! Removals that this leader has proposed and not yet seen applied.

use super::messages::TableStatus;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::route_info::BrokerKey;
use storage::{Position, RouteInfo};

/// The delay before retrying a refused proposal.
const PROPOSE_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// The outcome of a proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RemovalOutcome {
    /// Applied by this index at the latest.
    Applied(u64),
    /// Definitely not applied.
    Refused,
    /// If it is ever applied, it will be at or before this index.
    Unknown(u64),
}

/// The removals that this leader has proposed in its term. Proposals from earlier terms are already decided,
/// because a leader decides only after applying an entry from its own term, and that entry follows all of
/// them.
#[derive(Debug, Default)]
pub(super) struct Removals {
    /// For each broker, the registration to remove and, once known, the index at which the outcome is final.
    pub(super) brokers: BTreeMap<BrokerKey, (Position, Option<u64>)>,
    /// Running time before which nothing is proposed.
    not_before: Duration,
}

impl Removals {
    /// Returns whether a removal of this registration is in flight.
    fn contains(&self, broker: &BrokerKey, incarnation: Position) -> bool {
        self.brokers.get(broker).is_some_and(|(removed, _)| *removed == incarnation)
    }

    /// Returns a broker's status in the leader's table.
    pub(super) fn status(&self, table: &RouteInfo, broker: &BrokerKey) -> TableStatus {
        match table.live(broker) {
            None => TableStatus::NotRegistered,
            Some(live) if self.contains(broker, live.incarnation) => TableStatus::Removing,
            Some(live) => TableStatus::Registered(live.incarnation),
        }
    }

    /// Returns whether a proposal may be made. Only one is in flight at a time, so later decisions are
    /// batched.
    pub(super) fn may_propose(&self, now: Duration) -> bool {
        now >= self.not_before && self.brokers.values().all(|(_, decided_by)| decided_by.is_some())
    }

    /// Records that these removals are being proposed in one entry.
    pub(super) fn propose(&mut self, brokers: impl Iterator<Item = (BrokerKey, Position)>) {
        self.brokers.extend(brokers.map(|(broker, incarnation)| (broker, (incarnation, None))));
    }

    /// Records the proposal's outcome. If it was refused, its brokers may be reconsidered. Otherwise, they
    /// remain in flight until the leases catch up with the table, so that the guard counts all of them.
    pub(super) fn ended(&mut self, now: Duration, end: RemovalOutcome) {
        match end {
            RemovalOutcome::Applied(index) | RemovalOutcome::Unknown(index) => {
                for (_, decided_by) in self.brokers.values_mut() {
                    decided_by.get_or_insert(index);
                }
            }
            RemovalOutcome::Refused => {
                self.not_before = now + PROPOSE_AGAIN_AFTER;
                self.brokers.retain(|_, (_, decided_by)| decided_by.is_some());
            }
        }
    }

    /// Drops the removals that are decided now that the leases reflect the table up to `index`.
    pub(super) fn applied(&mut self, index: u64) {
        self.brokers.retain(|_, (_, decided_by)| decided_by.is_none_or(|by| by > index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Position = Position { index: 5, number: 0 };

    fn key() -> BrokerKey {
        BrokerKey { cluster: "c".into(), address: "a".into() }
    }

    fn removals() -> Removals {
        let mut removals = Removals::default();
        removals.propose([(key(), AT)].into_iter());
        removals
    }

    #[test]
    fn refused_proposal_is_retried_after_a_delay() {
        let mut removals = removals();
        assert!(removals.contains(&key(), AT));
        assert!(!removals.contains(&key(), Position { index: 6, number: 0 }), "matched a successor");
        assert!(!removals.may_propose(Duration::ZERO));
        removals.ended(Duration::ZERO, RemovalOutcome::Refused);
        assert!(!removals.contains(&key(), AT));
        assert!(!removals.may_propose(Duration::ZERO));
        assert!(removals.may_propose(PROPOSE_AGAIN_AFTER));
    }

    #[test]
    fn removal_stays_in_flight_until_the_leases_catch_up() {
        for end in [RemovalOutcome::Applied(9), RemovalOutcome::Unknown(9)] {
            let mut removals = removals();
            removals.applied(20);
            assert!(removals.contains(&key(), AT), "decided before its outcome was known");
            removals.ended(Duration::ZERO, end);
            removals.applied(8);
            assert!(removals.contains(&key(), AT) && removals.may_propose(Duration::ZERO));
            removals.propose([(BrokerKey { cluster: "c".into(), address: "b".into() }, AT)].into_iter());
            removals.ended(Duration::ZERO, RemovalOutcome::Refused);
            assert!(removals.contains(&key(), AT), "a different proposal was refused");
            removals.applied(9);
            assert_eq!(removals.brokers.len(), 0);
        }
    }
}
