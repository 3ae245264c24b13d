//! Drives one registration from arrival to reply.

use super::Registrar;
use super::mismatch::{Remedy, invalidation, without_topics};
use super::parsed::ParsedRegistration;
use super::received::ReceivedRegistration;
use crate::liveness::{RegistrationStatus, Strength};
use crate::namesrv::event_log::describe_conflict;
use crate::namesrv::handlers::{ReplyShape, broker, replies};
use crate::namesrv::service::late::{is_late_registration, is_superseded};
use crate::namesrv::service::proposer::refuse_late;
use crate::namesrv::service::reader::charged;
use crate::namesrv::service::sender::Sender;
use crate::namesrv::service::session::{Claim, Coverage};
use crate::namesrv::service::unlisted::Ticket;
use crate::namesrv::service::{Progress, revision_of, with_revision};
use crate::remoting::protocol::registration::RegistrationHeader;
use crate::remoting::protocol::{ReadOptions, Reply};
use crate::remoting::wire::codes::{request, result};
use crate::security::access::{self, AuditedRequest};
use bytes::Bytes;
use raft::RequestError;
use std::sync::Arc;
use storage::command::{Change, Name, Registration};
use storage::outcome::ConflictKind;
use storage::route_info::RegistrationCheck;
use storage::{ClusterVersion, Outcome, Position, RouteInfo};
use tokio::time::Instant;

/// How often one registration tries to drop unlisted topics while its group changes.
const DROP_ATTEMPTS: u32 = 8;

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
    let received = ReceivedRegistration::new(header, body);
    let census = received.join_census(registrar, &sender);
    let pending = PendingRegistration {
        registrar: Arc::clone(registrar),
        must_parse: sender.session.take_ask_to_register() || census.is_some(),
        census,
        unregister_count: sender.session.unregister_count(),
        sender,
        received,
        options,
        deadline,
        is_superseded: false,
        topic_count: None,
        remedy: None,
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
    /// The registration is late, but the table already contains all of it.
    is_superseded: bool,
    /// The node needs to know which topics the body lists, so its digest is not enough.
    must_parse: bool,
    /// The number of topics in the body, if it was parsed.
    topic_count: Option<usize>,
    /// Set if the last comparison found a mismatch.
    remedy: Option<Remedy>,
    census: Option<Ticket>,
    /// Set once a proposal may have taken effect. No later refusal can rule that out.
    unknown: Option<RequestError>,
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
        let parsed = if self.must_parse {
            self.received.parse_whole(&self.registrar).await
        } else if let Some(version) = self.received.known_at(&self.registrar) {
            // Another node applied it while this copy was waiting for the budget.
            self.received.release_charge();
            self.registrar.counters.known_digest.add_one();
            return self.unchanged(version);
        } else {
            self.received.parse(&self.registrar).await
        };
        let mut parsed = match parsed {
            Ok(parsed) => Arc::new(parsed),
            Err(reply) => return self.refuse(reply),
        };
        self.topic_count = Some(parsed.topic_count());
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

    /// Applies what the registration lists, and then drops what its census has found unlisted. If that fails, the
    /// next registration tries again.
    async fn reconcile(&mut self, parsed: &mut Arc<ParsedRegistration>) -> Result<Verdict, Reply> {
        let Some(ticket) = self.census.take() else { return self.compare_and_propose(parsed).await };
        let absent = self.received.count(&self.registrar, ticket.clone(), parsed).await;
        let mut attempts = 0;
        loop {
            attempts += 1;
            let verdict = self.compare_and_propose(parsed).await?;
            let version = match verdict {
                Verdict::Unchanged(at) | Verdict::Accepted(at) if !self.is_superseded => at,
                _ => return Ok(verdict),
            };
            if absent.is_empty() || self.sender.session.is_closed_by_peer() {
                return Ok(verdict);
            }
            if self.registrar.table().cluster_version() < ClusterVersion::SEVENTH {
                ticket.end();
                return Ok(verdict);
            }
            let removal = Box::new(without_topics(parsed.registration(), version, absent.clone()));
            match self.propose_difference(removal).await {
                Ok((Outcome::Done { .. }, at)) => {
                    ticket.end();
                    return Ok(Verdict::Accepted(at));
                }
                // A slave with the same period would be in the way of the next registration too.
                Ok((Outcome::Conflict { .. }, _)) if attempts < DROP_ATTEMPTS => {}
                _ => return Ok(verdict),
            }
        }
    }

    /// Proposes the difference from the table, retrying after each conflict or unknown outcome until the deadline.
    async fn compare_and_propose(&mut self, parsed: &mut Arc<ParsedRegistration>) -> Result<Verdict, Reply> {
        // A group version observed on the leader after this registration arrived.
        let mut at_leader = None;
        let mut has_invalidated = false;
        loop {
            let comparison = self.received.compare(&self.registrar, parsed, self.deadline).await?;
            let version = comparison.version;
            self.remedy = comparison.mismatch.map(|mismatch| {
                mismatch.remedy(
                    &self.sender,
                    &self.registrar.table(),
                    self.received.key(),
                    parsed.registration(),
                )
            });
            if self.remedy == Some(Remedy::Repair) && !has_invalidated {
                let change = Change::RegisterBroker(invalidation(parsed.registration(), version));
                has_invalidated = !matches!(self.propose(change).await?, (Outcome::Conflict { .. }, _));
                continue;
            }
            let difference = match comparison.check {
                // Another copy was applied first.
                RegistrationCheck::Unchanged if at_leader == Some(version) => {
                    self.registrar.counters.unchanged.add_one();
                    return Ok(Verdict::Accepted(version));
                }
                RegistrationCheck::Unchanged => return Ok(Verdict::Unchanged(version)),
                RegistrationCheck::Refused(outcome) if at_leader.is_some() => {
                    return Ok(Verdict::Refused(outcome));
                }
                RegistrationCheck::Refused(_) => {
                    self.catch_up().await?;
                    at_leader = Some(self.registrar.table().group_version(self.received.broker()));
                    continue;
                }
                RegistrationCheck::Differs(difference) => difference,
            };
            // Read after the comparison, so that anything applied later turns the difference into a conflict.
            let table = self.registrar.table();
            if is_late_registration(&self.sender, &table, &difference) {
                // What overtook this registration may be its own copy, which another node proposed.
                if table.group_version(self.received.broker()) != version && Instant::now() < self.deadline {
                    continue;
                }
                return self.drop_late(&table, &difference).map(|()| Verdict::Unchanged(version));
            }
            drop(table);
            let sets_all_topics = difference.topics.len() == parsed.registration().topics.len();
            match self.propose_difference(difference).await? {
                (Outcome::Conflict { group_version }, _) => {
                    self.registrar.counters.conflicts.add_one();
                    at_leader = Some(group_version);
                }
                (Outcome::Done { changed }, position) => {
                    if changed && self.remedy.is_none() {
                        self.received.remember(&self.registrar, position, parsed, sets_all_topics).await;
                    }
                    return Ok(Verdict::Accepted(position));
                }
                (outcome, _) => return Ok(Verdict::Refused(outcome)),
            }
        }
    }

    /// Discards a late registration. Succeeds only if the table already contains all of it.
    fn drop_late(&mut self, table: &RouteInfo, difference: &Registration) -> Result<(), Reply> {
        let key = self.received.key();
        if is_superseded(table, key, difference) {
            self.is_superseded = true;
            return Ok(());
        }
        self.registrar.counters.refused.add_one();
        Err(replies::of_failed_write(&refuse_late(&self.sender)))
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
        let change = if table.cluster_version() >= ClusterVersion::FOURTH && self.remedy.is_none() {
            Change::RegisterBrokerWithDigest(difference, self.received.digest())
        } else {
            Change::RegisterBroker(difference)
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
            Err(error @ RequestError::Unknown(_)) => {
                self.unknown = Some(error);
                self.catch_up().await?;
                let group_version = self.registrar.table().group_version(self.received.broker());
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
            RegistrationStatus::NotRegistered => self.catch_up().await,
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
        self.is_superseded = false;
        self.parse_and_apply().await
    }

    /// Waits until the table includes all acknowledged writes.
    async fn catch_up(&self) -> Result<(), Reply> {
        self.registrar
            .node
            .read_barrier(self.deadline)
            .await
            .map(drop)
            .map_err(|error| self.read_failed(&error))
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
    fn accept(self, revision: u64) -> Progress {
        if self.registrar.addresses.check(self.received.broker(), &self.received.key().address) {
            self.registrar.counters.implausible_addresses.add_one();
        }
        self.registrar.conflicts.accepted(self.received.key());
        let table = self.registrar.table();
        let key = self.received.key();
        if let Some(live) = table.live(key).filter(|_| !self.is_superseded) {
            let state_version = live.data_version.state_version;
            let claim = Claim {
                number: self.sender.number,
                id: live.id,
                state_version,
                revision,
                digest: self.received.digest(),
                coverage: self.coverage(&table),
            };
            self.sender.session.record_claim(key, claim);
        }
        let reply = charged(broker::registered(&table, key), &self.registrar.budgets);
        let reply = with_revision(reply, self.options, Some(revision));
        self.finish(reply)
    }

    fn coverage(&self, table: &RouteInfo) -> Coverage {
        let repeated =
            self.sender.claim(self.received.key()).filter(|last| last.digest == self.received.digest());
        match self.remedy {
            Some(Remedy::Repair | Remedy::Wait) => Coverage::Unknown,
            Some(Remedy::Ignore) => Coverage::Complete,
            None if self.topic_count >= Some(table.topic_count(self.received.broker())) => Coverage::Complete,
            None => repeated.map_or(Coverage::Unknown, |last| last.coverage.max(Coverage::Repeated)),
        }
    }

    fn refused_by_table(self, outcome: &Outcome, parsed: &ParsedRegistration) -> Progress {
        if *outcome == Outcome::Outdated {
            let claim = parsed.registration();
            if claim.id == storage::command::MASTER_ID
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
