//! A minimal cluster for the rule tests: a tracker per node, one log, and messages delivered in steps of 50
//! ms. It is synchronous and deterministic, with explicit time.

use super::super::messages::{Message, Reply, decode, encode};
use super::super::removals::RemovalOutcome;
use super::super::tracker::{LeaderTable, Tracker};
use super::super::{ClosedBy, LivenessOptions, SessionId, Strength};
use super::ms;
use raft::util::RunningClock;
use raft::{AppliedEntry, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::command::{Cause, Origin, Removal, RemoveBrokers};
use storage::outcome::{Event, RemovedBy};
use storage::route_info::BrokerKey;
use storage::{Change, Command, LogId, RouteInfo};
use tokio::time::Instant;

pub(super) const NODES: [NodeId; 3] = [1, 2, 3];
pub(super) const STEP: Duration = ms(50);
const _: () =
    assert!(STEP.as_millis() < RunningClock::GAP_MAX.as_millis(), "a step must not count as a pause");

pub(super) struct Node {
    pub(super) tracker: Tracker,
    pub(super) table: RouteInfo,
    applied: usize,
    pub(super) up: bool,
    pub(super) paused: bool,
    leadership: (u64, Option<NodeId>),
}

/// An applied entry and the resulting table.
struct Entry {
    applied: AppliedEntry,
    table: RouteInfo,
}

/// What happens to proposed removals.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Proposals {
    Applied,
    Refused,
    /// The outcome is not known yet, and the removal is queued in [`World::pending`].
    Pending,
}

pub(super) struct World {
    pub(super) now: Instant,
    pub(super) nodes: BTreeMap<NodeId, Node>,
    pub(super) term: u64,
    pub(super) leader: Option<NodeId>,
    /// The leader has lost its quorum lease, although it can reach the other nodes.
    pub(super) lease_lost: bool,
    /// Links that are down, with the lower node id first.
    pub(super) cut: BTreeSet<(NodeId, NodeId)>,
    /// The newest table.
    pub(super) table: RouteInfo,
    log: Vec<Entry>,
    pub(super) proposals: Proposals,
    pub(super) pending: Vec<Vec<Removal>>,
    /// Number of removal proposals so far.
    pub(super) proposed: usize,
    /// Brokers that were removed by expiry or disconnect.
    pub(super) removed: Vec<(BrokerKey, Cause)>,
    pub(super) sessions: BTreeMap<(usize, NodeId), SessionId>,
    /// The (broker, node) pairs that heartbeat once per second.
    pub(super) heartbeating: BTreeSet<(usize, NodeId)>,
    /// The latest id assigned to a session or process.
    pub(super) last_id: u64,
    steps: u64,
    options: LivenessOptions,
    pub(super) bytes_sent: usize,
}

impl World {
    /// Creates three voters with node 1 as the leader.
    pub(super) fn new() -> Self {
        Self::with(LivenessOptions::new(0))
    }

    pub(super) fn with(options: LivenessOptions) -> Self {
        let mut world = Self {
            now: Instant::now(),
            nodes: BTreeMap::new(),
            term: 0,
            leader: None,
            lease_lost: false,
            cut: BTreeSet::new(),
            table: RouteInfo::default(),
            log: Vec::new(),
            proposals: Proposals::Applied,
            pending: Vec::new(),
            proposed: 0,
            removed: Vec::new(),
            sessions: BTreeMap::new(),
            heartbeating: BTreeSet::new(),
            last_id: 0,
            steps: 0,
            options,
            bytes_sent: 0,
        };
        for node in NODES {
            world.start(node);
        }
        world.elect(1);
        world.run(ms(1_000));
        world
    }

    /// Starts a node, or restarts it after [`World::kill`].
    pub(super) fn start(&mut self, id: NodeId) {
        self.last_id += 1;
        let options = LivenessOptions { node_id: id, ..self.options.clone() };
        let mut tracker = Tracker::new(&options, self.last_id, self.now);
        let (table, applied) =
            self.nodes.remove(&id).map_or_else(Default::default, |before| (before.table, before.applied));
        tracker.clock.advance(self.now);
        tracker.set_members(&NODES.map(|node| (node, true)));
        tracker.follow_all(&table);
        let node = Node { tracker, table, applied, up: true, paused: false, leadership: (0, None) };
        self.nodes.insert(id, node);
    }

    /// Kills a node and drops its connections.
    pub(super) fn kill(&mut self, id: NodeId) {
        self.nodes.get_mut(&id).unwrap().up = false;
        self.sessions.retain(|(_, node), _| *node != id);
    }

    /// Returns a node's tracker, with its clock advanced to the current time.
    pub(super) fn tracker(&mut self, id: NodeId) -> &mut Tracker {
        let tracker = &mut self.nodes.get_mut(&id).unwrap().tracker;
        tracker.clock.advance(self.now);
        tracker
    }

    fn is_running(&self, id: NodeId) -> bool {
        self.nodes[&id].up && !self.nodes[&id].paused
    }

    fn reaches(&self, from: NodeId, to: NodeId) -> bool {
        self.is_running(from) && self.is_running(to) && !self.cut.contains(&(from.min(to), from.max(to)))
    }

    pub(super) fn cut_off(&mut self, id: NodeId) {
        self.cut.extend(NODES.into_iter().filter(|to| *to != id).map(|to| (id.min(to), id.max(to))));
    }

    // Consensus.

    /// Elects a node in a new term and applies an entry of that term.
    pub(super) fn elect(&mut self, id: NodeId) {
        self.term += 1;
        self.leader = Some(id);
        self.lease_lost = false;
        self.commit(&[]);
    }

    fn has_lease(&self, id: NodeId) -> bool {
        let reached = NODES.into_iter().filter(|to| self.reaches(id, *to)).count();
        self.leader == Some(id) && !self.lease_lost && reached * 2 > NODES.len()
    }

    pub(super) fn with_table<R>(
        &mut self,
        id: NodeId,
        act: impl FnOnce(&mut Tracker, LeaderTable) -> R,
    ) -> R {
        let now = self.now;
        let term = self.term;
        let leads = self.has_lease(id);
        let Node { tracker, table, .. } = self.nodes.get_mut(&id).unwrap();
        tracker.clock.advance(now);
        if leads {
            tracker.lead(term, table);
        }
        act(tracker, leads.then_some(table))
    }

    pub(super) fn commit(&mut self, changes: &[Change]) {
        let command = |change: &Change| Command { origin: Origin::default(), change: change.clone() };
        let commands: Vec<_> = changes.iter().map(command).collect();
        let id = LogId { term: self.term, index: self.last_index() + 1 };
        let events = self.table.apply_entry(id, &commands).events;
        for event in events.iter().cloned() {
            if let Event::BrokerRemoved { cluster, address, cause: RemovedBy::Removal(cause), .. } = event {
                self.removed.push((BrokerKey { cluster, address }, cause));
            }
        }
        let applied = AppliedEntry { id, events, origins: Vec::new(), replay: false, replaced: false };
        self.log.push(Entry { applied, table: self.table.clone() });
        self.follow_leader();
    }

    pub(super) fn last_index(&self) -> u64 {
        self.log.len() as u64
    }

    /// Updates the leadership and tables of all nodes that the leader can reach.
    fn follow_leader(&mut self) {
        let term = self.term;
        let leader = self.leader;
        for id in NODES {
            if !self.is_running(id) || leader.is_some_and(|leader| !self.reaches(leader, id)) {
                continue;
            }
            let node = self.nodes.get_mut(&id).unwrap();
            node.tracker.clock.advance(self.now);
            if std::mem::replace(&mut node.leadership, (term, leader)) != (term, leader) {
                node.tracker.set_leadership(term, leader, leader == Some(id));
            }
            for entry in self.log.iter().skip(node.applied) {
                node.table = entry.table.clone();
                let expired = node.tracker.applied(&entry.applied, &node.table);
                for session in expired {
                    node.tracker.close(session, ClosedBy::ThisNode);
                    self.sessions.retain(|_, open| *open != session);
                }
            }
            node.applied = self.log.len();
        }
    }

    /// Ticks a node and handles its proposals.
    fn tick(&mut self, id: NodeId) {
        let (_, changes) = self.with_table(id, Tracker::tick).unwrap_or_default();
        for change in changes {
            match change {
                Change::RemoveBrokers(removal) => self.propose(removal.brokers),
                other => self.commit(&[other]),
            }
        }
    }

    fn propose(&mut self, removals: Vec<Removal>) {
        self.proposed += 1;
        match self.proposals {
            Proposals::Applied => {
                self.commit_removals(&removals);
                self.end_proposal(RemovalOutcome::Applied(self.last_index()));
            }
            Proposals::Refused => self.end_proposal(RemovalOutcome::Refused),
            Proposals::Pending => self.pending.push(removals),
        }
    }

    /// Commits removals as decided in the current term.
    pub(super) fn commit_removals(&mut self, brokers: &[Removal]) {
        let removal = RemoveBrokers { brokers: brokers.to_vec(), decided_in_term: Some(self.term) };
        self.commit(&[Change::RemoveBrokers(removal)]);
    }

    /// Reports the outcome of a proposal to the leader.
    pub(super) fn end_proposal(&mut self, end: RemovalOutcome) {
        let leader = self.leader.unwrap();
        let term = self.term;
        self.tracker(leader).proposed(term, end);
    }

    // Time and messages.

    pub(super) fn run(&mut self, time: Duration) {
        for _ in 0..time.as_millis().div_ceil(STEP.as_millis()) {
            self.step();
        }
    }

    pub(super) fn step(&mut self) {
        self.now += STEP;
        self.steps += 1;
        self.follow_leader();
        if self.steps.is_multiple_of(20) {
            for (broker, node) in self.heartbeating.clone() {
                if self.is_running(node) {
                    self.heartbeat(broker, node, Strength::Weak).unwrap();
                }
            }
        }
        let running: Vec<_> = NODES.into_iter().filter(|id| self.is_running(*id)).collect();
        for id in &running {
            self.tick(*id);
        }
        // As in the driver, a node gets an extra tick only when it requests one.
        while self.exchange(&running) {
            for id in &running {
                if self.tracker(*id).due_in() == Some(Duration::ZERO) {
                    self.tick(*id);
                }
            }
        }
    }

    /// Sends all due messages. Returns whether there were any.
    fn exchange(&mut self, running: &[NodeId]) -> bool {
        let mut any = false;
        for &from in running {
            for (to, message) in self.tracker(from).poll() {
                assert!(message.report().is_none() || self.nodes[&from].leadership.1 == Some(to));
                any = true;
                self.deliver(from, to, &message);
            }
        }
        any
    }

    /// Delivers a message and its reply, encoding and decoding both.
    pub(super) fn deliver(&mut self, from: NodeId, to: NodeId, message: &Message) {
        if !self.reaches(from, to) {
            self.tracker(from).sent(to, message, None);
            return;
        }
        let bytes = encode(message).unwrap();
        self.bytes_sent += bytes.len();
        let received = decode::<Message>(&bytes).unwrap();
        let reply = self.with_table(to, |tracker, table| tracker.receive(from, received, table));
        let reply = decode::<Reply>(&encode(&reply).unwrap()).unwrap();
        self.tracker(from).sent(to, message, Some(reply));
    }
}
