//! One simulation run: a cluster with brokers and clients, first under faults and then without.

mod controller_commands;
pub(crate) mod distance;
pub(crate) mod drills;
mod edits;
mod evictions;
mod failovers;
pub(crate) mod freezes;
mod links;
mod maintenance;
mod membership;
mod phases;
pub(crate) mod promises;
mod quiet;
mod registrations;
pub(crate) mod restore;
mod succession;
pub(crate) mod switchovers;

use crate::brokers::Broker;
use crate::controlled::{Groups, has_controller};
use crate::dice::Dice;
use crate::disk::SLOW_WRITE_MAX;
use crate::elections::ElectionCounts;
use crate::host::{Host, Moment, STEP};
use crate::invariants::routes::Readiness;
use crate::invariants::{members, one_process};
use crate::network::{Conditions, Network};
use crate::node::{GUARD_HOLD, Setup, SimNode};
use crate::reachability::Connectivity;
use crate::record::Record;
use crate::roster::Roster;
use crate::runbooks::Task;
use crate::trace::Trace;
use distance::Distance;
use raft::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::ClusterVersion;
use tokio::task::JoinHandle;

/// Interval between invariant checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// A node resumes reporting to the leader within this time after its links are restored.
const REPORT_DELAY: Duration = Duration::from_secs(2);
/// A leader can decide removals this long after its election.
const LEADER_WARMUP: Duration = Duration::from_secs(1);
/// Range of normal broker timeouts.
const TIMEOUT_MS: (u64, u64) = (3_000, 6_000);
/// Range of broker timeouts that exceed the TCP user timeout.
const LONG_TIMEOUT_MS: (u64, u64) = (20_000, 40_000);
/// The broker whose host vanishes after the fault phase.
const VANISHING_BROKER: u64 = 1;
/// Timeout range for [`HANGING_BROKER`].
const HANGING_BROKER_TIMEOUT_MS: (u64, u64) = (16_000, 20_000);
/// The broker that hangs while one leader after another is killed.
const HANGING_BROKER: u64 = 3;
/// Interval between leadership transfers in runs with leader churn. Shorter than any broker timeout.
const TRANSFER_EVERY_MS: (u64, u64) = (1_200, 2_800);
/// Extra time on a lossy network, where a connection close may be lost several times.
const LOST_PACKETS_MARGIN: Duration = Duration::from_secs(1);
/// Extra time in runs where disks stall often.
const SLOW_DISK_MARGIN: Duration = Duration::from_secs(3);
/// Number of entries between snapshots in runs with frequent snapshots.
const FEW_ENTRIES: u64 = 10;
/// In some runs, a node that finds no leader serves its old table after this time.
const RECOVERY_WAIT: Duration = Duration::from_secs(3);
/// In some runs, a node that has lost contact with the leader stops serving after this time.
const STALENESS_MAX: Duration = Duration::from_secs(2);
/// The window in which the mass eviction guard treats removals as simultaneous.
const GUARD_WINDOW: Duration = Duration::from_secs(10);

pub(crate) struct World {
    pub(crate) now: Moment,
    pub(crate) dice: Dice,
    pub(crate) nodes: Vec<SimNode>,
    pub(crate) brokers: Vec<Broker>,
    pub(crate) groups: Groups,
    pub(crate) network: Arc<Network>,
    pub(crate) record: Arc<Record>,
    /// The host that runs all brokers and clients.
    pub(crate) outside: Host,
    /// The tasks of the clients and the operator.
    users: Vec<JoinHandle<()>>,
    /// Whether leadership is transferred continuously after the fault phase.
    changing_leaders: bool,
    /// Time of the next leadership transfer, if any.
    next_transfer: Option<Moment>,
    guarded: bool,
    /// Whether a broker hangs while leaders are killed.
    has_hanging_broker: bool,
    /// Added to deadlines to allow for packet loss and slow disks.
    extra_time: Duration,
    /// Snapshots are frequent, so a lagging node soon needs one to catch up.
    many_snapshots: bool,
    slow_disks_until: Moment,
    /// Until then a leader may be refusing commands for lack of space.
    pub(crate) full_disks_until: Moment,
    last_check: Moment,
    /// The node that runs on an older copy of its data directory.
    older_copy: Option<NodeId>,
    /// From this time on, an alert about a refused peer is a violation.
    refusals_count_from: Moment,
    last_refusal_check: Moment,
    /// The time since which each node has been able to report to the leader.
    reporting_since: BTreeMap<NodeId, Moment>,
    trace: Option<Trace>,
}

/// Statistics of a successful run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) occurrences: BTreeMap<String, u64>,
    pub(crate) trace: u64,
    pub(crate) simulated: Duration,
    pub(crate) applied: u64,
    pub(crate) removals: u64,
    pub(crate) writes: u64,
    pub(crate) notices: u64,
    /// Min-broker-id changes after the fault phase that required a notice.
    pub(crate) due_notices: u64,
    pub(crate) routes: u64,
    /// Acknowledged incremental registrations that were checked.
    pub(crate) increments: u64,
    pub(crate) drained_lookups: u64,
    pub(crate) mapped_lookups: u64,
    pub(crate) has_controller: bool,
    pub(crate) elections: ElectionCounts,
    /// Messages that the masters of controlled groups acknowledged.
    pub(crate) messages: u64,
}

impl World {
    pub(crate) fn new(seed: u64, distance: Option<Distance>, verbose: bool) -> Self {
        let mut dice = Dice::of(seed, "world", 0);
        let conditions = Conditions {
            delay_max_ms: dice.pick(&[6, 8, 14, 30]).unwrap(),
            lost_permille: dice.pick(&[0, 0, 2, 10]).unwrap(),
        };
        let network = Network::new(seed, conditions);
        network.lock().node_distance = distance.map_or(Duration::ZERO, Distance::one_way);
        let record = Record::new(verbose);
        let slow_disks = dice.chance(15);
        let few_sessions = dice.chance(15).then(|| dice.within(0, 3));
        let count = dice.pick(&[4, 4, 5, 6, 7, 9]).unwrap();
        let pair = dice.chance(40).then(|| dice.within(0, count));
        // Allow one session per broker and up to two more. Overlapping connections are then refused, as are
        // new ones while the node has not noticed that the old one is gone.
        let sessions_max = few_sessions
            .filter(|_| !has_controller(seed))
            .map(|more| count + u64::from(pair.is_some()) + more);
        let setup = Setup {
            seed,
            known_version: match Task::of(seed) {
                Some(Task::RollingUpgrade) if seed.is_multiple_of(2) => ClusterVersion::OLDEST_SERVED,
                Some(Task::RollingUpgrade) => ClusterVersion::OLDEST_PEER,
                _ => ClusterVersion::KNOWN,
            },
            timing: distance.map(|distance| distance.timing).unwrap_or_default(),
            guard: dice.chance(50),
            snapshot_entries: dice.pick(&[FEW_ENTRIES, 100, 50_000]).unwrap(),
            disk_stall_one_in: if slow_disks { 40 } else { 2_000 },
            readiness: Readiness {
                recovery_wait: dice.pick(&[None, None, Some(RECOVERY_WAIT)]).unwrap(),
                staleness_max: dice.pick(&[None, Some(STALENESS_MAX)]).unwrap(),
            },
            sessions_max: sessions_max.map(|max| usize::try_from(max).unwrap()),
        };
        let roster = Roster::founding(seed);
        let nodes = roster.nodes.iter().map(|id| SimNode::new(*id, setup, &network, &record)).collect();
        record.occurred(&format!("cluster of {}", roster.nodes.len()));
        record.lock().reachability.roster = roster;
        record.lock().has_few_sessions = sessions_max.is_some();
        let has_hanging_broker = dice.chance(8);
        let long_timeouts = dice.chance(15);
        let mut broker = |number| {
            let percent = if number == VANISHING_BROKER { 60 } else { 25 };
            let long = if long_timeouts && dice.chance(percent) { LONG_TIMEOUT_MS } else { TIMEOUT_MS };
            let (from, to) =
                if has_hanging_broker && number == HANGING_BROKER { HANGING_BROKER_TIMEOUT_MS } else { long };
            Broker::new(seed, number, dice.ms(from, to), pair == Some(number))
        };
        let brokers: Vec<Broker> = (0..count).map(&mut broker).collect();
        // The guard never holds back four or fewer removals.
        let guarded =
            setup.guard && (has_controller(seed) || brokers.iter().map(Broker::count).sum::<usize>() > 4);
        let lossy = conditions.lost_permille > 0;
        record.lock().routes.readiness = setup.readiness;
        let extra_time = if lossy { LOST_PACKETS_MARGIN } else { Duration::ZERO }
            + if slow_disks { SLOW_DISK_MARGIN } else { Duration::ZERO }
            + if distance.is_some() { distance::MARGIN } else { Duration::ZERO };
        record.lock().dead.extra_time =
            extra_time + if guarded { GUARD_WINDOW + GUARD_HOLD } else { Duration::ZERO };
        record.lock().healthy.extra_time = extra_time;
        let outside = Host::new(Moment::ZERO, dice.next());
        let changing_leaders = dice.chance(50);
        let now = Moment::ZERO;
        Self {
            now,
            dice,
            nodes,
            brokers,
            groups: Groups::new(seed, outside.clock, &network, &record),
            network,
            record,
            outside,
            users: Vec::new(),
            changing_leaders,
            next_transfer: None,
            guarded,
            has_hanging_broker,
            extra_time,
            many_snapshots: setup.snapshot_entries == FEW_ENTRIES,
            slow_disks_until: now,
            full_disks_until: now,
            last_check: now,
            older_copy: None,
            refusals_count_from: now,
            last_refusal_check: now,
            reporting_since: BTreeMap::new(),
            trace: verbose.then(Trace::start),
        }
    }

    pub(crate) fn run(mut self, seed: u64) -> Result<Outcome, String> {
        let outcome = self.phases(seed);
        if outcome.is_err() {
            self.log_status();
        }
        outcome
    }

    fn step(&mut self) -> Result<(), String> {
        self.network.step(self.now);
        if self.next_transfer.is_some_and(|at| at <= self.now) {
            self.next_transfer = Some(self.now + self.dice.ms(TRANSFER_EVERY_MS.0, TRANSFER_EVERY_MS.1));
            let to = self.dice.pick(&self.record.nodes()).unwrap();
            for node in &self.nodes {
                node.transfer_leadership_to(to);
            }
        }
        let next = self.now + STEP;
        for node in &mut self.nodes {
            match &mut self.trace {
                Some(trace) => trace.run_until(node, next),
                None => node.run_until(next),
            }
        }
        self.outside.run_until(next);
        self.now = next;
        self.record.lock().now = next;
        self.record.lock().wall_clock.advance(STEP);
        if self.now >= self.last_check + CHECK_INTERVAL {
            self.last_check = self.now;
            self.check();
            self.check_groups();
        }
        if self.now >= self.last_refusal_check + one_process::CHECK_INTERVAL {
            self.last_refusal_check = self.now;
            let alerts_count = self.older_copy.is_none() && self.now >= self.refusals_count_from;
            let verdict = one_process::check(&self.nodes, self.older_copy, alerts_count);
            self.record.lock().record_verdict(verdict);
        }
        match self.record.take_violation() {
            Some(violation) => Err(format!("at {:?}: {violation}", self.now)),
            None => Ok(()),
        }
    }

    /// Logs each node's status.
    fn log_status(&self) {
        for node in &self.nodes {
            self.log(|| node.describe());
        }
    }

    fn check(&mut self) {
        let roster = self.roster();
        let connectivities: Vec<_> =
            roster.nodes.iter().map(|node| (*node, self.connectivity(&roster, *node))).collect();
        for node in roster.nodes.iter().copied() {
            // Peers reject a node with a stale data directory, so no leader receives its reports.
            if self.can_report(&roster, node) && self.older_copy != Some(node) {
                self.reporting_since.entry(node).or_insert(self.now);
            } else {
                self.reporting_since.remove(&node);
            }
        }
        let is_reporting =
            |node| self.reporting_since.get(&node).is_some_and(|since| self.now >= *since + REPORT_DELAY);
        let mut observed = self.record.lock();
        for (node, connectivity) in connectivities {
            observed.reachability.sample(self.now, CHECK_INTERVAL, node, connectivity);
        }
        observed.living.update_coverage(self.now, |node, host_id| {
            self.network.linked(node, host_id) && is_reporting(node)
        });
        // Nodes that are shutting down do not count toward a majority.
        let majority_stays = roster.is_majority(|node| self.is_running(node) && !self.is_stopping(node));
        let leader = observed.reachability.established_leader(self.now, LEADER_WARMUP);
        let leader = leader.filter(|(leader, _)| majority_stays && self.is_running(*leader));
        observed.advance_leases(self.now, CHECK_INTERVAL, &self.network, leader);
        let verdict = observed.notices.check(self.now, self.extra_time);
        observed.record_verdict(verdict);
        observed.record_verdict(members::check_version(&self.nodes));
        observed.check_suspect_lookups();
        let decider = observed.reachability.decider(self.now, LEADER_WARMUP);
        if let Some(mut decider) = decider.filter(|_| majority_stays) {
            decider.nodes.retain(|node| !self.is_stopping(*node));
            observed.check_dead_brokers(self.now, &decider);
        }
    }

    fn connectivity(&self, roster: &Roster, node: NodeId) -> Connectivity {
        let others =
            || roster.nodes.iter().copied().filter(|other| *other != node && self.is_running(*other));
        let (linked_peers, unlinked): (Vec<_>, Vec<_>) =
            others().partition(|other| self.network.linked(node, *other));
        let half_linked_peers =
            unlinked.into_iter().filter(|other| self.network.half_linked(node, *other)).collect();
        let healthy =
            self.network.is_healthy() && self.now >= self.slow_disks_until.max(self.full_disks_until);
        let has_majority = roster.is_majority(|voter| voter == node || linked_peers.contains(&voter));
        let mut reached = vec![node];
        while let Some(next) = others().find(|to| {
            !reached.contains(to) && reached.iter().any(|from| self.network.half_linked(*from, *to))
        }) {
            reached.push(next);
        }
        let is_isolated = !roster.may_be_majority(|voter| reached.contains(&voter));
        Connectivity {
            is_running: self.is_running(node),
            linked_peers,
            half_linked_peers,
            has_majority,
            is_isolated,
            healthy,
        }
    }

    /// Stalls every disk write that starts within `duration`.
    pub(crate) fn slow_down_disks(&mut self, duration: Duration) {
        let until = self.now + duration;
        for node in &self.nodes {
            node.slow_down_disk_until(until);
        }
        self.slow_disks_until = until + SLOW_WRITE_MAX;
    }

    pub(crate) fn log(&self, text: impl FnOnce() -> String) {
        self.record.lock().log(self.now, text);
    }

    pub(crate) fn node(&mut self, id: NodeId) -> &mut SimNode {
        self.nodes.iter_mut().find(|node| node.id == id).unwrap()
    }

    fn is_distant(&self) -> bool {
        !self.network.lock().node_distance.is_zero()
    }

    pub(crate) fn roster(&self) -> Roster {
        self.record.lock().reachability.roster.clone()
    }

    /// Returns the node that was elected last, or any other if that is gone.
    pub(crate) fn leader(&self) -> NodeId {
        let leader = self.record.lock().reachability.leader();
        self.nodes.iter().find(|node| Some(node.id) == leader).unwrap_or(&self.nodes[0]).id
    }

    pub(crate) fn others(&self, node: NodeId) -> impl Iterator<Item = NodeId> + Clone + use<> {
        self.record.nodes().into_iter().filter(move |other| *other != node)
    }

    /// Returns just enough other voters that the rest is no majority.
    pub(crate) fn majority_without(&self, node: NodeId) -> Vec<NodeId> {
        let voters = self.roster().newest_voters().clone();
        voters
            .iter()
            .copied()
            .filter(|voter| *voter != node && self.has_node(*voter))
            .take(voters.len().div_ceil(2))
            .collect()
    }

    pub(crate) fn is_running(&self, id: NodeId) -> bool {
        self.nodes.iter().any(|node| node.id == id && node.is_running(self.now))
    }

    fn is_stopping(&self, id: NodeId) -> bool {
        self.nodes.iter().any(|node| node.id == id && node.is_stopping())
    }

    /// Whether the node is a running member, a majority is running too, and it is linked to every node that is up.
    fn can_report(&self, roster: &Roster, node: NodeId) -> bool {
        let mut others = self.nodes.iter().filter(|other| other.id != node && other.is_up());
        self.is_running(node)
            && !roster.in_transit.contains(&node)
            && roster.is_majority(|voter| self.is_running(voter))
            && others.all(|other| self.network.linked(node, other.id))
    }
}
