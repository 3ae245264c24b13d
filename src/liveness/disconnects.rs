//! The leader's record of brokers whose last strong session was closed by the peer.

use super::clock::Now;
use super::nodes::{Nodes, REACHABLE_FOR};
use raft::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::route_info::BrokerKey;
use storage::{Position, RouteInfo};

/// How long to wait before repeating an unanswered session check.
const CHECK_AGAIN_AFTER: Duration = Duration::from_millis(250);

/// Returns whether a disconnect still matters: either the table holds its registration, or that registration
/// has not been applied yet.
pub(super) fn is_current(table: &RouteInfo, applied: u64, broker: &BrokerKey, at: Position) -> bool {
    table.live(broker).map_or(applied < at.index, |live| live.incarnation <= at)
}

/// A broker that will be removed once no reachable node has a session for it.
#[derive(Debug, Default)]
pub(super) struct Pending {
    /// The registration that the session belonged to. A newer one is not removed.
    pub(super) incarnation: Position,
    /// The nodes that keep the disconnect until they learn that it has been dismissed.
    reporters: BTreeSet<NodeId>,
    /// In-service time of the last disconnect.
    since: Duration,
    /// The number of the session check that the decision is waiting for, and the running time when it was sent.
    check: Option<(u64, Duration)>,
}

/// All disconnects pending on the leader.
#[derive(Debug, Default)]
pub(super) struct Disconnects {
    pub(super) pending: BTreeMap<BrokerKey, Pending>,
    /// The number of the newest session check, and the running time when it was sent.
    pub(super) check: Option<(u64, Duration)>,
}

impl Disconnects {
    /// Records a disconnect. Repeating it for the same broker requires a new session check.
    pub(super) fn set(&mut self, now: Now, node: NodeId, broker: BrokerKey, incarnation: Position) {
        let pending = self.pending.entry(broker).or_default();
        pending.incarnation = pending.incarnation.max(incarnation);
        pending.reporters.insert(node);
        pending.since = now.in_service;
        pending.check = None;
    }

    /// Returns whether a heartbeat on a strong session at this in-service time proves that the broker is
    /// alive.
    pub(super) fn is_dismissed_by(&self, broker: &BrokerKey, heartbeat: Duration) -> bool {
        self.pending.get(broker).is_some_and(|pending| heartbeat > pending.since)
    }

    /// Drops a disconnect. The nodes that reported it are notified in the next reply they receive.
    pub(super) fn dismiss(&mut self, now: Now, broker: &BrokerKey, nodes: &mut Nodes) {
        for node in self.pending.remove(broker).into_iter().flat_map(|pending| pending.reporters) {
            nodes.view(now, node).dismissed.insert(broker.clone());
        }
    }

    /// Dismisses a disconnect because of a request on a node's strong session. That request may be a delayed one of a
    /// dead broker, so the session's own disconnect must count for the same registration.
    pub(super) fn vouch(&mut self, now: Now, node: NodeId, broker: &BrokerKey, nodes: &mut Nodes) {
        let Some(pending) = self.pending.get(broker) else { return };
        let vouched = nodes.view(now, node).vouched.entry(broker.clone()).or_default();
        *vouched = pending.incarnation.max(*vouched);
        self.dismiss(now, broker, nodes);
    }

    /// Requires a new session check for a pending broker, because another of its sessions ended.
    pub(super) fn check_again(&mut self, broker: BrokerKey) {
        self.pending.entry(broker).and_modify(|pending| pending.check = None);
    }

    /// Returns the `removable` brokers that have no session on any reachable node, once a session check has been
    /// answered or is [`REACHABLE_FOR`] old. All brokers that need a new check share one. An unanswered check
    /// is repeated under a new number, but answers to the old number still count.
    pub(super) fn decide(
        &mut self,
        now: Now,
        nodes: &Nodes,
        removable: impl Fn(&BrokerKey, Position) -> bool,
    ) -> BTreeSet<BrokerKey> {
        let (last, last_sent) = self.check.unwrap_or_default();
        let next = (last + 1, now.running);
        let mut gone = BTreeSet::new();
        for (broker, pending) in &mut self.pending {
            if nodes.has_session(broker) {
                pending.check = None;
            } else if removable(broker, pending.incarnation) {
                if pending.check.is_none() || now.running >= last_sent + CHECK_AGAIN_AFTER {
                    self.check = Some(next);
                }
                let (number, sent) = *pending.check.get_or_insert(next);
                if nodes.answered(now, number) || now.running >= sent + REACHABLE_FOR {
                    gone.insert(broker.clone());
                }
            }
        }
        gone
    }
}

#[cfg(test)]
mod tests {
    use super::super::Strength;
    use super::super::peers::Peers;
    use super::super::tests::key;
    use super::*;

    const AT: Position = Position { index: 5, number: 0 };

    fn now(ms: u64) -> Now {
        Now { running: Duration::from_millis(ms), in_service: Duration::from_millis(ms) }
    }

    /// Returns the view of leader 1, which waits for node 2 throughout the test.
    fn nodes() -> Nodes {
        let mut nodes = Nodes::default();
        let mut peers = Peers::default();
        nodes.view(now(0), 1).reachable = true;
        peers.set_members(1, &[(1, true), (2, true)]);
        nodes.set_members(now(10_000), &peers);
        nodes
    }

    /// Returns the brokers that are gone, and the number of the newest session check.
    fn decide(disconnects: &mut Disconnects, at: u64, nodes: &Nodes) -> (Vec<BrokerKey>, u64) {
        let gone = disconnects.decide(now(at), nodes, |_, _| true);
        (gone.into_iter().collect(), disconnects.check.unwrap().0)
    }

    #[test]
    fn check_is_shared_and_repeated_until_answered() {
        let mut disconnects = Disconnects::default();
        let unanswered = nodes();
        let mut answered = nodes();
        disconnects.set(now(0), 2, key(1), AT);
        disconnects.set(now(0), 2, key(2), AT);
        assert_eq!(decide(&mut disconnects, 0, &unanswered), (vec![], 1));
        assert_eq!(decide(&mut disconnects, 249, &unanswered), (vec![], 1));
        disconnects.check_again(key(2));
        assert_eq!(decide(&mut disconnects, 250, &unanswered), (vec![], 2));
        answered.view(now(260), 2).check_answered = 1;
        let first = vec![key(1)];
        assert_eq!(
            decide(&mut disconnects, 260, &answered),
            (first.clone(), 2),
            "an answer to the first check should count"
        );
        assert_eq!(decide(&mut disconnects, 1_000, &unanswered), (first, 3), "should wait at most a second");
        assert_eq!(decide(&mut disconnects, 1_250, &unanswered).0.len(), 2);
    }

    #[test]
    fn broker_kept_by_a_session_is_checked_again() {
        let mut disconnects = Disconnects::default();
        let mut nodes = nodes();
        disconnects.set(now(0), 2, key(1), AT);
        decide(&mut disconnects, 0, &nodes);
        nodes.view(now(10), 2).check_answered = 1;
        nodes.view(now(10), 1).sessions.insert(key(1), Strength::Weak);
        assert_eq!(decide(&mut disconnects, 10, &nodes), (vec![], 1));
        nodes.view(now(20), 1).sessions.clear();
        assert_eq!(decide(&mut disconnects, 20, &nodes), (vec![], 2));
        assert!(!disconnects.is_dismissed_by(&key(1), now(0).in_service), "sent before the close");
        assert!(disconnects.is_dismissed_by(&key(1), now(1).in_service));
        disconnects.dismiss(now(30), &key(1), &mut nodes);
        assert!(disconnects.pending.is_empty());
        assert_eq!(
            [1, 2].map(|node| nodes.view(now(30), node).dismissed.len()),
            [0, 1],
            "only the reporter is told"
        );
    }

    #[test]
    fn disconnect_of_an_unknown_broker_waits_for_its_registration() {
        let current = [4, 5].map(|applied| is_current(&RouteInfo::default(), applied, &key(1), AT));
        assert_eq!(current, [true, false]);
    }
}
