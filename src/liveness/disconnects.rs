//! Brokers whose last strong session was ended by the peer, as the leader keeps them.

use super::clock::Now;
use super::nodes::{Nodes, REACHABLE_FOR};
use raft::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::route_info::BrokerKey;
use storage::{Position, RouteInfo};

/// A probe without an answer is repeated after this time.
const PROBE_AGAIN_AFTER: Duration = Duration::from_millis(250);

/// Whether a disconnect still matters: the table has its registration, or is not yet as far as where the session ended.
pub(super) fn is_current(table: &RouteInfo, applied: u64, broker: &BrokerKey, at: Position) -> bool {
    table.live(broker).map_or(applied < at.index, |live| live.incarnation <= at)
}

/// A broker that is removed once no session of it is left at any reachable node.
#[derive(Debug, Default)]
pub(super) struct Pending {
    /// The registration that the session stood for: a newer one is not removed.
    pub(super) incarnation: Position,
    /// The nodes that keep the disconnect until they learn that it is settled.
    reporters: BTreeSet<NodeId>,
    /// In-service time of the last disconnect.
    since: Duration,
    /// Number of the probe that the decision waits for, and the running time at which it was sent.
    probe: Option<(u64, Duration)>,
}

/// All pending disconnects of a leader.
#[derive(Debug, Default)]
pub(super) struct Disconnects {
    pub(super) pending: BTreeMap<BrokerKey, Pending>,
    /// Number of the newest probe, and the running time at which it was sent.
    pub(super) probe: Option<(u64, Duration)>,
}

impl Disconnects {
    /// A disconnect, or another one of the same broker: answers must be younger than that.
    pub(super) fn set(&mut self, now: Now, node: NodeId, broker: BrokerKey, incarnation: Position) {
        let pending = self.pending.entry(broker).or_default();
        pending.incarnation = pending.incarnation.max(incarnation);
        pending.reporters.insert(node);
        (pending.since, pending.probe) = (now.in_service, None);
    }

    /// Whether a heartbeat at that in-service time, over a strong session, shows that the broker lives on.
    pub(super) fn is_settled_by(&self, broker: &BrokerKey, heartbeat: Duration) -> bool {
        self.pending.get(broker).is_some_and(|pending| heartbeat > pending.since)
    }

    /// A disconnect does not matter any more: the nodes that have reported it learn that with their next answer.
    pub(super) fn settle(&mut self, now: Now, broker: &BrokerKey, nodes: &mut Nodes) {
        for node in self.pending.remove(broker).into_iter().flat_map(|pending| pending.reporters) {
            nodes.view(now, node).settled.insert(broker.clone());
        }
    }

    /// Another session of the broker ended: if it is pending, the nodes are probed again.
    pub(super) fn probe_again(&mut self, broker: BrokerKey) {
        self.pending.entry(broker).and_modify(|pending| pending.probe = None);
    }

    /// The `removable` brokers that have no session at any reachable node, after a probe that the nodes have answered or
    /// that is [`REACHABLE_FOR`] old. All that need a new probe share it. One without an answer is repeated under a new
    /// number, while answers to the old one count.
    pub(super) fn decide(
        &mut self,
        now: Now,
        nodes: &Nodes,
        removable: impl Fn(&BrokerKey, Position) -> bool,
    ) -> BTreeSet<BrokerKey> {
        let (last, last_sent) = self.probe.unwrap_or_default();
        let (next, mut gone) = ((last + 1, now.running), BTreeSet::new());
        for (broker, pending) in &mut self.pending {
            if nodes.has_session(broker) {
                pending.probe = None;
            } else if removable(broker, pending.incarnation) {
                if pending.probe.is_none() || now.running >= last_sent + PROBE_AGAIN_AFTER {
                    self.probe = Some(next);
                }
                let (number, sent) = *pending.probe.get_or_insert(next);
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

    /// Leader 1, which waits for node 2 throughout a test.
    fn nodes() -> Nodes {
        let (mut nodes, mut peers) = (Nodes::default(), Peers::default());
        nodes.view(now(0), 1).reachable = true;
        peers.set_members(1, &[(1, true), (2, true)]);
        nodes.set_members(now(10_000), &peers);
        nodes
    }

    /// The brokers that are gone, and the number of the newest probe.
    fn decide(disconnects: &mut Disconnects, at: u64, nodes: &Nodes) -> (Vec<BrokerKey>, u64) {
        let gone = disconnects.decide(now(at), nodes, |_, _| true);
        (gone.into_iter().collect(), disconnects.probe.unwrap().0)
    }

    #[test]
    fn one_probe_serves_all_and_is_repeated_until_it_is_answered() {
        let (mut disconnects, unanswered, mut answered) = (Disconnects::default(), nodes(), nodes());
        disconnects.set(now(0), 2, key(1), AT);
        disconnects.set(now(0), 2, key(2), AT);
        assert_eq!(decide(&mut disconnects, 0, &unanswered), (vec![], 1));
        assert_eq!(decide(&mut disconnects, 249, &unanswered), (vec![], 1));
        disconnects.probe_again(key(2));
        assert_eq!(decide(&mut disconnects, 250, &unanswered), (vec![], 2));
        answered.view(now(260), 2).probe_answered = 1;
        let first = vec![key(1)];
        assert_eq!(
            decide(&mut disconnects, 260, &answered),
            (first.clone(), 2),
            "an answer to the first one counts"
        );
        assert_eq!(decide(&mut disconnects, 1_000, &unanswered), (first, 3), "a second is the longest wait");
        assert_eq!(decide(&mut disconnects, 1_250, &unanswered).0.len(), 2);
    }

    #[test]
    fn a_broker_that_is_held_is_probed_again() {
        let (mut disconnects, mut nodes) = (Disconnects::default(), nodes());
        disconnects.set(now(0), 2, key(1), AT);
        decide(&mut disconnects, 0, &nodes);
        nodes.view(now(10), 2).probe_answered = 1;
        nodes.view(now(10), 1).sessions.insert(key(1), Strength::Weak);
        assert_eq!(decide(&mut disconnects, 10, &nodes), (vec![], 1));
        nodes.view(now(20), 1).sessions.clear();
        assert_eq!(decide(&mut disconnects, 20, &nodes), (vec![], 2));
        assert!(!disconnects.is_settled_by(&key(1), now(0).in_service), "sent before the end");
        assert!(disconnects.is_settled_by(&key(1), now(1).in_service));
        disconnects.settle(now(30), &key(1), &mut nodes);
        assert!(disconnects.pending.is_empty());
        assert_eq!([1, 2].map(|node| nodes.view(now(30), node).settled.len()), [0, 1], "its reporter");
    }

    #[test]
    fn a_disconnect_of_a_broker_that_the_table_lacks_matters_until_its_registration_is_applied() {
        let current = [4, 5].map(|applied| is_current(&RouteInfo::default(), applied, &key(1), AT));
        assert_eq!(current, [true, false]);
    }
}
