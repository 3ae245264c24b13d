//! Drives one registration from arrival to reply.

mod reconcile;
mod reply;

use super::Registrar;
use super::received::ReceivedRegistration;
use super::topic_check::TopicCheck;
use crate::liveness::{RegistrationStatus, Strength};
use crate::namesrv::handlers::replies;
use crate::namesrv::service::Progress;
use crate::namesrv::service::sender::Sender;
use crate::namesrv::service::tally::Tally;
use crate::remoting::protocol::registration::RegistrationHeader;
use crate::remoting::protocol::{ReadOptions, Reply};
use bytes::Bytes;
use raft::RequestError;
use reconcile::Verdict;
use std::sync::Arc;
use storage::Position;
use storage::command::{DataVersion, MASTER_ID, Name, Registration};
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
    let mut accepted = sender.session.accepted();
    let was_settled = accepted.is_settled(&registrar.table(), &header.key);
    let tally = accepted.note_arrival(&header.key, sender.number).filter(|_| header.id == Some(MASTER_ID));
    drop(accepted);
    let pending = PendingRegistration {
        registrar: Arc::clone(registrar),
        must_parse: sender.session.take_ask_to_register() || tally.is_some(),
        tally: tally.map(Arc::new),
        was_settled,
        unregister_count: sender.session.unregister_count(),
        sender,
        received: ReceivedRegistration::new(header, body, deadline),
        options,
        deadline,
        conclusion: Conclusion::default(),
        has_restored_topic: false,
        has_changed: false,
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
    /// The connection was settled when the registration arrived.
    was_settled: bool,
    /// The registration brings back a deleted topic. Its topics may be outdated despite a new version, so it does not
    /// count as the broker's confirmation of the table.
    has_restored_topic: bool,
    conclusion: Conclusion,
    /// A proposal has changed the table.
    has_changed: bool,
    /// Set once a proposal may have taken effect. No later refusal can rule that out.
    unknown: Option<RequestError>,
}

/// Results of the last comparison with the table. The connection records them if the registration is accepted.
#[derive(Default)]
struct Conclusion {
    topic_check: TopicCheck,
    tally: Option<Tally>,
    /// The routed topics that the master lacks, if this registration has settled that.
    kept: Option<Vec<Name>>,
    data_version: DataVersion,
    /// A late registration is still accepted if the table already contains all of it.
    is_late: bool,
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
            if let Some(version) = self.received.leave_to_leader(&self.registrar).await {
                self.registrar.counters.known_by_leader.add_one();
                return self.unchanged(version);
            }
        }
        if let Err(reply) = self.received.check_crc() {
            return self.refuse(reply);
        }
        let _in_progress = self.received.mark_in_progress(&self.registrar);
        self.parse_and_apply().await
    }

    /// Parses the registration, and brings the table in line with it.
    async fn parse_and_apply(mut self) -> Progress {
        if let Err(reply) = self.received.charge(&self.registrar).await {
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
        self.look_for_twin(parsed.registration());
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

    /// Notes if the broker repeats itself, and the table has another version under its identity.
    fn look_for_twin(&self, sent: &Registration) {
        let (key, digest, table) = (self.received.key(), self.received.digest(), self.registrar.table());
        let is_replaced = table.live(key).is_some_and(|live| {
            (&live.broker, live.id) == (&sent.broker, sent.id) && live.data_version != sent.data_version
        });
        if is_replaced && self.sender.last_accepted(key).is_some_and(|last| last.digest == digest) {
            let session = &self.sender.session;
            self.registrar.twins.note(key, digest, session.ip, (session.id, self.sender.number));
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
            return self.accept(table.applied_index());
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
        let (session, key, table) = (&self.sender.session, self.received.key(), self.registrar.table());
        let noted = self.registrar.liveness.heartbeat_from(session.id, session.ip, key, strength, &table);
        noted.map_err(|_| Reply::busy())
    }
}
