//! A global view of a run that no single process has: what the nodes applied, the true state of each broker,
//! and the responses that clients received. Invariants are checked on every event, and the first violation
//! ends the run.

use crate::controlled::{RoleNotice, Shared};
use crate::dice::Dice;
use crate::elections::Elections;
use crate::host::{Clock, Moment};
use crate::identity::Identity;
use crate::invariants::acknowledged::Acknowledged;
use crate::invariants::dead_leave::DeadLeave;
use crate::invariants::epochs::Epochs;
use crate::invariants::former_leader::FormerLeader;
use crate::invariants::healthy_master::HealthyMaster;
use crate::invariants::in_sync::InSync;
use crate::invariants::living_stay::LivingStay;
use crate::invariants::master_route::MasterRoute;
use crate::invariants::newest_wins::NewestWins;
use crate::invariants::notices::Notices;
use crate::invariants::one_history::OneHistory;
use crate::invariants::quiet::Noise;
use crate::invariants::registered_is_known::RegisteredIsKnown;
use crate::invariants::routes::{Lookup, Routes};
use crate::invariants::topics::Deletions;
use crate::invariants::writable::Writable;
use crate::network::Network;
use crate::reachability::Reachability;
use crate::wall_clock::WallClock;
use raft::{AppliedEntry, NodeId};
use raft_namesrv::test_kit::min_broker_id::MinBrokerIdNotice;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;
use storage::command::Cause;
use storage::outcome::{Event, RemovedBy};
use storage::route_info::BrokerKey;
use storage::{Command, LogId, RouteInfo, Vote};
use tokio::sync::broadcast::error::RecvError;

/// A broker removal, timestamped when the first node applied it.
#[derive(Debug, Clone)]
pub(crate) struct Removed {
    pub(crate) at: Moment,
    pub(crate) key: BrokerKey,
    pub(crate) cause: RemovedBy,
}

impl Removed {
    /// Whether a leader decided the removal, as opposed to a request causing it.
    pub(crate) fn is_decided(&self) -> bool {
        matches!(self.cause, RemovedBy::Removal(Cause::Expired { .. } | Cause::Disconnected))
    }
}

pub(crate) struct Record(Mutex<Observations>);

#[derive(Default)]
pub(crate) struct Observations {
    /// The current simulation time.
    pub(crate) now: Moment,
    pub(crate) wall_clock: Arc<WallClock>,
    pub(crate) noise: Noise,
    /// Whether the nodes' session tables are small enough to fill up.
    pub(crate) has_few_sessions: bool,
    pub(crate) reachability: Reachability,
    pub(crate) history: OneHistory,
    pub(crate) former: FormerLeader,
    pub(crate) living: LivingStay,
    pub(crate) dead: DeadLeave,
    pub(crate) known: RegisteredIsKnown,
    pub(crate) newest: NewestWins,
    pub(crate) deletions: Deletions,
    pub(crate) acknowledged: Acknowledged,
    pub(crate) notices: Notices,
    pub(crate) routes: Routes,
    pub(crate) elections: Elections,
    pub(crate) epochs: Epochs,
    master_route: MasterRoute,
    pub(crate) in_sync: InSync,
    pub(crate) writable: Writable,
    pub(crate) healthy: HealthyMaster,
    /// The replicas, for the nodes' questions.
    pub(crate) replicas: Vec<Weak<Shared>>,
    /// The questions for a replica's settings that are open or got no answer, from nodes that have never had one.
    pub(crate) unanswered_questions: u64,
    /// The controller's notices that have not been sent yet.
    pub(crate) role_notices: Vec<RoleNotice>,
    /// The brokers in the table of each running node.
    pub(crate) present: BTreeMap<NodeId, BTreeSet<BrokerKey>>,
    /// The highest log index whose removals have been checked.
    checked: u64,
    pub(crate) removals: u64,
    pub(crate) last_removal: BTreeMap<BrokerKey, Moment>,
    /// Registrations that failed in consensus: when each was sent, the node, and its remark.
    pub(crate) failed_registrations: Vec<(Moment, NodeId, String)>,
    /// When the latest write that failed at a client was sent.
    pub(crate) last_failed_write: Option<Moment>,
    pub(crate) applied: u64,
    /// How often each kind of fault, or effect of one, has occurred.
    pub(crate) occurrences: BTreeMap<String, u64>,
    /// The operator's lookups of a drained broker name, and those that returned a mapped address.
    pub(crate) drained_lookups: u64,
    pub(crate) mapped_lookups: u64,
    /// A hash of everything that was applied, with node and time.
    pub(crate) trace: u64,
    /// Answered lookups that are violations if the node turns out to have been isolated: time, node and
    /// message.
    suspect_lookups: Vec<(Moment, NodeId, String)>,
    violation: Option<String>,
    /// Whether to print a trace.
    pub(crate) verbose: bool,
}

impl Record {
    pub(crate) fn new(verbose: bool) -> Arc<Self> {
        Arc::new(Self(Mutex::new(Observations { verbose, ..Observations::default() })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Observations> {
        self.0.lock().unwrap()
    }

    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.lock().reachability.roster.nodes.clone()
    }

    pub(crate) fn violation(&self, text: String) {
        self.lock().record_verdict(Err(text));
    }

    pub(crate) fn occurred(&self, what: &str) {
        self.lock().occurred(what);
    }

    pub(crate) fn take_violation(&self) -> Option<String> {
        self.lock().violation.take()
    }

    pub(crate) fn appended(&self, id: LogId, commands: Vec<Command>) {
        self.lock().former.appended(id, commands);
    }

    pub(crate) fn voted(&self, node: NodeId, vote: Vote) {
        let mut observed = self.lock();
        let verdict = observed.former.voted(node, vote);
        observed.record_verdict(verdict);
        let now = observed.now;
        observed.notices.voted(now, node, vote);
        if vote.committed && vote.node == node {
            observed.reachability.elected(now, vote.term, node);
        }
    }

    pub(crate) fn process_started(&self, now: Moment, node: NodeId) {
        let mut observed = self.lock();
        observed.log(now, || format!("node {node} starts"));
        let newest = observed.checked;
        observed.reachability.started(now, node);
        observed.notices.started(node, newest);
        observed.routes.started(now, node);
        if observed.routes.readiness.recovery_wait.is_some() {
            // The node may serve stale data after a restart.
            observed.acknowledged.started(now, node);
        }
    }

    pub(crate) fn process_ended(&self, node: NodeId) {
        let mut observed = self.lock();
        let now = observed.now;
        observed.log(now, || format!("node {node} exits"));
        observed.reachability.ended(now, node);
        observed.living.node_ended(node);
        observed.present.remove(&node);
    }

    /// Records the entries that a node applies until its process exits.
    pub(crate) async fn follow(&self, id: NodeId, node: raft::Node, clock: Clock, network: &Network) {
        let mut entries = node.entries();
        self.lock().table(clock.now(), id, &node.table());
        loop {
            match entries.recv().await {
                Ok(entry) => {
                    let mut observed = self.lock();
                    observed.entry(clock.now(), id, &entry, network);
                    observed.table(clock.now(), id, &node.table());
                    observed.note_registrations(clock.now(), id, &entry);
                }
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }
}

impl Observations {
    pub(crate) fn occurred(&mut self, what: &str) {
        *self.occurrences.entry(what.to_owned()).or_default() += 1;
    }

    pub(crate) fn record_verdict(&mut self, verdict: Result<(), String>) {
        if let Err(text) = verdict {
            self.violation.get_or_insert(text);
        }
    }

    pub(crate) fn log(&self, now: Moment, text: impl FnOnce() -> String) {
        if self.verbose {
            println!("{:>9.3} {}", now.as_secs_f64(), text());
        }
    }

    /// Forgets what a cluster that is restored from a backup need not know. Brokers remember their epochs and
    /// messages, so those stay.
    pub(crate) fn restored(&mut self) {
        self.former = FormerLeader::default();
        self.newest.forget_brokers();
        self.deletions.restored();
        self.acknowledged.forget_keys();
        self.epochs.forget_revisions();
        self.reachability.forget_leader();
        self.living.brokers.values_mut().for_each(|broker| broker.registered = false);
        self.dead.restart(self.now);
    }

    /// Mixes an event into the trace hash.
    pub(crate) fn trace_event(&mut self, what: &str, number: u64) {
        self.trace = Dice::of(self.trace, what, number).next();
    }

    fn entry(&mut self, now: Moment, node: NodeId, entry: &AppliedEntry, network: &Network) {
        self.applied += 1;
        self.trace_event("applied", node << 56 ^ entry.id.index << 32 ^ entry.id.term << 24);
        self.trace_event("at", u64::try_from(now.as_micros()).unwrap());
        self.trace_event("events", entry.events.len() as u64);
        // A snapshot carries no events. Its tables are checked in `table`.
        if !entry.replaced {
            let verdict = self.history.applied(node, entry);
            self.record_verdict(verdict);
        }
        let removed: Vec<Removed> = removals(now, entry).collect();
        let verdict = self.former.applied(entry.id, &removed);
        self.record_verdict(verdict);
        if entry.id.index <= self.checked {
            return;
        }
        self.checked = entry.id.index;
        self.noise.applied(now, entry);
        self.notices.applied(now, entry);
        self.check_group_changes(now, entry);
        for removed in removed {
            self.last_removal.insert(removed.key.clone(), now);
            self.removals += u64::from(removed.is_decided());
            if removed.cause != RemovedBy::Moved {
                self.newest.removed(&removed.key);
                self.deletions.removed(&removed.key);
            }
            if let RemovedBy::Removal(Cause::Expired { idle_ms }) = removed.cause {
                self.known.expired(now, Duration::from_millis(idle_ms), &removed.key);
            }
            self.log(now, || format!("{} removed at node {node}: {:?}", removed.key.address, removed.cause));
            // A term without a leader violates another invariant.
            if let Some(leader) = self.former.leader(entry.id.term) {
                let verdict = self
                    .living
                    .removed(&removed, leader, &self.reachability, |host_id| network.disconnects(host_id));
                self.record_verdict(verdict);
            }
        }
    }

    /// Checks a node's tables. Called whenever they may have changed.
    fn table(&mut self, now: Moment, node: NodeId, table: &RouteInfo) {
        let verdict = self.history.table(node, table);
        self.record_verdict(verdict);
        if table.revision().is_some_and(|id| id.index <= self.checked) {
            let verdict = self.newest.table(table).and(self.deletions.table(table));
            self.record_verdict(verdict);
        }
        if table.revision().is_some_and(|id| id.index == self.checked) {
            self.elections.catch_up(table);
        }
        let verdict = self.epochs.table(table).and(self.master_route.check(table));
        self.record_verdict(verdict);
        let brokers: BTreeSet<_> = table.live_brokers().map(|(key, _)| key.clone()).collect();
        let left = self.known.table(now, table.applied_index(), &brokers);
        for key in &left {
            self.routes.left(key);
        }
        let verdict = self.notices.table(table);
        self.record_verdict(verdict);
        let before = self.present.insert(node, brokers).unwrap_or_default();
        for key in self.present[&node].difference(&before) {
            self.dead.leases.registered(key);
        }
        for key in before.difference(&self.present[&node]) {
            self.known.left(now, node, key);
            self.routes.left_node(node, key);
        }
    }

    /// A table may reflect several entries at once, so a broker can register and be removed without ever
    /// appearing in one.
    fn note_registrations(&mut self, now: Moment, node: NodeId, entry: &AppliedEntry) {
        for event in &entry.events {
            let Event::BrokerRegistered { cluster, address, .. } = event else { continue };
            let key = BrokerKey { cluster: cluster.clone(), address: address.clone() };
            self.dead.leases.registered(&key);
            if !self.has(node, &key) && !self.known.has(&key) {
                self.known.registered_briefly(now, node, &key);
            }
        }
    }

    pub(crate) fn notice_issued(&mut self, now: Moment, node: NodeId, notice: MinBrokerIdNotice) {
        self.log(now, || format!("node {node} issues {notice:?}"));
        self.trace_event("notice", notice.at.index);
        let verdict = self.notices.issued(now, node, notice);
        self.record_verdict(verdict);
    }

    /// Records an acknowledged registration.
    pub(crate) fn registered(&mut self, now: Moment, node: NodeId, broker: &Identity) {
        if broker.is_master() && self.known.has(&broker.key) {
            let in_table = self.has(node, &broker.key);
            self.routes.acknowledged(now, node, &broker.key, &broker.name, in_table);
        }
    }

    pub(crate) fn lookup_answered(&mut self, now: Moment, lookup: &Lookup, code: i32, body: &[u8]) {
        let isolated_since = self.reachability.isolated_since(now, lookup.node);
        let in_table = self.has(lookup.node, &lookup.master);
        if let Some(text) = self.routes.staleness_violation(now, lookup, code, isolated_since) {
            self.suspect_lookups.push((now, lookup.node, text));
        }
        let verdict = self.routes.answered(now, lookup, (code, body), in_table);
        self.record_verdict(verdict);
    }

    /// Fails if a node that appeared isolated when it answered a lookup is confirmed to have been isolated.
    pub(crate) fn check_suspect_lookups(&mut self) {
        for (at, node, text) in std::mem::take(&mut self.suspect_lookups) {
            if self.reachability.is_isolated_at(at, node) {
                self.record_verdict(Err(text));
            }
        }
    }

    pub(crate) fn has(&self, node: NodeId, key: &BrokerKey) -> bool {
        self.present.get(&node).is_some_and(|present| present.contains(key))
    }
}

fn removals(at: Moment, entry: &AppliedEntry) -> impl Iterator<Item = Removed> {
    entry.events.iter().filter_map(move |event| match event {
        Event::BrokerRemoved { cluster, address, cause, .. } => {
            let key = BrokerKey { cluster: cluster.clone(), address: address.clone() };
            Some(Removed { at, key, cause: *cause })
        }
        _ => None,
    })
}
