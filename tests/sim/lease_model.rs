//! An upper bound on the remaining lease of each dead broker, across leader changes.
//!
//! Time only counts while an established leader is running and has a majority. A lease is renewed when any
//! node reads a heartbeat or a registration is applied. It is extended to at least the grace period when the
//! leader changes, loses or removes a node, or finds that one has restarted. A new leader grants the full timeout to a
//! broker that no running node knows.

use crate::host::Moment;
use crate::reachability::Reachability;
use raft::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::route_info::BrokerKey;

/// The grace period is this or a quarter of the timeout, whichever is longer.
const GRACE_MIN: Duration = Duration::from_secs(10);
/// A leader detects the loss of a node within this time.
const LOST_WITHIN: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct LeaseModel {
    /// The latest leader and the time of its election.
    leader: Option<(NodeId, Moment)>,
    /// That leader's latest view of the other nodes: process number, and whether it is reachable.
    peers: BTreeMap<NodeId, (usize, bool)>,
    leases: BTreeMap<BrokerKey, Lease>,
    /// For each broker, the latest process of each node that responded to it.
    answered_by: BTreeMap<BrokerKey, BTreeMap<NodeId, usize>>,
}

struct Lease {
    timeout: Duration,
    last_heartbeat: Option<Moment>,
    remaining: Duration,
}

impl Lease {
    fn extend(&mut self, by: Duration) {
        let grace = self.timeout.min(GRACE_MIN.max(self.timeout / 4));
        self.remaining = self.remaining.max(grace + by);
    }
}

impl LeaseModel {
    /// Sets the dead brokers, each with its timeout and the time at which a node last read data from it.
    pub(crate) fn set_dead_brokers(&mut self, dead: &BTreeMap<BrokerKey, (Duration, Option<Moment>)>) {
        self.leases.retain(|key, _| dead.contains_key(key));
        for (key, (timeout, last_heartbeat)) in dead {
            let fresh = || Lease { timeout: *timeout, last_heartbeat: *last_heartbeat, remaining: *timeout };
            let lease = self.leases.entry(key.clone()).or_insert_with(fresh);
            if lease.last_heartbeat < *last_heartbeat {
                *lease = fresh();
            }
        }
    }

    /// Records that a node responded to a broker.
    pub(crate) fn answered(&mut self, key: &BrokerKey, node: NodeId, reachability: &Reachability) {
        if let Some((process, _)) = reachability.connectivity(node) {
            self.answered_by.entry(key.clone()).or_default().insert(node, process);
        }
    }

    /// Records that a node applied a registration.
    pub(crate) fn registered(&mut self, key: &BrokerKey) {
        if let Some(lease) = self.leases.get_mut(key) {
            lease.remaining = lease.timeout;
        }
    }

    /// Advances time by `interval`. `leader` is the leader that can decide removals, with its election time.
    pub(crate) fn step(
        &mut self,
        interval: Duration,
        leader: Option<(NodeId, Moment)>,
        reachability: &Reachability,
    ) {
        let Some((leader, elected)) = leader else { return };
        let Some((_, connectivity)) = reachability.connectivity(leader) else { return };
        if self.leader != Some((leader, elected)) {
            self.leader = Some((leader, elected));
            self.peers.clear();
            self.extend(Duration::ZERO);
            let still_running = |(node, process): (&NodeId, &usize)| {
                reachability.connectivity(*node).is_some_and(|(current, _)| current == *process)
            };
            for (key, lease) in &mut self.leases {
                if !self.answered_by.get(key).is_some_and(|nodes| nodes.iter().any(still_running)) {
                    lease.remaining = lease.timeout;
                }
            }
        }
        if !connectivity.is_running || !connectivity.healthy || !connectivity.has_majority {
            return;
        }
        let has_left = |node: &NodeId, _: &mut _| !reachability.roster.nodes.contains(node);
        if self.peers.extract_if(.., has_left).any(|(_, (_, was_linked))| was_linked) {
            self.extend(LOST_WITHIN);
        }
        for other in reachability.roster.nodes.iter().copied().filter(|other| *other != leader) {
            let process = reachability.connectivity(other).map_or(0, |(process, _)| process);
            let current = (process, connectivity.linked_peers.contains(&other));
            let before = self.peers.insert(other, current);
            if before.is_some_and(|before| before.1 && before != current || before.0 != process) {
                self.extend(LOST_WITHIN);
            }
        }
        for lease in self.leases.values_mut() {
            lease.remaining = lease.remaining.saturating_sub(interval);
        }
    }

    fn extend(&mut self, by: Duration) {
        for lease in self.leases.values_mut() {
            lease.extend(by);
        }
    }

    pub(crate) fn expired(&self) -> impl Iterator<Item = &BrokerKey> {
        self.leases.iter().filter(|(_, lease)| lease.remaining.is_zero()).map(|(key, _)| key)
    }
}
