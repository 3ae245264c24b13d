//! All liveness state as one synchronous state machine. The driver advances its clock before each input.
//! Nothing here waits, reads a clock or sends messages.

mod probes;

use super::clock::{InServiceClock, Now};
use super::closed_ports::ClosedPorts;
use super::disconnects::is_current;
use super::freezes::Freezes;
use super::guard::Guard;
use super::leader::Leader;
use super::messages::{
    BrokerCondition, Findings, Message, Reply, Report, ReportAnswer, SessionChange, TableStatus,
};
use super::peers::{PING_AFTER, Peers};
use super::removals::RemovalOutcome;
use super::replicas::{Heartbeat, Moment, Replicas, Survey};
use super::reporter::Reporter;
use super::sessions::{KeyedHasher, Sessions};
use super::{
    Close, ClosedBy, Counters, LivenessOptions, NodeStatus, RegistrationStatus, SessionId, SessionsFull,
    Strength, Totals,
};
use raft::{AppliedEntry, CONTACT_TIMEOUT, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::command::{Cause, Name};
use storage::outcome::{Event, RemovedBy};
use storage::route_info::BrokerKey;
use storage::{Change, Position, RouteInfo};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// If a broker gave up on a connection during this node's absence, the close follows its old heartbeats this soon.
const OLD_CLOSE_WITHIN: Duration = Duration::from_secs(1);
/// For how much in-service time a former leader reports the brokers that no node had heard. Its successor needs a second.
const HANDOVER_TIME: Duration = Duration::from_secs(3);

/// This node's table, if the node has a valid quorum lease and has applied an entry of its own term. It must
/// be read while the tracker is locked, so that a removal is visible in the table before it stops being in
/// flight.
pub(super) type LeaderTable<'a> = Option<&'a RouteInfo>;

/// A registration status, or the channel on which it will arrive.
pub(super) type Confirmation = Result<RegistrationStatus, oneshot::Receiver<RegistrationStatus>>;

#[derive(Debug)]
pub(super) struct Tracker {
    node_id: NodeId,
    keyed: KeyedHasher,
    pub(super) clock: InServiceClock,
    sessions: Sessions,
    replicas: Replicas,
    pub(super) freezes: Freezes,
    pub(super) closed_ports: ClosedPorts,
    /// When this node last stepped down, and since when no node had heard some brokers. Both are in-service times.
    handover: (Duration, Vec<(BrokerKey, Duration)>),
    /// See [`Tracker::note_first_heartbeat`].
    first_heartbeats: BTreeMap<SessionId, Now>,
    pub(super) reporter: Reporter,
    pub(super) peers: Peers,
    guard: Guard,
    /// Present while this node is the leader.
    pub(super) leader: Option<Leader>,
    term: u64,
    /// The index up to which liveness has processed the table.
    followed: u64,
    /// Like `followed`, but frozen after a long pause until the backlog has been read.
    followed_before_pause: u64,
    /// The last term in which this node was the leader.
    pub(super) led_term: Option<u64>,
    counters: Counters,
    /// Set when an event may have unblocked a decision.
    must_decide: bool,
}

impl Tracker {
    pub(super) fn new(options: &LivenessOptions, process: u64, now: Instant) -> Self {
        Self {
            node_id: options.node_id,
            keyed: KeyedHasher(process),
            clock: InServiceClock::new(now),
            sessions: Sessions::new(KeyedHasher(process), options.sessions_max),
            replicas: Replicas::default(),
            freezes: Freezes::default(),
            closed_ports: ClosedPorts::default(),
            handover: Default::default(),
            first_heartbeats: BTreeMap::new(),
            reporter: Reporter::new(process),
            peers: Peers::default(),
            guard: Guard::new(options),
            leader: None,
            term: 0,
            followed: 0,
            followed_before_pause: 0,
            led_term: None,
            counters: Counters::default(),
            must_decide: false,
        }
    }

    /// Returns the time until [`tick`](Self::tick) or [`poll`](Self::poll) has work that cannot wait for a
    /// regular tick.
    pub(super) fn due_in(&self) -> Option<Duration> {
        if self.must_decide { Some(Duration::ZERO) } else { self.reporter.due_in(self.clock.now) }
    }

    /// Sets the membership as `(id, is_voter)` pairs, including this node if it is a member.
    pub(super) fn set_members(&mut self, members: &[(NodeId, bool)]) {
        self.peers.set_members(self.node_id, members);
        if let Some(leader) = &mut self.leader {
            let lost = leader.nodes.set_members(self.clock.now, &self.peers);
            leader.leases.extend(self.clock.now.in_service, lost);
        }
    }

    /// Records a change of term or leader. `leads` is true if this node is the leader.
    pub(super) fn set_leadership(&mut self, term: u64, leader: Option<NodeId>, leads: bool) {
        self.keep_leading(leads.then_some(term));
        let other = leader.filter(|leader| *leader != self.node_id);
        if term != self.term || other != self.reporter.leader {
            self.term = self.term.max(term);
            self.reporter.begin(other);
        }
    }

    /// Steps down unless this node is the leader for `term`. First drops its own dismissed disconnects, so that
    /// they never reach a later leader.
    fn keep_leading(&mut self, term: Option<u64>) {
        let Some(leader) = &mut self.leader else { return };
        let dismissed = leader.nodes.take_dismissed(self.node_id);
        for broker in &dismissed {
            self.sessions.disconnects.remove(broker);
        }
        if let Some(former) = self.leader.take_if(|leader| Some(leader.term) != term)
            && former.unheard().is_some()
        {
            let unheard = former.leases.iter().filter(|lease| lease.is_unheard());
            let unheard = unheard.map(|lease| (lease.key.clone(), lease.idle_since())).collect();
            self.handover = (self.clock.now.in_service, unheard);
        }
    }

    /// Returns what the leader must know besides the sessions. Of two findings on a broker, the later one counts.
    fn findings(&self) -> Findings {
        let (now, (stepped_down, unheard)) = (self.clock.now, &self.handover);
        let unheard = if now.in_service < *stepped_down + HANDOVER_TIME { &unheard[..] } else { &[] };
        let unheard =
            unheard.iter().map(|(key, since)| (key.clone(), BrokerCondition::Unheard(now.idle_ms(*since))));
        self.closed_ports.findings(self.clock.real).chain(unheard).chain(self.freezes.findings()).collect()
    }

    /// Records that this node is currently the leader and holds a valid quorum lease. A new leader starts
    /// from its own full report.
    pub(super) fn lead(&mut self, term: u64, table: &RouteInfo) {
        self.clock.reach_leader();
        self.keep_leading(Some(term));
        if self.leader.is_none() && self.peers.are_known() {
            let now = self.clock.now;
            self.led_term = Some(term);
            let leader = self.leader.insert(Leader::new(now, self.node_id, term, self.keyed, table));
            leader.nodes.set_members(now, &self.peers);
            leader.replace(now, self.node_id, &self.sessions.full_report(now), true);
        }
    }

    /// Records a heartbeat on a local connection. After a REGISTER, `incarnation` is the registration in this
    /// node's table.
    pub(super) fn heartbeat(
        &mut self,
        session: SessionId,
        broker: &BrokerKey,
        strength: Strength,
        incarnation: Option<Position>,
    ) -> Result<(), SessionsFull> {
        let now = self.clock.now;
        let change = self.sessions.heartbeat(now, session, broker, strength, incarnation);
        self.counters.sessions_refused += u64::from(change.is_err());
        self.changed(change?);
        self.note_first_heartbeat(session);
        self.freezes.heartbeat(broker);
        self.closed_ports.heartbeat(broker);
        self.counters.heartbeats += 1;
        if let Some(leader) = &mut self.leader {
            leader.heartbeat(now, self.node_id, broker, 0);
        }
        Ok(())
    }

    fn moment(&self) -> Moment {
        Moment { real: self.clock.real, in_service: self.clock.now.in_service }
    }

    /// Records a controller heartbeat on a local connection.
    pub(super) fn replica_heartbeat(
        &mut self,
        session: SessionId,
        broker: &Name,
        heartbeat: Heartbeat,
    ) -> Result<(), SessionsFull> {
        let noted = self.replicas.heartbeat(self.moment(), session, broker, heartbeat);
        self.counters.sessions_refused += u64::from(noted.is_err());
        noted.map(|()| self.note_first_heartbeat(session))
    }

    /// Notes a connection's first heartbeat since a recovery, for as long as closes are distrusted.
    fn note_first_heartbeat(&mut self, session: SessionId) {
        let now = self.clock.now;
        if now.in_service < self.clock.trust_disconnects_after() && self.clock.is_undisturbed_since(now) {
            let first = self.first_heartbeats.entry(session).or_insert(now);
            if !self.clock.is_undisturbed_since(*first) {
                *first = now;
            }
        }
    }

    /// Returns what this node has seen of these controlled groups.
    pub(super) fn survey(&self, brokers: &[Name]) -> Survey {
        let mut groups = self.replicas.sightings(self.moment(), brokers);
        // Without a leader, idle times stand still, and would keep a hung master alive for as long as that lasts.
        if !self.clock.reached_leader_within(CONTACT_TIMEOUT) {
            groups.values_mut().flatten().for_each(|sighting| sighting.idle = sighting.age);
        }
        Survey { groups, in_service: self.clock.now.in_service_for(), is_partial: false }
    }

    /// Records that a local connection has closed. Returns whether a replica has thereby disconnected.
    pub(super) fn close(&mut self, session: SessionId, close: impl Into<Close>) -> bool {
        let (now, close) = (self.clock.now.in_service, close.into());
        let has_survived = self.first_heartbeats.remove(&session).is_some_and(|first| {
            self.clock.is_undisturbed_since(first) && now >= first.in_service + OLD_CLOSE_WITHIN
        });
        let trust_after = if has_survived { Duration::ZERO } else { self.clock.trust_disconnects_after() };
        let changes = self.sessions.close(session, close, trust_after);
        self.changed(changes);
        let by = if let Close::By(by) = close { by } else { ClosedBy::ThisNode };
        self.replicas.close(now, session, by, trust_after)
    }

    /// Passes local session changes to the leader.
    fn changed(&mut self, changes: impl IntoIterator<Item = SessionChange>) {
        for change in changes {
            if let Some(leader) = &mut self.leader {
                leader.change(self.clock.now, self.node_id, change);
                self.must_decide |= !leader.disconnects.pending.is_empty();
            } else {
                self.reporter.push(change);
            }
        }
    }

    /// Queries a broker's registration status for a REGISTER whose heartbeat was just recorded.
    pub(super) fn confirm(&mut self, broker: &BrokerKey, table: LeaderTable) -> Confirmation {
        let status = self.leader.as_ref().and_then(|leader| leader.confirm(table?, broker));
        status.ok_or_else(|| self.reporter.confirm(broker))
    }

    /// Returns whether the leader considers the broker unregistered, based only on local state.
    pub(super) fn is_not_registered(&self, broker: &BrokerKey, table: LeaderTable) -> bool {
        match self.leader.as_ref().zip(table).map(|(leader, table)| leader.removals.status(table, broker)) {
            Some(status) => !matches!(status, TableStatus::Registered(_)),
            None => self.sessions.not_registered.contains(broker),
        }
    }

    pub(super) fn has_session(&self, broker: &BrokerKey) -> bool {
        self.sessions.strength(broker).is_some()
    }

    /// Returns whether the broker has registered on a local connection that is still open.
    pub(super) fn has_strong_session(&self, broker: &BrokerKey) -> bool {
        self.sessions.strength(broker) == Some(Strength::Strong)
    }

    /// Returns the revision from before a long pause, while the node may still be draining the request backlog
    /// from that pause.
    pub(super) fn revision_before_pause(&self) -> Option<u64> {
        self.clock.is_reading_backlog().then_some(self.followed_before_pause)
    }

    /// Returns the messages that are due. The result of each must be passed to [`sent`](Self::sent).
    pub(super) fn poll(&mut self) -> Vec<(NodeId, Message)> {
        let now = self.clock.now;
        let leader = self.reporter.leader;
        let report = self.reporter.poll(now, &mut self.sessions);
        let report = report.map(|report| Message::of_report(report, self.findings()));
        self.counters.reports_sent += u64::from(report.is_some());
        let check = self.leader.as_ref().and_then(Leader::check);
        let ping = !self.clock.reached_leader_within(PING_AFTER);
        let others = self.peers.others.iter_mut().filter(|(to, _)| Some(**to) != leader);
        let others = others.filter_map(|(to, peer)| Some((*to, peer.poll(now, check, ping)?)));
        leader.zip(report).into_iter().chain(others).collect()
    }

    /// Handles the reply to a message, or its absence.
    pub(super) fn sent(&mut self, to: NodeId, message: &Message, reply: Option<Reply>) {
        let now = self.clock.now;
        if reply.is_some() {
            self.peers.answered(now, to);
            if self.peers.has_majority(now) {
                self.clock.reach_majority();
            }
        }
        let Some(report) = message.report() else {
            self.peers.others.entry(to).and_modify(|peer| peer.in_flight = false);
            return;
        };
        self.counters.reports_failed += u64::from(reply.is_none());
        if !self.reporter.finish(report) {
            return;
        }
        let Some(Reply::Report(ReportAnswer { accepted: true, leader })) = reply else {
            self.reporter.failed(now);
            return;
        };
        if let Some(answer) = leader.filter(|answer| answer.term >= self.term) {
            self.clock.reach_leader();
            self.sessions.answered(report, &answer);
            self.reporter.answered(answer);
        }
    }

    /// Handles a message from another node.
    pub(super) fn receive(&mut self, from: NodeId, message: Message, table: LeaderTable) -> Reply {
        match message {
            Message::Report(report) => {
                self.receive(from, Message::ReportWithFindings(report, Findings::new()), table)
            }
            Message::ReportWithFindings(report, findings) => {
                Reply::Report(self.receive_report(from, report, findings, table))
            }
            Message::SessionCheck(check) => {
                self.reporter.answer_check(from, check);
                Reply::Received
            }
            Message::Ping => Reply::Received,
            Message::Reserved4 | Message::Reserved6 => Reply::Refused,
            Message::Survey(brokers) => {
                let survey = self.survey(&brokers);
                let details = survey.details();
                Reply::Survey(survey, details)
            }
            Message::IdleTimes | Message::Held | Message::SoleSessions | Message::Unheard
                if self.leader.is_none() || table.is_none() =>
            {
                Reply::Refused
            }
            Message::Unconnected(mut brokers) => self.leader.as_ref().map_or(Reply::Refused, |leader| {
                brokers.retain(|broker| !leader.nodes.has_session(broker));
                Reply::Unconnected(brokers)
            }),
            Message::SoleSessions => Reply::SoleSessions(self.sole_sessions()),
            Message::Unheard => self.unheard().map_or(Reply::Refused, Reply::Unheard),
            Message::Held => Reply::Held(self.held().cloned().collect()),
            Message::IdleTimes => Reply::IdleTimes(self.observed_idle_times().into_iter().collect()),
        }
    }

    fn receive_report(
        &mut self,
        from: NodeId,
        report: Report,
        findings: Findings,
        table: LeaderTable,
    ) -> ReportAnswer {
        let now = self.clock.now;
        let refused = ReportAnswer { accepted: false, leader: None };
        let Some(leader) = self.leader.as_mut().filter(|_| from != self.node_id) else { return refused };
        let Some(brokers) = leader.receive(now, from, report) else {
            self.counters.report_gaps += 1;
            return refused;
        };
        leader.nodes.view(now, from).findings = findings;
        self.must_decide |= !leader.disconnects.pending.is_empty();
        ReportAnswer { accepted: true, leader: table.map(|table| leader.answer(from, &brokers, table)) }
    }

    /// Processes an applied entry. Returns the connections to close because one of their brokers expired.
    pub(super) fn applied(&mut self, entry: &AppliedEntry, table: &RouteInfo) -> Vec<SessionId> {
        let now = self.clock.now.in_service;
        let mut guarded = 0;
        let mut guard = None;
        let mut to_close = Vec::new();
        for event in &entry.events {
            let (cluster, address, cause) = match event {
                Event::BrokerRegistered { cluster, address, .. } => (cluster, address, None),
                Event::BrokerRemoved { cluster, address, cause, .. } => (cluster, address, Some(*cause)),
                Event::EvictionGuardChanged { active } => {
                    guard = Some(*active);
                    continue;
                }
                _ => continue,
            };
            let key = BrokerKey { cluster: cluster.clone(), address: address.clone() };
            // Do not count removals again when they are replayed at startup.
            let cause = cause.filter(|_| !entry.replay);
            let expired = matches!(cause, Some(RemovedBy::Removal(Cause::Expired { .. })));
            let disconnected = cause == Some(RemovedBy::Removal(Cause::Disconnected));
            self.counters.expired += u64::from(expired);
            self.counters.disconnected +=
                u64::from(disconnected || cause == Some(RemovedBy::Removal(Cause::Refused)));
            if let Some(leader) = &mut self.leader {
                // Count the broker before its lease is dropped.
                guarded += self.guard.count(leader.leases.get(&key).filter(|_| expired || disconnected));
                leader.leases.follow(now, &key, table.live(&key));
            } else if self.guard.since.is_none() {
                // Only the leader knows which brokers have been alive since the guard started.
                guarded += usize::from(expired || disconnected);
            }
            if table.live(&key).is_none() {
                self.sessions.departed.remove(&key);
                to_close.extend(self.sessions.connections_of(&key).filter(|_| expired));
            }
        }
        self.followed(entry.id.index, table);
        if guarded > 0 {
            let population = self.leader.as_ref().map(|leader| self.guard.count(leader.leases.iter()));
            self.guard.applied(now, guarded, population.unwrap_or(table.live_brokers().len()));
        }
        if let Some(active) = guard {
            self.guard.follow(now, active);
        }
        to_close
    }

    /// Syncs with the whole table, at startup and after missed entries.
    pub(super) fn follow_all(&mut self, table: &RouteInfo) {
        let now = self.clock.now.in_service;
        if let Some(leader) = &mut self.leader {
            let before: Vec<_> = leader.leases.iter().map(|lease| lease.key.clone()).collect();
            for key in before.iter().chain(table.live_brokers().map(|(key, _)| key)) {
                leader.leases.follow(now, key, table.live(key));
            }
        } else {
            self.guard.follow(now, table.eviction_guard().is_some());
        }
        self.followed(table.applied_index(), table);
    }

    /// Records that all entries up to `index` have been processed. Only pending disconnects and in-flight
    /// removals can be waiting for that.
    fn followed(&mut self, index: u64, table: &RouteInfo) {
        self.followed = self.followed.max(index);
        if !self.clock.is_reading_backlog() {
            self.followed_before_pause = self.followed;
        }
        if let Some(leader) = &mut self.leader {
            self.must_decide |= !leader.disconnects.pending.is_empty() || !leader.removals.brokers.is_empty();
            leader.removals.applied(index);
        }
        self.sessions.disconnects.retain(|key, at| is_current(table, self.followed, key, *at));
        self.freezes.follow(table);
    }

    /// Runs the leader's timers and decisions. Returns the term and the changes to propose in it.
    pub(super) fn tick(&mut self, table: LeaderTable) -> Option<(u64, Vec<Change>)> {
        self.must_decide = false;
        let findings = self.leader.is_some().then(|| self.findings())?;
        let leader = self.leader.as_mut()?;
        leader.tick(self.clock.now, &mut self.guard);
        let table = table?;
        // Answer requests that were waiting for a previous leader or for a removal to finish.
        self.reporter.answer_requests(|broker| leader.confirm(table, broker));
        leader.nodes.view(self.clock.now, self.node_id).findings = findings;
        Some((leader.term, leader.decide(self.clock.now, table, &mut self.guard)))
    }

    /// Records the outcome of a removal proposal.
    pub(super) fn proposed(&mut self, term: u64, end: RemovalOutcome) {
        self.counters.removals_retried += u64::from(!matches!(end, RemovalOutcome::Applied(_)));
        if let Some(leader) = self.leader.as_mut().filter(|leader| leader.term == term) {
            leader.removals.ended(self.clock.now.running, end);
            leader.removals.applied(self.followed);
        }
    }

    /// Returns the milliseconds since each broker's last heartbeat: cluster-wide on the leader, and local
    /// otherwise.
    pub(super) fn idle_times(&self) -> BTreeMap<BrokerKey, u64> {
        let idle = |key: &BrokerKey, since| (key.clone(), self.clock.now.idle_ms(since));
        match &self.leader {
            Some(leader) => leader.leases.iter().map(|lease| idle(&lease.key, lease.idle_since())).collect(),
            None => self.sessions.iter().map(|(key, since)| idle(key, since)).collect(),
        }
    }

    /// Like [`Self::idle_times`], but only for the brokers that were really heard, as reports show them. In-service time
    /// stands still without a majority, so any other node goes by its own connections and its running time.
    pub(super) fn observed_idle_times(&self) -> BTreeMap<BrokerKey, u64> {
        let now = self.clock.now;
        let Some(leader) = self.leader.as_ref().filter(|_| self.clock.is_in_service()) else {
            let silences = self.sessions.silences(now);
            return silences.map(|(key, silence)| (key.clone(), silence.as_millis() as u64)).collect();
        };
        // A new leader has heard nobody until the nodes have reported.
        let has_reports = leader.unheard().is_some();
        let heard = leader.leases.iter().filter(|lease| !(has_reports && lease.is_unheard()));
        heard.map(|lease| (lease.key.clone(), now.idle_ms(lease.idle_since()))).collect()
    }

    pub(super) fn unheard(&self) -> Option<u64> {
        self.leader.as_ref().filter(|_| self.clock.is_in_service())?.unheard()
    }

    pub(super) fn other_nodes(&self) -> Vec<NodeStatus> {
        let nodes = self.leader.iter().flat_map(|leader| leader.nodes.status(self.clock.now));
        nodes.filter(|status| status.node != self.node_id).collect()
    }

    /// Returns the brokers that the guard is holding. Empty except on the leader. Scans the brokers only while
    /// the guard is active.
    fn held(&self) -> impl Iterator<Item = &BrokerKey> {
        let leader = self.leader.iter().filter(|_| self.guard.since.is_some());
        leader.flat_map(|leader| leader.held(self.clock.now, &self.guard))
    }

    /// Returns the held brokers, or `None` if this node is not the leader.
    pub(super) fn held_if_leading(&self) -> Option<Vec<BrokerKey>> {
        self.leader.is_some().then(|| self.held().cloned().collect())
    }

    /// Returns the brokers that have stayed at one of several ready nodes. Empty except on the leader.
    pub(super) fn sole_sessions(&self) -> Vec<(BrokerKey, NodeId)> {
        self.leader.iter().flat_map(|leader| leader.sole_sessions.lasting(self.clock.now.running)).collect()
    }

    /// Returns the guard's status and the counters.
    pub(super) fn totals(&self) -> Totals {
        let held = self.held().count();
        let counters = Counters { pauses: self.clock.pauses, ..self.counters };
        Totals { guard: self.guard.status(self.clock.now.in_service, held), counters }
    }
}
