//! A dead broker is removed within its time bound.
//!
//! A broker with a strong session is removed within a second if its connections close, or after the TCP user
//! timeout if its host vanishes. These bounds apply only if a running leader with a majority has had all
//! available reports for a while, and no node was recently partitioned or paused, since it would then
//! distrust disconnects.
//!
//! In any case, a dead broker is removed when its lease expires ([`lease_model`](crate::lease_model)).
//! Successive leaders share one time budget for that removal, which runs only while they have a majority.

use crate::failures::missed_bound;
use crate::host::Moment;
use crate::lease_model::LeaseModel;
use crate::network::{HostId, Network};
use crate::reachability::Decider;
use crate::record::Observations;
use raft::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::route_info::BrokerKey;

/// Time limit for a removal when all nodes saw the connections close.
const CLOSED_WITHIN: Duration = Duration::from_millis(1_000);
/// The nodes' TCP user timeout, which detects a vanished host.
const USER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node tries to complete a registration.
const REGISTRATION_DEADLINE: Duration = Duration::from_secs(15);
/// Time to decide, propose and apply a removal, allowing for late packets.
const MARGIN: Duration = Duration::from_millis(2_500);
/// After a fault, the nodes reconnect and elect a leader within this time.
pub(crate) const SETTLE_TIME: Duration = Duration::from_secs(4);

#[derive(Debug, Clone, Copy)]
pub(crate) struct Death {
    pub(crate) at: Moment,
    pub(crate) timeout: Duration,
    pub(crate) kind: DeathKind,
    /// The broker's host, and the number of the latest connection when it died.
    pub(crate) host_id: HostId,
    pub(crate) last_connection: u64,
}

/// How a broker's death appears to the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeathKind {
    /// All of the broker's connections closed.
    Closed,
    /// The broker's host vanished.
    Vanished,
    /// The death can only be detected by the broker's timeout.
    Silent,
}

#[derive(Default)]
pub(crate) struct DeadLeave {
    pub(crate) deaths: BTreeMap<BrokerKey, Death>,
    pub(crate) leases: LeaseModel,
    /// When a broker sent each registration that has no answer, by node.
    pub(crate) unanswered: BTreeMap<(BrokerKey, NodeId), Moment>,
    /// The total time for which leaders have kept each broker after its lease expired.
    overdue: BTreeMap<BrokerKey, Duration>,
    /// Added to the bounds to allow for slow disks, packet loss and the mass eviction guard.
    pub(crate) extra_time: Duration,
}

impl DeadLeave {
    /// A backup brings dead brokers back, and no node of the new cluster has seen them die.
    pub(crate) fn restart(&mut self, now: Moment) {
        for death in self.deaths.values_mut() {
            *death = Death { at: now, kind: DeathKind::Silent, ..*death };
        }
        self.leases = LeaseModel::default();
        self.overdue.clear();
    }

    /// Whether the broker's connections closed and at least one of them was a strong session.
    pub(crate) fn closed_its_connections(&self, key: &BrokerKey) -> bool {
        self.deaths.get(key).is_some_and(|death| death.kind == DeathKind::Closed)
    }

    /// Returns the deadline for removing a broker after a disconnect, given that the leader has had all
    /// available reports since `knows_since`.
    fn bound(&self, death: &Death, knows_since: Moment) -> Option<Moment> {
        let detection_time = match death.kind {
            DeathKind::Closed => CLOSED_WITHIN,
            DeathKind::Vanished => USER_TIMEOUT + MARGIN,
            DeathKind::Silent => return None,
        };
        (death.at >= knows_since + SETTLE_TIME).then_some(death.at + detection_time + self.extra_time)
    }

    /// Advances time by `interval`.
    fn step(&mut self, interval: Duration, overdue: impl Iterator<Item = BrokerKey>) {
        let deaths = &self.deaths;
        self.overdue.retain(|key, _| deaths.contains_key(key));
        for key in overdue {
            *self.overdue.entry(key).or_default() += interval;
        }
    }
}

impl Observations {
    /// Advances the leases of dead brokers and fails if a removal is overdue. `leader` is the leader that can
    /// decide removals, with its election time.
    pub(crate) fn advance_leases(
        &mut self,
        now: Moment,
        interval: Duration,
        network: &Network,
        leader: Option<(NodeId, Moment)>,
    ) {
        let dead = &mut self.dead;
        let last_read = |death: &Death| {
            network.last_read(death.host_id, death.last_connection).filter(|last_read| *last_read > death.at)
        };
        let died = dead.deaths.iter().filter(|(_, death)| now >= death.at);
        // Each retry of a registration is a heartbeat. Only between distant nodes do the retries outlast the margin.
        let is_distant = !network.lock().node_distance.is_zero();
        let last_retry = |key: &BrokerKey| {
            let unanswered = dead.unanswered.iter().filter(|((broker, _), _)| is_distant && broker == key);
            unanswered.map(|(_, sent)| now.min(*sent + REGISTRATION_DEADLINE)).max()
        };
        let last_heartbeat = |key, death| last_read(death).max(last_retry(key));
        let died =
            died.map(|(key, death)| (key.clone(), (death.timeout, last_heartbeat(key, death)))).collect();
        dead.leases.set_dead_brokers(&died);
        dead.leases.step(interval, leader, &self.reachability);
        let has_majority =
            |node| self.reachability.connectivity(node).is_some_and(|(_, own)| own.has_majority);
        let Some((leader, _)) = leader.filter(|(leader, _)| has_majority(*leader)) else { return };
        let present = self.present.get(&leader);
        let in_table = |key: &&BrokerKey| present.is_some_and(|present| present.contains(*key));
        let overdue: Vec<BrokerKey> = dead.leases.expired().filter(in_table).cloned().collect();
        dead.step(interval, overdue.into_iter());
        if let Some((key, over)) = dead.overdue.iter().find(|(_, over)| **over > MARGIN + dead.extra_time) {
            let text = missed_bound(format!(
                "{} is dead ({:?}) and its lease has expired; leaders (currently node {leader}) have not removed it for {over:?}",
                key.address, dead.deaths[key]
            ));
            self.record_verdict(Err(text));
        }
    }

    /// Fails if a broker is still in a table after the deadline for its disconnect.
    pub(crate) fn check_dead_brokers(&mut self, now: Moment, decider: &Decider) {
        for (key, death) in &self.dead.deaths {
            if let Some(bound) = self.dead.bound(death, decider.knows_since).filter(|bound| now > *bound)
                && let Some(node) = decider.nodes.iter().find(|node| self.has(**node, key))
            {
                let text = missed_bound(format!(
                    "{} is dead ({death:?}) and should have been removed by {bound:?}, but node {node} still has it at {now:?}: {decider:?}",
                    key.address
                ));
                self.record_verdict(Err(text));
                return;
            }
        }
    }
}
