//! The leader's state for one term: all nodes' sessions, the leases, pending disconnects and proposed
//! removals. It decides which brokers are gone, and which masters are suspended.

use super::clock::Now;
use super::disconnects::{Disconnects, is_current};
use super::guard::Guard;
use super::leases::{Lease, Leases};
use super::messages::{
    BrokerCondition, End, FullReport, LeaderAnswer, Report, SessionChange, SessionCheck, SessionReport,
    TableStatus,
};
use super::nodes::Nodes;
use super::removals::Removals;
use super::sessions::KeyedHasher;
use super::sole_sessions::SoleSessions;
use super::{RegistrationStatus, Strength, closed_ports, suspensions};
use crate::limits::REMOVALS_MAX;
use raft::NodeId;
use std::time::Duration;
use storage::command::{Cause, RemoveBrokers, SetEvictionGuard};
use storage::route_info::BrokerKey;
use storage::{Change, RouteInfo};

/// How often a change of the guard or of a suspension is proposed again until the table reflects it. Repeating it is
/// harmless.
const PROPOSE_AGAIN_AFTER: Duration = Duration::from_millis(250);
/// How often to check whether the guard can end.
const REVIEW_EVERY: Duration = Duration::from_secs(1);

/// The leader of one term. Methods that take the table require a valid quorum lease.
#[derive(Debug, Default)]
pub(super) struct Leader {
    pub(super) term: u64,
    pub(super) nodes: Nodes,
    pub(super) leases: Leases,
    pub(super) disconnects: Disconnects,
    pub(super) removals: Removals,
    pub(super) sole_sessions: SoleSessions,
    /// Set once every voter has sent a full report or been found unreachable. No decisions are made before
    /// that.
    decides: bool,
    /// The last proposed guard state, and the running time of the proposal.
    guard_proposed: Option<(bool, Duration)>,
    review_due: Duration,
    suspensions_due: Duration,
}

impl Leader {
    pub(super) fn new(now: Now, node_id: NodeId, term: u64, keyed: KeyedHasher, table: &RouteInfo) -> Self {
        let mut leader = Self { term, leases: Leases::new(keyed), ..Self::default() };
        for (key, live) in table.live_brokers() {
            leader.leases.grant(now.in_service, key, live);
        }
        // The leader does not report to itself, or check its own sessions.
        leader.nodes.view(now, node_id).reachable = true;
        leader
    }

    /// Detects unreachable nodes, and ends the guard if it has no brokers left to hold.
    pub(super) fn tick(&mut self, now: Now, guard: &mut Guard) {
        self.leases.extend(now.in_service, self.nodes.sweep(now));
        if now.running >= self.review_due {
            self.review_due = now.running + REVIEW_EVERY;
            guard.review(self.leases.iter());
        }
    }

    /// Counts the brokers that are known only from the tables, once the nodes have reported.
    pub(super) fn unheard(&self) -> Option<u64> {
        self.decides.then(|| self.leases.iter().filter(|lease| lease.is_unheard()).count() as u64)
    }

    /// Returns whether a running node has heard a broker that is in the table, or `None` until the nodes have reported.
    pub(super) fn has_heard(&self, table: &RouteInfo, broker: &BrokerKey) -> Option<bool> {
        let Some(live) = table.live(broker) else { return Some(false) };
        // The lease of a registration that was just applied is still to come.
        let lease = self.leases.get(broker).filter(|lease| lease.incarnation == live.incarnation);
        if lease.is_some_and(Lease::is_unheard) { self.decides.then_some(false) } else { Some(true) }
    }

    /// Records that a node received a heartbeat `idle_ms` ago. Returns whether the broker has a lease.
    pub(super) fn heartbeat(&mut self, now: Now, node: NodeId, broker: &BrokerKey, idle_ms: u64) -> bool {
        let at = now.before(idle_ms);
        if self.disconnects.is_dismissed_by(broker, at)
            && self.nodes.view(now, node).sessions.get(broker) == Some(&Strength::Strong)
        {
            self.disconnects.vouch(now, node, broker, &mut self.nodes);
        }
        self.leases.renew(broker, at)
    }

    /// Applies a session change from a node.
    pub(super) fn change(&mut self, now: Now, node: NodeId, change: SessionChange) {
        let view = self.nodes.view(now, node);
        match &change {
            SessionChange::Opened(broker, strongest) | SessionChange::Ended(broker, Some(strongest), _) => {
                view.sessions.insert(broker.clone(), *strongest)
            }
            SessionChange::Ended(broker, None, _) => view.sessions.remove(broker),
        };
        let vouched = match &change {
            SessionChange::Ended(broker, None | Some(Strength::Weak), _) => view.vouched.remove(broker),
            _ => None,
        };
        match change {
            // A weak session delays a removal but does not dismiss the disconnect: it may have opened earlier
            // and merely been reported later.
            SessionChange::Opened(_, Strength::Weak) => {}
            SessionChange::Opened(broker, Strength::Strong) => {
                self.disconnects.vouch(now, node, &broker, &mut self.nodes);
            }
            SessionChange::Ended(broker, _, End::ByNode) => {
                self.disconnects.dismiss(now, &broker, &mut self.nodes);
            }
            SessionChange::Ended(broker, _, End::ByPeer) => self.disconnects.check_again(broker),
            // Other sessions only delay the removal, because they may be closing at the same moment.
            SessionChange::Ended(broker, _, End::Disconnect(incarnation)) => {
                // The node must not mistake the dismissal of an earlier disconnect for this one.
                view.dismissed.remove(&broker);
                self.disconnects.set(now, node, broker, incarnation.max(vouched.unwrap_or_default()));
            }
        }
    }

    /// Replaces a node's sessions with those of a full report. `first` means that the node has not reported
    /// to this leader before.
    pub(super) fn replace(&mut self, now: Now, node: NodeId, full: &FullReport, first: bool) {
        let connected = full.sessions.iter().map(|(broker, _, idle_ms)| (broker, idle_ms));
        let departed = full.departed.iter().map(|(broker, idle_ms, _)| (broker, idle_ms));
        for (broker, idle_ms) in connected.chain(departed) {
            self.leases.renew(broker, now.before(*idle_ms));
        }
        for change in self.nodes.view(now, node).replace(full, first) {
            self.change(now, node, change);
        }
    }

    /// Processes a report, and returns the brokers whose status the reply must include. Returns `None` and
    /// ignores the report if it is out of sequence.
    pub(super) fn receive(&mut self, now: Now, from: NodeId, report: Report) -> Option<Vec<BrokerKey>> {
        let view = self.nodes.view(now, from);
        if !view.is_next(now, &report) {
            return None;
        }
        let first = view.process.is_none();
        self.leases.extend(now.in_service, view.accept(now, &report));
        if let Some(check) = report.check.filter(|check| check.term == self.term) {
            view.check_answered = view.check_answered.max(check.number);
        }
        match report.sessions {
            SessionReport::Full(full) => self.replace(now, from, &full, first),
            SessionReport::Incremental(changes) => {
                for change in changes {
                    if let SessionChange::Opened(broker, _) = &change {
                        self.leases.renew(broker, now.in_service);
                    }
                    self.change(now, from, change);
                }
            }
        }
        // The reply omits registered brokers, which is nearly all of them. Having a lease proves registration
        // without a table lookup.
        let mut in_question = report.confirm;
        for (broker, idle_ms) in report.heartbeats {
            if !self.heartbeat(now, from, &broker, idle_ms) || self.removals.brokers.contains_key(&broker) {
                in_question.push(broker);
            }
        }
        Some(in_question)
    }

    /// Builds the reply to an accepted report.
    pub(super) fn answer(&mut self, to: NodeId, brokers: &[BrokerKey], table: &RouteInfo) -> LeaderAnswer {
        let statuses = brokers.iter().map(|key| (key.clone(), self.removals.status(table, key))).collect();
        let dismissed = self.nodes.take_dismissed(to);
        LeaderAnswer { term: self.term, applied: table.applied_index(), statuses, dismissed }
    }

    /// Returns the status for a REGISTER on this node, or `None` while the broker's removal is in flight.
    pub(super) fn confirm(&self, table: &RouteInfo, broker: &BrokerKey) -> Option<RegistrationStatus> {
        self.removals.status(table, broker).confirmed(self.term, table.applied_index())
    }

    /// Returns the newest session check, which is sent once to every other member.
    pub(super) fn check(&self) -> Option<SessionCheck> {
        self.disconnects.check.map(|(number, _)| SessionCheck { term: self.term, number })
    }

    /// Returns the changes to propose. They are derived from the current state, so a failed proposal is
    /// naturally retried.
    pub(super) fn decide(&mut self, now: Now, table: &RouteInfo, guard: &mut Guard) -> Vec<Change> {
        if !self.decides {
            if !self.nodes.all_voters_known(now) {
                return Vec::new();
            }
            self.decides = true;
            self.leases.extend_all(now.in_service);
            for (broker, finding) in self.nodes.reachable().flat_map(|view| &view.findings) {
                if let BrokerCondition::Unheard(idle_ms) = finding {
                    self.leases.inherit(broker, now.before(*idle_ms));
                }
            }
        }
        let removals = self.decide_removals(now, table, guard);
        let suspensions = self.decide_suspensions(now, table, guard);
        removals.into_iter().chain(self.decide_guard(now, table, guard)).chain(suspensions).collect()
    }

    fn decide_suspensions(&mut self, now: Now, table: &RouteInfo, guard: &Guard) -> Vec<Change> {
        if now.running < self.suspensions_due {
            return Vec::new();
        }
        let is_leaving = |key: &BrokerKey| {
            guard.since.is_none()
                && self.disconnects.pending.contains_key(key)
                && !self.nodes.has_session(key)
        };
        let changes = suspensions::decide(self.term, &self.nodes, table, is_leaving);
        if !changes.is_empty() {
            self.suspensions_due = now.running + PROPOSE_AGAIN_AFTER;
        }
        changes
    }

    /// Returns the leases of brokers that have disconnected or expired.
    fn gone(&mut self, now: Now, table: &RouteInfo, guard: &Guard) -> Vec<Lease> {
        let Self { disconnects, leases, removals, .. } = self;
        let applied = table.applied_index();
        disconnects.pending.retain(|key, pending| is_current(table, applied, key, pending.incarnation));
        let is_registered = |key: &BrokerKey, at| removals.status(table, key) == TableStatus::Registered(at);
        // A broker held by the guard is removed only by timeout, whatever the other nodes report.
        let is_kept = |key: &BrokerKey| leases.get(key).is_some_and(|lease| !guard.counts(lease.alive));
        let mut gone =
            disconnects.decide(now, &self.nodes, |key, at| is_registered(key, at) && !is_kept(key));
        if !removals.may_propose(now.running) {
            return Vec::new();
        }
        gone.extend(leases.expired(now.in_service));
        // A lease may lag behind the registration in the table.
        let gone = gone.iter().filter_map(|key| leases.get(key));
        gone.filter(|lease| is_registered(&lease.key, lease.incarnation)).cloned().collect()
    }

    /// Returns the leases of brokers whose ports are closed.
    fn refusing(&self, now: Now, table: &RouteInfo) -> Vec<Lease> {
        if !self.removals.may_propose(now.running) {
            return Vec::new();
        }
        let is_registered =
            |key: &BrokerKey, at| self.removals.status(table, key) == TableStatus::Registered(at);
        let ended = closed_ports::ended(&self.nodes).into_iter().filter(|(key, at)| is_registered(key, *at));
        ended
            .filter_map(|(key, at)| self.leases.get(key).filter(|lease| lease.incarnation == at))
            .cloned()
            .collect()
    }

    /// Returns the brokers that are gone, except those that the guard holds.
    fn admitted(&mut self, now: Now, table: &RouteInfo, guard: &mut Guard) -> Vec<Lease> {
        let gone = self.gone(now, table, guard);
        if gone.is_empty() {
            return gone;
        }
        let population = guard.count(self.leases.iter());
        let proposed = guard.count(self.removals.brokers.keys().filter_map(|key| self.leases.get(key)));
        let (go, held) = guard.admit(now.in_service, population, proposed, gone);
        for lease in held.iter().filter(|lease| lease.deadline() <= now.in_service) {
            self.leases.postpone(&lease.key, guard.kept_until(lease));
        }
        go
    }

    fn decide_removals(&mut self, now: Now, table: &RouteInfo, guard: &mut Guard) -> Option<Change> {
        let admitted = self.admitted(now, table, guard);
        // The guard is for faults of the network, which a refusal rules out.
        let (mut go, cause) = if admitted.is_empty() {
            (self.refusing(now, table), Some(Cause::Refused))
        } else {
            (admitted, None)
        };
        if go.is_empty() {
            return None;
        }
        go.truncate(REMOVALS_MAX);
        self.removals.propose(go.iter().map(|lease| (lease.key.clone(), lease.incarnation)));
        let brokers =
            go.iter().map(|lease| lease.removal(cause.unwrap_or_else(|| lease.cause(now)))).collect();
        Some(Change::RemoveBrokers(RemoveBrokers { brokers, decided_in_term: Some(self.term) }))
    }

    /// Returns a change that starts or ends the guard, if the table disagrees with the local state.
    fn decide_guard(&mut self, now: Now, table: &RouteInfo, guard: &Guard) -> Option<Change> {
        let active = guard.since.is_some();
        let is_recent = |(proposed, at)| proposed == active && now.running < at + PROPOSE_AGAIN_AFTER;
        if active == table.eviction_guard().is_some() || self.guard_proposed.is_some_and(is_recent) {
            return None;
        }
        self.guard_proposed = Some((active, now.running));
        Some(Change::SetEvictionGuard(SetEvictionGuard { active }))
    }

    /// Returns the brokers that would be removed if the guard did not hold them.
    pub(super) fn held(&self, now: Now, guard: &Guard) -> impl Iterator<Item = &BrokerKey> {
        let kept = self.leases.iter().filter(|lease| !guard.counts(lease.alive));
        let pending = &self.disconnects.pending;
        let held =
            kept.filter(move |lease| pending.contains_key(&lease.key) || lease.deadline() <= now.in_service);
        held.map(|lease| &lease.key)
    }
}
