//! Finds the brokers that are connected to only one of several ready nodes. Such a broker leaves the routes if that
//! node stops, so operators should know. Nothing here affects a decision.

use super::leases::Leases;
use super::nodes::Nodes;
use raft::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::route_info::BrokerKey;

/// Two of Java's longest registration periods. A broker connects to a node that has returned within one.
const REPORTED_AFTER: Duration = Duration::from_secs(120);

/// Returns each registered broker that has sessions at exactly one node, with that node.
pub(super) fn find<'a>(
    leases: &'a Leases,
    nodes: &'a Nodes,
) -> impl Iterator<Item = (&'a BrokerKey, NodeId)> {
    leases.iter().filter_map(|lease| {
        let mut connected = nodes.with_session(&lease.key);
        connected.next().filter(|_| connected.next().is_none()).map(|node| (&lease.key, node))
    })
}

/// For each such broker, its node and the running time since which that has been so.
#[derive(Debug, Default)]
pub(super) struct SoleSessions(BTreeMap<BrokerKey, (NodeId, Duration)>);

impl SoleSessions {
    /// Replaces the brokers with those in `found`. Only a ready node accepts brokers, so the others do not count.
    pub(super) fn review<'a>(
        &mut self,
        now: Duration,
        found: impl Iterator<Item = (&'a BrokerKey, NodeId)>,
        ready: &[NodeId],
    ) {
        let since = |key: &BrokerKey, node: NodeId| {
            self.0.get(key).filter(|(former, _)| *former == node).map_or(now, |(_, since)| *since)
        };
        let found = found.filter(|(_, node)| ready.len() > 1 && ready.contains(node));
        self.0 = found.map(|(key, node)| (key.clone(), (node, since(key, node)))).collect();
    }

    pub(super) fn lasting(&self, now: Duration) -> Vec<(BrokerKey, NodeId)> {
        let lasting = self.0.iter().filter(|(_, (_, since))| now >= *since + REPORTED_AFTER);
        lasting.map(|(key, (node, _))| (key.clone(), *node)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{key, secs};
    use super::*;

    /// Reviews once a minute. Each step has the broker's only node, if it has one, and the ready nodes.
    fn is_reported(steps: &[(Option<NodeId>, &[NodeId])]) -> bool {
        let (mut sessions, broker, mut now) = (SoleSessions::default(), key(0), secs(0));
        for (node, ready) in steps {
            now += secs(60);
            sessions.review(now, node.map(|node| (&broker, node)).into_iter(), ready);
        }
        !sessions.lasting(now).is_empty()
    }

    #[test]
    fn broker_is_reported_after_two_periods_at_one_of_several_ready_nodes() {
        const AT_1: (Option<NodeId>, &[NodeId]) = (Some(1), &[1, 2, 3]);
        assert!(is_reported(&[AT_1; 3]));
        assert!(is_reported(&[AT_1, (Some(1), &[1, 3]), AT_1]), "one other node is enough");
        assert!(!is_reported(&[AT_1; 2]));
        assert!(!is_reported(&[AT_1, AT_1, AT_1, (None, &[1, 2, 3])]), "it has connected to another");
        assert!(!is_reported(&[(Some(2), &[1, 2, 3]), AT_1, AT_1]), "it has moved");
        assert!(!is_reported(&[(Some(1), &[1][..]); 5]), "the others are down or drained");
        assert!(!is_reported(&[AT_1, (Some(1), &[1]), AT_1, AT_1]), "they have just returned");
    }
}
