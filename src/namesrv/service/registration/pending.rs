//! Drives one registration from arrival to reply.

use super::Registrar;
use super::decision::{Situation, Step, decide};
use super::findings::Findings;
use super::parsed::ParsedRegistration;
use super::received::ReceivedRegistration;
use crate::liveness::{RegistrationStatus, Strength};
use crate::namesrv::event_log::describe_conflict;
use crate::namesrv::handlers::{ReplyShape, broker, replies};
use crate::namesrv::service::claims::Claim;
use crate::namesrv::service::proposer::refuse_late;
use crate::namesrv::service::reader::charged;
use crate::namesrv::service::sender::Sender;
use crate::namesrv::service::tally::{Count, Tally};
use crate::namesrv::service::{Progress, revision_of, with_revision};
use crate::remoting::protocol::registration::RegistrationHeader;
use crate::remoting::protocol::{ReadOptions, Reply};
use crate::remoting::wire::codes::{request, result};
use crate::security::access::{self, AuditedRequest};
use bytes::Bytes;
use raft::RequestError;
use std::sync::Arc;
use storage::command::{Change, MASTER_ID, Name, Registration};
use storage::deliberate_bug::Bug;
use storage::outcome::ConflictKind;
use storage::route_info::BrokerLiveInfo;
use storage::{ClusterVersion, Outcome, Position};
use tokio::time::Instant;

/// A newly received registration.
pub(in crate::namesrv::service) struct Arrival {
    pub(in crate::namesrv::service) sender: Sender,
    pub(in crate::namesrv::service) header: RegistrationHeader,
    pub(in crate::namesrv::service) body: Bytes,
    pub(in crate::namesrv::service) options: ReadOptions,
    pub(in crate::namesrv::service) deadline: Instant,
}

/// Starts processing a registration.
pub(in crate::namesrv::service) fn begin(registrar: &Arc<Registrar>, arrival: Arrival) -> Progress {
    let Arrival { sender, header, body, options, deadline } = arrival;
    let mut claims = sender.session.claims();
    let was_settled = claims.is_settled(&registrar.table(), &header.key);
    let tally = claims.begin(&header.key, sender.number).filter(|_| header.id == Some(MASTER_ID));
    drop(claims);
    let pending = PendingRegistration {
        registrar: Arc::clone(registrar),
        must_parse: sender.session.take_ask_to_register() || tally.is_some(),
        tally: tally.map(Arc::new),
        may_repair: !was_settled,
        unregister_count: sender.session.unregister_count(),
        sender,
        received: ReceivedRegistration::new(header, body),
        options,
        deadline,
        conclusion: Conclusion::default(),
        has_restored_topic: false,
        unknown: None,
    };
    // A large body may have to wait, and may end up with SYSTEM_BUSY. Most brokers send no other heartbeat,
    // and must not expire just because this node is overloaded.
    if pending.received.is_large()
        && registrar.table().live(pending.received.key()).is_some()
        && let Err(busy) = pending.heartbeat(Strength::Weak)
    {
        return pending.refuse(busy);
    }
    Progress::Ordered(Box::pin(pending.check_digest()))
}

/// A registration that has not been answered yet.
struct PendingRegistration {
    registrar: Arc<Registrar>,
    sender: Sender,
    received: ReceivedRegistration,
    options: ReadOptions,
    deadline: Instant,
    /// The number of UNREGISTER requests that preceded the registration on its connection.
    unregister_count: u64,
    /// The node needs to know which topics the body lists, so its digest is not enough.
    must_parse: bool,
    /// The connection's tally, without this registration.
    tally: Option<Arc<Tally>>,
    /// A registration repairs at most once, and not if it follows a settled one: of two tables under one version, the
    /// first counts until the broker repeats the second.
    may_repair: bool,
    /// A broker can send an old table under the version that follows a deletion, so this calls for another look.
    has_restored_topic: bool,
    conclusion: Conclusion,
    /// Set once a proposal may have taken effect. No later refusal can rule that out.
    unknown: Option<RequestError>,
}

/// What the last comparison leaves to the connection, if the registration is accepted.
#[derive(Default)]
struct Conclusion {
    findings: Findings,
    tally: Option<Tally>,
    /// The registration is late, but the table already contains all of it.
    is_superseded: bool,
}

/// The result of reconciling a registration with the table.
enum Verdict {
    /// The registration changes nothing at this group version, subject to the leader's confirmation.
    Unchanged(Position),
    /// The leader has confirmed that the table matches the registration at this position.
    Accepted(Position),
    /// The table refuses the registration.
    Refused(Outcome),
}

impl PendingRegistration {
    /// Takes the fast path if this node or the leader recognizes the body digest as a no-op.
    async fn check_digest(self) -> Progress {
        if let Err(reply) = self.received.check_key() {
            return self.refuse(reply);
        }
        if !self.must_parse {
            if let Some(version) = self.received.known_at(&self.registrar) {
                self.registrar.counters.known_digest.add_one();
                return self.unchanged(version);
            }
            if let Some(version) = self.received.ask_leader(&self.registrar, self.deadline).await {
                self.registrar.counters.known_by_leader.add_one();
                return self.unchanged(version);
            }
        }
        if let Err(reply) = self.received.check_crc() {
            return self.refuse(reply);
        }
        let _in_progress = self.received.begin(&self.registrar);
        self.parse_and_apply().await
    }

    /// Parses the registration, and brings the table in line with it.
    async fn parse_and_apply(mut self) -> Progress {
        if let Err(reply) = self.received.charge(&self.registrar, self.deadline).await {
            return self.refuse(reply);
        }
        if !self.must_parse
            && let Some(version) = self.received.known_at(&self.registrar)
        {
            // Another node applied it while this copy was waiting for the budget.
            self.received.release_charge();
            self.registrar.counters.known_digest.add_one();
            return self.unchanged(version);
        }
        let mut parsed = match self.received.parse(&self.registrar).await {
            Ok(parsed) => Arc::new(parsed),
            Err(reply) => return self.refuse(reply),
        };
        self.received.release_charge_if_mostly_skipped(&parsed);
        match self.reconcile(&mut parsed).await {
            Ok(Verdict::Unchanged(version)) => {
                self.received.release_charge();
                self.registrar.counters.unchanged.add_one();
                self.unchanged(version)
            }
            Ok(Verdict::Accepted(position)) => {
                // Proposing already opened the session, so this cannot fail.
                let _ = self.heartbeat(Strength::Strong);
                self.accept(position.index)
            }
            Ok(Verdict::Refused(outcome)) => self.refused_by_table(&outcome, &parsed),
            Err(reply) => self.finish(reply),
        }
    }

    /// Compares the registration with the table and executes the resulting step, until one ends it.
    async fn reconcile(&mut self, parsed: &mut Arc<ParsedRegistration>) -> Result<Verdict, Reply> {
        let mut at_leader = None;
        loop {
            let comparison = self.received.compare(&self.registrar, parsed, self.deadline).await?;
            let (version, findings) = (comparison.version, comparison.findings);
            let Count { tally, unlisted } = self.count(findings, parsed).await?;
            self.conclusion = Conclusion { findings, tally, is_superseded: false };
            self.has_restored_topic |= findings.restores_topic;
            let is_drop_due = !unlisted.is_empty();
            let step = decide(
                comparison,
                Situation {
                    sender: &self.sender,
                    key: self.received.key(),
                    sent: parsed.registration(),
                    table: &self.registrar.table(),
                    at_leader,
                    may_repair: self.may_repair,
                    unlisted,
                    has_time: Instant::now() < self.deadline,
                },
            );
            match step {
                Step::Accept => {
                    self.registrar.counters.unchanged.add_one();
                    return Ok(Verdict::Accepted(version));
                }
                Step::Confirm => return Ok(Verdict::Unchanged(version)),
                Step::ConfirmSuperseded => {
                    self.conclusion.is_superseded = true;
                    return Ok(Verdict::Unchanged(version));
                }
                Step::RefuseLate => {
                    self.registrar.counters.refused.add_one();
                    return Err(replies::of_failed_write(&refuse_late(&self.sender)));
                }
                Step::Refuse(outcome) => return Ok(Verdict::Refused(outcome)),
                Step::CatchUp => at_leader = Some(self.catch_up().await?),
                Step::CompareAgain => {}
                Step::Invalidate(invalidation) => {
                    let (outcome, _) = self.propose(Change::RegisterBroker(invalidation)).await?;
                    self.may_repair = matches!(outcome, Outcome::Conflict { .. });
                }
                Step::Apply(difference) => match self.apply(difference, parsed).await? {
                    (Outcome::Conflict { group_version }, _) => at_leader = Some(group_version),
                    (Outcome::Done { .. }, position) if is_drop_due => at_leader = Some(position),
                    (Outcome::Done { .. }, position) => return Ok(Verdict::Accepted(position)),
                    (outcome, _) => return Ok(Verdict::Refused(outcome)),
                },
                Step::Drop(removal) => match self.propose_difference(removal).await {
                    Ok((Outcome::Conflict { .. }, _)) => {}
                    Ok((Outcome::Done { changed: true }, position)) => at_leader = Some(position),
                    // The registration itself can still succeed, and opens a new tally.
                    _ => self.tally = None,
                },
            }
        }
    }

    async fn count(&self, findings: Findings, parsed: &Arc<ParsedRegistration>) -> Result<Count, Reply> {
        let opens = findings.lacks_topics
            && !(Bug::TallyNeedsReconnect.is_on() && self.sender.claim(self.received.key()).is_some());
        if findings.lists_all || (self.tally.is_none() && !opens) {
            return Ok(Count::default());
        }
        ReceivedRegistration::count(&self.registrar, self.tally.clone(), parsed).await
    }

    /// Proposes a difference, and remembers the body if that changes the table.
    async fn apply(
        &mut self,
        difference: Box<Registration>,
        parsed: &Arc<ParsedRegistration>,
    ) -> Result<(Outcome, Position), Reply> {
        let sets_all_topics = difference.topics == parsed.registration().topics;
        let (outcome, position) = self.propose_difference(difference).await?;
        match outcome {
            Outcome::Conflict { .. } => self.registrar.counters.conflicts.add_one(),
            Outcome::Done { changed: true } => {
                let findings = self.conclusion.findings;
                self.received.remember(&self.registrar, position, parsed, sets_all_topics, findings).await;
            }
            _ => {}
        }
        Ok((outcome, position))
    }

    async fn propose_difference(
        &mut self,
        difference: Box<Registration>,
    ) -> Result<(Outcome, Position), Reply> {
        let table = self.registrar.table();
        let key = self.received.key();
        if table.settings().delete_topic_with_broker_registration {
            self.registrar.flapping.check(key, &difference);
        }
        self.registrar.counters.differences.add_one();
        let change = match self.received.digest_without_doubt(self.conclusion.findings) {
            Some(digest) if table.cluster_version() >= ClusterVersion::FOURTH => {
                Change::RegisterBrokerWithDigest(difference, digest)
            }
            _ => Change::RegisterBroker(difference),
        };
        drop(table);
        let proposed = self.propose(change).await;
        if matches!(proposed, Ok((Outcome::Done { changed: true }, _))) {
            self.audit_change();
        }
        proposed
    }

    /// Returns once this node has applied the outcome, so after a conflict the table has the new group
    /// version.
    ///
    /// An unknown outcome becomes a conflict, because brokers do not retry. The change carries its group version, so
    /// it applies at most once, and the next comparison shows whether it has.
    async fn propose(&mut self, change: Change) -> Result<(Outcome, Position), Reply> {
        // The broker is alive, whatever the outcome of the proposal.
        self.heartbeat(Strength::Weak)?;
        match self.registrar.proposer.propose(&self.sender, change, self.deadline).await {
            Ok(done) => Ok((done.outcome, done.position)),
            Err(error @ RequestError::Unknown(_)) if !Bug::UnknownOutcomeIsFinal.is_on() => {
                self.unknown = Some(error);
                let group_version = self.catch_up().await?;
                Ok((Outcome::Conflict { group_version }, group_version))
            }
            Err(error) => {
                self.registrar.counters.no_leader.add_one();
                Err(replies::of_failed_write(&error))
            }
        }
    }

    /// Treats a no-op registration as a heartbeat, and has the leader confirm that the broker is registered.
    fn unchanged(self, version: Position) -> Progress {
        if let Err(busy) = self.heartbeat(Strength::Strong) {
            return self.refuse(busy);
        }
        Progress::Concurrent(Box::pin(self.confirm(version)))
    }

    async fn confirm(self, version: Position) -> Progress {
        let status = tokio::select! {
            biased;
            status = self.registrar.liveness.confirm(self.received.key(), self.deadline) => status,
            () = self.registrar.node.leaderless() => RegistrationStatus::NotNow,
        };
        let caught_up = match status {
            RegistrationStatus::Registered { applied, .. } => self.wait_applied(applied).await,
            RegistrationStatus::NotRegistered => self.catch_up().await.map(drop),
            RegistrationStatus::NotNow => {
                self.registrar.counters.no_leader.add_one();
                Err(Reply::error("no leader confirmed the registration in time"))
            }
        };
        if let Err(reply) = caught_up {
            return self.finish(reply);
        }
        // The registration may need to undo a change applied in the meantime, such as a topic deletion.
        let table = self.registrar.table();
        let is_confirmed = matches!(status, RegistrationStatus::Registered { .. })
            && table.live(self.received.key()).is_some()
            && table.group_version(self.received.broker()) == version;
        if is_confirmed {
            return self.accept(revision_of(&table));
        }
        Progress::Ordered(Box::pin(self.start_over()))
    }

    /// Starts over because the table changed while waiting for the leader.
    async fn start_over(mut self) -> Progress {
        // A later UNREGISTER may have been applied by now, and proposing would resurrect a stopped broker.
        if self.sender.session.unregister_count() != self.unregister_count {
            return self
                .finish(Reply::error("the broker unregistered while its registration was in progress"));
        }
        self.conclusion = Conclusion::default();
        self.parse_and_apply().await
    }

    /// Waits until the table includes all acknowledged writes, and returns the group version.
    async fn catch_up(&self) -> Result<Position, Reply> {
        self.registrar.node.read_barrier(self.deadline).await.map_err(|error| self.read_failed(&error))?;
        Ok(self.registrar.table().group_version(self.received.broker()))
    }

    async fn wait_applied(&self, index: u64) -> Result<(), Reply> {
        self.registrar.node.wait_applied(index, self.deadline).await.map_err(|error| self.read_failed(&error))
    }

    fn read_failed(&self, error: &raft::ReadError) -> Reply {
        self.registrar.counters.no_leader.add_one();
        replies::of_read_error(error)
    }

    fn heartbeat(&self, strength: Strength) -> Result<(), Reply> {
        let noted = self.registrar.liveness.heartbeat(self.sender.session.id, self.received.key(), strength);
        noted.map_err(|_| Reply::busy())
    }
}

// Replies, and the counters and logs that go with them.
impl PendingRegistration {
    /// Replies with success. The table contains the registration at `revision`.
    fn accept(mut self, revision: u64) -> Progress {
        if self.registrar.addresses.check(self.received.broker(), &self.received.key().address) {
            self.registrar.counters.implausible_addresses.add_one();
        }
        self.registrar.conflicts.accepted(self.received.key());
        let table = self.registrar.table();
        if let Some(live) = table.live(self.received.key()).filter(|_| !self.conclusion.is_superseded) {
            self.record_claim(live, revision);
        }
        let reply = charged(broker::registered(&table, self.received.key()), &self.registrar.budgets);
        let reply = with_revision(reply, self.options, Some(revision));
        self.finish(reply)
    }

    fn record_claim(&mut self, live: &BrokerLiveInfo, revision: u64) {
        let (key, digest) = (self.received.key(), self.received.digest());
        let Conclusion { findings, tally, .. } = std::mem::take(&mut self.conclusion);
        // A broker sends the same bytes twice in a row only with all of its topics.
        let is_whole = findings.lists_all || self.sender.claim(key).is_some_and(|last| last.digest == digest);
        let is_settled = (is_whole && !findings.leave_doubt() && !self.has_restored_topic)
            || (Bug::SecondTableIsIgnored.is_on() && findings.mismatch.is_some() && !self.may_repair);
        let state_version = live.data_version.state_version;
        let claim =
            Claim { number: self.sender.number, id: live.id, state_version, revision, digest, is_settled };
        // Release the old tally's charge first.
        self.tally = None;
        let tally =
            tally.filter(|_| !is_settled).and_then(|tally| tally.charged(&self.registrar.tallied_names));
        self.sender.session.record_claim(key, claim, tally);
    }

    fn refused_by_table(self, outcome: &Outcome, parsed: &ParsedRegistration) -> Progress {
        if *outcome == Outcome::Outdated {
            let claim = parsed.registration();
            if claim.id == MASTER_ID
                && let Some(why) =
                    self.registrar.controller.explain_rejected_master(&claim.broker, &claim.address)
            {
                return self.refuse(Reply::error(why));
            }
            self.registrar.counters.outdated.add_one();
            self.log_holder(parsed.registration().id);
            let reply = broker::registration_lost(&self.registrar.table());
            let reply = charged(reply, &self.registrar.budgets);
            return self.finish(reply);
        }
        self.refuse(replies::of_outcome(outcome, ReplyShape::Registration))
    }

    /// Logs which broker holds the id that this registration failed to claim.
    fn log_holder(&self, id: i64) {
        let broker = self.received.broker();
        let claimant = &self.received.key().address;
        let table = self.registrar.table();
        let holder = table.group(broker).and_then(|group| group.address(id)).cloned().unwrap_or_default();
        if self.registrar.conflicts.lost(self.received.key(), &holder) {
            let what = describe_conflict(ConflictKind::StateVersion);
            tracing::warn!(%broker, id, %holder, %claimant, "conflict: {what}");
        }
    }

    fn refuse(self, reply: Reply) -> Progress {
        self.registrar.counters.refused.add_one();
        self.finish(reply)
    }

    /// Every registration ends here.
    fn finish(self, reply: Reply) -> Progress {
        self.registrar.proposer.record_answer(&self.sender);
        let unknown = self.unknown.filter(|_| reply.code != result::SUCCESS);
        Progress::Done(unknown.map_or(reply, |error| replies::of_failed_write(&error)))
    }

    /// Audits a successful change, since only this code can tell it from a heartbeat. The server audits
    /// failures.
    fn audit_change(&self) {
        let user = self.sender.user.as_deref().unwrap_or_default();
        let code = request::REGISTER_BROKER.to_string();
        let request =
            AuditedRequest::new(user, Name::clone(&self.sender.session.peer), &code, self.received.broker());
        self.registrar.audit.record(request, access::Verdict::Allowed, result::SUCCESS, "");
    }
}
