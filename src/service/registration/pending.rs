//! One registration, from its arrival to its reply.

mod reply;

use super::parsed::ParsedRegistration;
use super::received::ReceivedRegistration;
use super::registrar::Registrar;
use crate::handlers::replies;
use crate::liveness::{RegistrationStatus, Strength};
use crate::protocol::registration::RegistrationHeader;
use crate::protocol::{ReadOptions, Reply};
use crate::service::progress::Progress;
use crate::service::session::Session;
use bytes::Bytes;
use std::sync::Arc;
use storage::command::{Change, Name, Registration};
use storage::route_info::{BrokerLiveInfo, RegistrationCheck};
use storage::{ClusterVersion, Outcome, Position};
use tokio::time::Instant;

/// How often a registration is compared with the table before it is proposed whole.
const COMPARISONS_MAX: u32 = 2;

/// A registration as it arrives.
pub(in crate::service) struct Arrival {
    pub(in crate::service) session: Arc<Session>,
    pub(in crate::service) user: Option<Name>,
    pub(in crate::service) header: RegistrationHeader,
    pub(in crate::service) body: Bytes,
    pub(in crate::service) options: ReadOptions,
    pub(in crate::service) deadline: Instant,
    /// The revision when the first bytes of its frame came, if the frame took more than one read.
    pub(in crate::service) begun_at: Option<u64>,
}

/// Begins a registration.
pub(in crate::service) fn begin(registrar: &Arc<Registrar>, arrival: Arrival) -> Progress {
    let Arrival { session, user, header, body, options, deadline, begun_at } = arrival;
    let pending = PendingRegistration {
        registrar: Arc::clone(registrar),
        unregister_count: session.unregister_count(),
        session,
        user,
        found: registrar.table().live(&header.key).cloned(),
        received: ReceivedRegistration::new(header, body),
        options,
        deadline,
        conflicts: 0,
        begun_at,
    };
    // A large body may wait, and get SYSTEM_BUSY in the end. Most brokers send no other heartbeat, and must not expire since
    // this node is overloaded.
    if pending.found.is_some()
        && pending.received.is_large()
        && let Err(busy) = pending.heartbeat(Strength::Weak)
    {
        return pending.refuse(busy);
    }
    Progress::Ordered(Box::pin(pending.check_digest()))
}

/// A registration without a reply yet.
struct PendingRegistration {
    registrar: Arc<Registrar>,
    session: Arc<Session>,
    /// The user whose signature it has.
    user: Option<Name>,
    received: ReceivedRegistration,
    options: ReadOptions,
    deadline: Instant,
    /// UNREGISTER requests that had come over the connection before it.
    unregister_count: u64,
    /// Times that the group version changed while the leader confirmed it.
    conflicts: u32,
    /// What the table had of its broker when this registration arrived.
    found: Option<BrokerLiveInfo>,
    /// See [`Arrival::begun_at`].
    begun_at: Option<u64>,
}

impl PendingRegistration {
    /// Finds out whether this node or the leader knows that the body digest changes nothing.
    async fn check_digest(self) -> Progress {
        if let Err(reply) = self.received.check_key() {
            return self.refuse(reply);
        }
        if let Some(version) = self.received.known_at(&self.registrar) {
            self.registrar.counters.known_digest.add_one();
            return self.unchanged(version);
        }
        if let Some(known) = self.received.ask_leader(&self.registrar, self.deadline).await {
            self.registrar.counters.known_by_leader.add_one();
            // Only a broker that was found has had a session here meanwhile, which holds it against a disconnect elsewhere.
            return if known.is_new && self.found.is_some() {
                self.already_applied()
            } else {
                self.unchanged(known.version)
            };
        }
        if let Err(reply) = self.received.check_crc() {
            return self.refuse(reply);
        }
        let _in_progress = self.received.begin(&self.registrar);
        self.compare_and_propose().await
    }

    /// Parses the registration and compares it with the table; proposes the difference.
    async fn compare_and_propose(mut self) -> Progress {
        if let Err(reply) = self.received.charge(&self.registrar, self.deadline).await {
            return self.refuse(reply);
        }
        // Another node may have registered it while it waited for room.
        if let Some(version) = self.received.known_at(&self.registrar) {
            self.received.give_back();
            self.registrar.counters.known_digest.add_one();
            return self.unchanged(version);
        }
        let mut parsed = match self.received.parse(&self.registrar).await {
            Ok(parsed) => Arc::new(parsed),
            Err(reply) => return self.refuse(reply),
        };
        self.received.give_back_skipped(&parsed);
        let mut at_leader = None;
        for _ in 0..COMPARISONS_MAX {
            let comparison = match self.received.compare(&self.registrar, &mut parsed, self.deadline).await {
                Ok(comparison) => comparison,
                Err(reply) => return Progress::Done(reply),
            };
            // After the comparison: a later one that is applied from here on makes the difference a conflict.
            if self.is_superseded(&parsed) {
                return self.already_applied();
            }
            let difference = match comparison.check {
                // Another copy of it was faster. The leader has just answered with this very state: that confirms it.
                RegistrationCheck::Unchanged if at_leader == Some(comparison.version) => {
                    self.registrar.counters.unchanged.add_one();
                    self.session_is_strong();
                    return self.accept(Some(comparison.version.index));
                }
                RegistrationCheck::Unchanged => {
                    drop(parsed);
                    self.received.give_back();
                    self.registrar.counters.unchanged.add_one();
                    return self.unchanged(comparison.version);
                }
                RegistrationCheck::Refused(outcome) => return self.refused_by_table(&outcome, &parsed),
                RegistrationCheck::Differs(difference) => *difference,
            };
            if self.registrar.table().settings().delete_topic_with_broker_registration {
                self.registrar.flapping.check(self.received.key(), &difference);
            }
            self.registrar.counters.differences.add_one();
            match self.propose(difference).await {
                Ok((Outcome::Conflict { group_version }, _)) => {
                    self.registrar.counters.conflicts.add_one();
                    at_leader = Some(group_version);
                    let index = group_version.index;
                    if let Err(error) = self.registrar.node.wait_applied(index, self.deadline).await {
                        self.registrar.counters.no_leader.add_one();
                        return Progress::Done(replies::of_read_error(&error));
                    }
                }
                Ok((Outcome::Done { changed: true }, position)) => {
                    return self.difference_applied(position, &parsed).await;
                }
                Ok((outcome, position)) => return self.applied(&outcome, position, parsed).await,
                Err(reply) => return Progress::Done(reply),
            }
        }
        if parsed.is_whole() {
            self.propose_whole(parsed).await
        } else {
            self.parse_and_propose_whole().await
        }
    }

    /// Whether a later registration of the broker was applied since this one arrived. A broker that is behind from the
    /// first moment on has lost its data and starts over; it is accepted, as in Java.
    fn is_superseded(&self, parsed: &ParsedRegistration) -> bool {
        let at_first = self
            .found
            .as_ref()
            .filter(|live| self.begun_at.is_none_or(|begun| live.incarnation.index <= begun));
        let starts_over = self.conflicts == 0 && at_first.is_some_and(|live| is_later(live, parsed));
        !starts_over
            && self.registrar.table().live(self.received.key()).is_some_and(|live| is_later(live, parsed))
    }

    /// While this registration waited, the same or a later one of its broker came through another node and was applied.
    /// To carry this one out would take a later one back.
    fn already_applied(self) -> Progress {
        if let Err(busy) = self.heartbeat(Strength::Strong) {
            return self.refuse(busy);
        }
        let revision = self.registrar.table().revision().map(|id| id.index);
        self.accept(revision)
    }

    /// Whether an UNREGISTER came after it over its connection and was carried out while it waited for the leader: a
    /// proposal now would bring back a broker that has stopped.
    fn has_unregistered(&self) -> bool {
        self.session.unregister_count() != self.unregister_count
    }

    /// The leader does not have the broker, though the table of this node has: the leader decides.
    async fn parse_and_propose_whole(mut self) -> Progress {
        if self.has_unregistered() {
            return Progress::Done(Reply::error(
                "the broker unregistered while its registration was under way",
            ));
        }
        if let Err(reply) = self.received.charge(&self.registrar, self.deadline).await {
            return self.refuse(reply);
        }
        match self.received.parse_whole(&self.registrar).await {
            Ok(whole) => self.propose_whole(Arc::new(whole)).await,
            Err(reply) => self.refuse(reply),
        }
    }

    async fn propose_whole(self, whole: Arc<ParsedRegistration>) -> Progress {
        if self.is_superseded(&whole) {
            return self.already_applied();
        }
        self.registrar.counters.wholes.add_one();
        match self.propose(whole.registration().clone()).await {
            Ok((outcome, position)) => self.applied(&outcome, position, whole).await,
            Err(reply) => Progress::Done(reply),
        }
    }

    /// It changes nothing: it is a heartbeat, if the leader confirms that the broker is registered.
    fn unchanged(self, version: Position) -> Progress {
        if let Err(busy) = self.heartbeat(Strength::Strong) {
            return self.refuse(busy);
        }
        Progress::Concurrent(Box::pin(self.confirm(version)))
    }

    async fn confirm(mut self, version: Position) -> Progress {
        let status = tokio::select! {
            biased;
            status = self.registrar.liveness.confirm(self.received.key(), self.deadline) => status,
            () = self.registrar.node.leaderless() => RegistrationStatus::NotNow,
        };
        let applied = match status {
            RegistrationStatus::Registered { applied, .. } => applied,
            RegistrationStatus::NotRegistered => {
                return Progress::Ordered(Box::pin(self.parse_and_propose_whole()));
            }
            RegistrationStatus::NotNow => {
                self.registrar.counters.no_leader.add_one();
                return Progress::Done(Reply::error("no leader confirmed the registration in time"));
            }
        };
        if let Err(error) = self.registrar.node.wait_applied(applied, self.deadline).await {
            self.registrar.counters.no_leader.add_one();
            return Progress::Done(replies::of_read_error(&error));
        }
        // The registration may undo a change that was applied meanwhile: the deletion of a topic, for example.
        let table = self.registrar.table();
        let same_version = table.group_version(self.received.broker()) == version;
        if table.live(self.received.key()).is_some() && (same_version || self.has_unregistered()) {
            return self.accept(table.revision().map(|id| id.index));
        }
        self.conflicts += 1;
        Progress::Ordered(if self.conflicts < COMPARISONS_MAX && !self.has_unregistered() {
            Box::pin(self.compare_and_propose())
        } else {
            Box::pin(self.parse_and_propose_whole())
        })
    }

    /// The difference was applied at the group version that it was computed against: at this position the table has
    /// everything as the broker sent it.
    async fn difference_applied(self, position: Position, parsed: &Arc<ParsedRegistration>) -> Progress {
        self.session_is_strong();
        self.received.remember(&self.registrar, position, parsed).await;
        self.accept(Some(position.index))
    }

    /// The log had another outcome.
    async fn applied(
        mut self,
        outcome: &Outcome,
        position: Position,
        mut parsed: Arc<ParsedRegistration>,
    ) -> Progress {
        if !matches!(outcome, Outcome::Done { .. }) {
            return self.refused_by_table(outcome, &parsed);
        }
        self.session_is_strong();
        // The comparison remembers the digest, if nothing else has changed the broker name by now.
        let _ = self.received.compare(&self.registrar, &mut parsed, self.deadline).await;
        self.accept(Some(position.index))
    }

    /// Reports a heartbeat of its broker to liveness.
    ///
    /// # Errors
    /// SYSTEM_BUSY: no further session fits.
    fn heartbeat(&self, strength: Strength) -> Result<(), Reply> {
        let liveness = &self.registrar.liveness;
        liveness.heartbeat(self.session.id, self.received.key(), strength).map_err(|_| Reply::busy())
    }

    /// The registration was applied. Its session has been there since it was proposed, so it has its place.
    fn session_is_strong(&self) {
        let _ = self.heartbeat(Strength::Strong);
    }

    async fn propose(&self, registration: Registration) -> Result<(Outcome, Position), Reply> {
        // The broker is alive, whatever becomes of the proposal.
        self.heartbeat(Strength::Weak)?;
        let change = if self.registrar.table().cluster_version() < ClusterVersion::FOURTH {
            Change::RegisterBroker(Box::new(registration))
        } else {
            Change::RegisterBrokerWithDigest(Box::new(registration), self.received.digest())
        };
        let proposed = self
            .registrar
            .proposer
            .propose(self.session.origin(self.user.as_ref()), change, self.deadline)
            .await;
        if proposed.as_ref().is_ok_and(|done| done.outcome == Outcome::Done { changed: true }) {
            self.audit_change();
        }
        proposed.map(|done| (done.outcome, done.position)).map_err(|error| {
            self.registrar.counters.no_leader.add_one();
            replies::of_propose_error(&error)
        })
    }
}

/// Whether a broker in the table has a later DataVersion than a registration of it.
fn is_later(live: &BrokerLiveInfo, parsed: &ParsedRegistration) -> bool {
    let (held, sent) = (live.data_version, parsed.registration().data_version);
    live.broker == parsed.registration().broker
        && held.state_version == sent.state_version
        && held.timestamp >= sent.timestamp
        && held.counter > sent.counter
}
