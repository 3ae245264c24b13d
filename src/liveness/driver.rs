//! The liveness handle and its background task. They wrap the tracker with locking, the clock, consensus
//! events, messaging and proposals.

mod closed_ports;
mod probes;
mod sole_sessions;

use super::messages::{LeaderAnswer, Message, Reply, ReportAnswer, TableStatus, decode, encode};
use super::probe_addresses::OwnAddresses;
use super::removals::RemovalOutcome;
use super::tracker::{LeaderTable, Tracker};
use super::{
    Close, ClosedBy, Heartbeat, LivenessOptions, NodeStatus, ProbeTarget, RegistrationStatus, SessionId,
    SessionsFull, Strength, Survey, Totals,
};
use crate::peer_messages::{LIVENESS_CHANNEL, QUERY_CHANNEL};
use arc_swap::ArcSwapOption;
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use raft::util::{RunningClock, join_all, spawn};
use raft::{Node, NodeId, PeerMessages, RequestError};
use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use storage::command::{Name, Origin};
use storage::deliberate_bug::Bug;
use storage::route_info::BrokerKey;
use storage::runtime::Runtime;
use storage::{Change, Command};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// The longest interval between ticks. Regular reports coincide with every other tick, so they need no timer
/// of their own.
const TICK_EVERY: Duration = Duration::from_millis(100);
const _: () = assert!(
    TICK_EVERY.as_millis() * 2 <= RunningClock::GAP_MAX.as_millis(),
    "a tick must not count as a pause"
);
/// How often the membership is polled once it is known.
const MEMBERS_EVERY: Duration = Duration::from_secs(1);
/// The timeout for a message and its reply.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for the quorum round that precedes the reply to a report. The round can take two round trips, and
/// the report itself takes one of [`MESSAGE_TIMEOUT`].
const QUORUM_TIMEOUT: Duration = Duration::from_millis(700);
/// The timeout for a node's part of a survey, beyond its round trip. A hung node delays a failover by this much.
const SURVEY_TIMEOUT: Duration = Duration::from_millis(250);
const PROPOSE_TIMEOUT: Duration = Duration::from_millis(2_500);
/// How long a proposal with an unknown outcome may still enter the log.
const UNKNOWN_OUTCOME_WAIT: Duration = Duration::from_secs(1);

/// The components that [`Liveness::new`] returns.
pub struct Parts {
    /// The handle for connections and the service.
    pub liveness: Liveness,
    /// The handler for messages from other nodes. Pass it to `raft::Node::open`.
    pub messages: Arc<dyn PeerMessages>,
    /// Connections to close because one of their brokers expired. Report the close as [`ClosedBy::ThisNode`].
    pub expired: mpsc::UnboundedReceiver<SessionId>,
}

/// A cloneable handle to liveness, used by connections and the service.
///
/// For a registration that changes nothing, record a strong [`heartbeat`](Self::heartbeat) and then call
/// [`confirm`](Self::confirm), so that the leader sees the session before it replies. For one that changes
/// something, record a weak heartbeat on arrival (the broker is alive whatever the outcome), propose, and
/// record a strong one once it is accepted. [`close`](Self::close) must be a connection's last call.
#[derive(Clone)]
pub struct Liveness {
    driver: Arc<Driver>,
}

impl Liveness {
    /// Creates the handle and its companions. Until [`start`](Self::start), it only records events.
    #[must_use]
    #[allow(clippy::new_ret_no_self, reason = "the handle is one of several parts")]
    pub fn new(options: LivenessOptions, runtime: Arc<dyn Runtime>) -> Parts {
        let (expired_to, expired) = mpsc::unbounded_channel();
        let driver = Arc::new(Driver {
            tracker: Mutex::new(Tracker::new(&options, runtime.random_u64(), Instant::now())),
            node: ArcSwapOption::empty(),
            node_id: options.node_id,
            wake: Notify::new(),
            replica_disconnected: Notify::new(),
            stop: CancellationToken::new(),
            expired: expired_to,
            probe_targets: OnceLock::new(),
            own_addresses: OwnAddresses::default(),
        });
        Parts { liveness: Self { driver: driver.clone() }, messages: driver, expired }
    }

    /// Starts reporting and deciding. A second call does nothing. Must be called within a Tokio runtime.
    pub fn start(&self, node: Node) {
        if self.driver.node.swap(Some(Arc::new(node.clone()))).is_none() {
            let running = node.supervisor().lasting("liveness", self.driver.clone().run(node.clone()));
            spawn(self.driver.stop.clone().run_until_cancelled_owned(running));
        }
    }

    /// Stops the background task, which ends all reports and decisions.
    pub fn stop(&self) {
        self.driver.stop.cancel();
        self.driver.node.store(None);
    }

    /// Records a broker's request on a connection, including oneway requests. Use `Strong` for a
    /// REGISTER_BROKER that was accepted or is about to be confirmed, and `Weak` for any other request.
    ///
    /// # Errors
    /// The session table is full, and nothing was recorded.
    pub fn heartbeat(
        &self,
        session: SessionId,
        broker: &BrokerKey,
        strength: Strength,
    ) -> Result<(), SessionsFull> {
        // A strong session is tied to the registration in this node's table.
        let registered = || Some(self.driver.node.load().as_ref()?.table().live(broker)?.incarnation);
        let incarnation = if strength == Strength::Strong { registered() } else { None };
        self.driver.with(|tracker| tracker.heartbeat(session, broker, strength, incarnation))
    }

    /// Asks the leader for a broker's registration status, which must be `Registered` before an unchanged
    /// REGISTER succeeds. The query is sent immediately, and retried until it is answered or the deadline
    /// passes.
    pub async fn confirm(&self, broker: &BrokerKey, deadline: Instant) -> RegistrationStatus {
        let status = match self.driver.with_table(|tracker, table| tracker.confirm(broker, table)) {
            Ok(status) => status,
            Err(answer) => match tokio::time::timeout_at(deadline, answer).await {
                Ok(Ok(status)) => status,
                Ok(Err(_)) | Err(_) => RegistrationStatus::NotNow,
            },
        };
        match status {
            // A remote leader checks its quorum before replying, but a local answer relies only on the lease.
            RegistrationStatus::Registered { term, incarnation, applied }
                if self.driver.with(|tracker| tracker.led_term == Some(term)) =>
            {
                match self.driver.read_index(deadline).await {
                    Some(index) => {
                        RegistrationStatus::Registered { term, incarnation, applied: applied.max(index) }
                    }
                    None => RegistrationStatus::NotNow,
                }
            }
            status => status,
        }
    }

    /// Returns whether the broker must register here: either it is unknown to the leader, or none of its
    /// connections to this node has carried a registration, so closing them would not remove it.
    pub(crate) fn needs_registration(&self, broker: &BrokerKey) -> bool {
        self.driver.with_table(|tracker, table| {
            tracker.is_not_registered(broker, table) || !tracker.has_strong_session(broker)
        })
    }

    /// Returns the revision before a long pause, as long as requests queued during the pause may still be
    /// read.
    pub(crate) fn revision_before_pause(&self) -> Option<u64> {
        self.driver.with(|tracker| tracker.revision_before_pause())
    }

    /// Returns whether the leader last reported a broker with a session here as not registered. Sends no
    /// query.
    #[must_use]
    pub fn is_not_registered(&self, broker: &BrokerKey) -> bool {
        self.driver.with_table(|tracker, table| tracker.is_not_registered(broker, table))
    }

    /// Records that a connection has closed. All of its in-flight registrations must have completed.
    pub fn close(&self, session: SessionId, by: ClosedBy) {
        self.record_close(session, by.into());
    }

    pub(crate) fn record_close(&self, session: SessionId, close: Close) {
        self.driver.with(|tracker| {
            if tracker.close(session, close) {
                self.driver.replica_disconnected.notify_one();
            }
        });
    }

    /// Records the heartbeat of a broker in controller mode.
    pub(crate) fn replica_heartbeat(
        &self,
        session: SessionId,
        broker: &Name,
        heartbeat: Heartbeat,
    ) -> Result<(), SessionsFull> {
        self.driver.with(|tracker| tracker.replica_heartbeat(session, broker, heartbeat))
    }

    /// Resolves when a broker in controller mode has closed its last connection to this node.
    pub(crate) async fn replica_disconnected(&self) {
        self.driver.replica_disconnected.notified().await;
    }

    /// Returns what this node has seen of these controlled groups.
    pub(crate) fn local_survey(&self, brokers: &[Name]) -> Survey {
        self.driver.with(|tracker| tracker.survey(brokers))
    }

    /// Asks all members what they have seen of these controlled groups. Returns `None` unless a majority of
    /// the voters answers.
    pub(crate) async fn survey(&self, brokers: &[Name]) -> Option<Survey> {
        let node = self.driver.node.load_full()?;
        let (votes, others) = self.driver.with(|Tracker { peers, .. }| {
            (peers.votes, peers.others.iter().map(|(id, peer)| (*id, peer.votes)).collect::<Vec<_>>())
        });
        let parts = join_all(others.iter().map(|(to, _)| survey_one(&node, *to, brokers))).await;
        let mut survey = self.local_survey(brokers);
        let (mut answered, mut missing) = (usize::from(votes), 0);
        for ((_, votes), part) in others.into_iter().zip(parts) {
            if let Some(part) = part {
                if !Bug::OwnHeartbeatsOnly.is_on() {
                    survey.merge(part);
                }
                answered += usize::from(votes);
            } else {
                missing += usize::from(votes);
            }
        }
        (answered > missing).then_some(Survey { is_partial: missing > 0, ..survey })
    }

    /// Returns the milliseconds since a broker's last heartbeat: cluster-wide on the leader, and on this
    /// node's connections otherwise. Scans all brokers.
    #[must_use]
    pub fn idle_ms(&self, broker: &BrokerKey) -> Option<u64> {
        self.driver.with(|tracker| tracker.idle_times()).remove(broker)
    }

    /// Returns the idle times of the brokers that the cluster has heard, or of those that are connected to this node
    /// if the leader does not reply by the deadline.
    pub async fn idle_times(&self, deadline: Instant) -> BTreeMap<BrokerKey, u64> {
        if let Some(node) = self.driver.node.load_full()
            && let Some(leader) = self.driver.with(|tracker| tracker.reporter.leader)
            && let Some(Reply::IdleTimes(idle)) =
                call(&node, leader, QUERY_CHANNEL, &Message::IdleTimes, deadline).await
        {
            return idle.into_iter().collect();
        }
        self.driver.with(|tracker| tracker.observed_idle_times())
    }

    /// Asks the leader which brokers the mass eviction guard is holding. Returns `None` if it does not answer.
    pub(crate) async fn held(&self, deadline: Instant) -> Option<Vec<BrokerKey>> {
        let node = self.driver.node.load_full()?;
        if node.table().eviction_guard().is_none() {
            return Some(Vec::new());
        }
        let Some(leader) = self.driver.with(|tracker| tracker.reporter.leader) else {
            return self.driver.with(|tracker| tracker.held_if_leading());
        };
        match call(&node, leader, QUERY_CHANNEL, &Message::Held, deadline).await? {
            Reply::Held(held) => Some(held),
            _ => None,
        }
    }

    /// Asks the leader how many brokers no running node has heard. Returns `None` if it does not say.
    pub(crate) async fn unheard(&self, deadline: Instant) -> Option<u64> {
        let Some(leader) = self.driver.with(|tracker| tracker.reporter.leader) else {
            return self.driver.with(|tracker| tracker.unheard());
        };
        let node = self.driver.node.load_full()?;
        match call(&node, leader, QUERY_CHANNEL, &Message::Unheard, deadline).await? {
            Reply::Unheard(count) => Some(count),
            _ => None,
        }
    }

    /// Returns those addresses of a broker name that a running node has heard. Returns `None` unless this node leads
    /// and can tell yet.
    pub(crate) fn heard_among(&self, broker: &str, addresses: &[Name]) -> Option<Vec<Name>> {
        self.driver.with_table(|tracker, table| {
            let (leader, table) = tracker.leader.as_ref().zip(table)?;
            let mut heard = Vec::new();
            for address in addresses {
                if let Some(key) = table.broker_key(broker, address)
                    && leader.has_heard(table, &key)?
                {
                    heard.push(address.clone());
                }
            }
            Some(heard)
        })
    }

    /// Returns the status of the other nodes, based on their reports. Empty except on the leader.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeStatus> {
        self.driver.with(|tracker| tracker.other_nodes())
    }

    /// Returns the guard's status and the counters.
    #[must_use]
    pub fn totals(&self) -> Totals {
        self.driver.with(|tracker| tracker.totals())
    }
}

/// The state shared by the handles and the task.
struct Driver {
    tracker: Mutex<Tracker>,
    /// Cleared on stop to break the reference cycle: the node holds this driver as a message handler.
    node: ArcSwapOption<Node>,
    node_id: NodeId,
    wake: Notify,
    replica_disconnected: Notify,
    stop: CancellationToken,
    /// Publishes the connections to close.
    expired: mpsc::UnboundedSender<SessionId>,
    probe_targets: OnceLock<mpsc::UnboundedSender<ProbeTarget>>,
    own_addresses: OwnAddresses,
}

impl Driver {
    /// Locks the tracker, advances its clock and runs `act`. Wakes the task if work became due sooner.
    fn with<R>(&self, act: impl FnOnce(&mut Tracker) -> R) -> R {
        let mut tracker = self.tracker.lock();
        tracker.clock.advance(Instant::now());
        let before = tracker.due_in().unwrap_or(TICK_EVERY);
        let result = act(&mut tracker);
        if tracker.due_in().is_some_and(|due| due < before) {
            drop(tracker);
            self.wake.notify_one();
        }
        result
    }

    /// Like [`Self::with`], but also passes the [`LeaderTable`].
    fn with_table<R>(&self, act: impl FnOnce(&mut Tracker, LeaderTable) -> R) -> R {
        self.with(|tracker| {
            let node = self.node.load();
            let lease = node.as_ref().and_then(|node| Some((node.is_leader_with_lease()?, node.table())));
            let Some((term, table)) = lease else { return act(tracker, None) };
            tracker.lead(term, &table);
            act(tracker, Some(&table))
        })
    }

    /// The background task. Follows leadership, the table and the membership, then proposes and sends
    /// whatever is due.
    async fn run(self: Arc<Self>, node: Node) {
        // Subscribe before reading the table, so that no entry is missed.
        let mut entries = node.entries();
        let mut leadership = node.leadership();
        leadership.mark_changed();
        let follow_all = || self.with(|tracker| tracker.follow_all(&node.table()));
        follow_all();
        let mut messages = FuturesUnordered::new();
        let mut proposals = FuturesUnordered::new();
        let mut tick = pin!(sleep(TICK_EVERY));
        let mut members_due = Instant::now();
        loop {
            tokio::select! {
                biased;
                changed = leadership.changed() => {
                    let Ok(now) = changed.map(|()| *leadership.borrow_and_update()) else { return };
                    self.with(|tracker| tracker.set_leadership(now.term, now.leader, now.leading));
                }
                () = &mut tick => {}
                Some(()) = messages.next() => {}
                Some(()) = proposals.next() => {}
                entry = entries.recv() => match entry {
                    Ok(entry) if !entry.replaced => {
                        for session in self.with(|tracker| tracker.applied(&entry, &node.table())) {
                            // If the receiver is gone, the server has stopped and closed all connections.
                            let _ = self.expired.send(session);
                        }
                        // If a decision was waiting for this entry, `with` has already woken this task.
                        continue;
                    }
                    Ok(_) | Err(RecvError::Lagged(_)) => follow_all(),
                    Err(RecvError::Closed) => return,
                },
                // Yield, so that registrations that arrived together share one report.
                () = self.wake.notified() => tokio::task::yield_now().await,
            }
            if Instant::now() >= members_due {
                let members: Vec<_> = node.status().members.iter().map(|m| (m.member.id, m.voter)).collect();
                // Set it even if unchanged, because a departed member is dropped only once it is unreachable.
                self.with(|tracker| tracker.set_members(&members));
                if !members.is_empty() {
                    members_due = Instant::now() + MEMBERS_EVERY;
                }
            }
            let (decided, due, wait) =
                self.with_table(|tracker, table| (tracker.tick(table), tracker.poll(), tracker.due_in()));
            if let Some((term, changes)) = decided {
                proposals.extend(changes.into_iter().map(|change| self.propose(&node, term, change)));
            }
            messages.extend(due.into_iter().map(|(to, message)| self.send(&node, to, message)));
            tick.as_mut().reset(Instant::now() + wait.unwrap_or(TICK_EVERY).min(TICK_EVERY));
        }
    }

    /// Returns the commit index once a quorum has confirmed this node's leadership.
    async fn read_index(&self, deadline: Instant) -> Option<u64> {
        self.node.load_full()?.confirm_leadership(deadline).await
    }

    /// Handles a message from another node.
    async fn receive(&self, from: NodeId, message: Message) -> Reply {
        let confirms = message.report().is_some_and(|report| !report.confirm.is_empty());
        let mut reply = self.with_table(|tracker, table| tracker.receive(from, message, table));
        // A confirmation acknowledges a registration, so the lease is not enough for it.
        if confirms && let Reply::Report(ReportAnswer { leader: Some(answer), .. }) = &mut reply {
            let LeaderAnswer { term, applied, statuses, .. } = answer;
            // The reporter completes the quorum if it is still in this term, which it checks in `send`.
            let shared = self.node.load().as_ref().and_then(|node| node.read_index_with(from));
            let index = match shared {
                Some((led, index)) if led == *term => Some(index),
                _ => self.read_index(Instant::now() + QUORUM_TIMEOUT).await,
            };
            match index {
                Some(index) => *applied = index.max(*applied),
                // The requests are repeated with the next report.
                None => statuses.retain(|(_, status)| !matches!(status, TableStatus::Registered(_))),
            }
        }
        reply
    }

    async fn send(&self, node: &Node, to: NodeId, message: Message) {
        let mut reply = call(node, to, LIVENESS_CHANNEL, &message, Instant::now() + MESSAGE_TIMEOUT).await;
        // The leader counted this node toward its quorum, which is valid only within the same term.
        if let Some(Reply::Report(answer)) = &mut reply {
            answer.leader.take_if(|leader| leader.term < node.stored_term());
        }
        self.with(|tracker| tracker.sent(to, &message, reply));
    }

    /// Proposes a change that this node decided as the leader of `term`.
    async fn propose(&self, node: &Node, term: u64, change: Change) {
        let removes = matches!(change, Change::RemoveBrokers(_));
        let origin = Origin { node: self.node_id, peer: "".into(), unix_ms: node.runtime().unix_ms() };
        let outcome =
            node.propose_in_term(term, Command { origin, change }, Instant::now() + PROPOSE_TIMEOUT);
        let outcome = outcome.await.inspect_err(|error| {
            tracing::debug!(term, %error, "failed to propose a liveness decision; will reevaluate");
        });
        let end = match outcome {
            // The outcome of any other change is read from the table.
            _ if !removes => return,
            Ok(proposed) => RemovalOutcome::Applied(proposed.position.index),
            Err(RequestError::Refused(_)) => RemovalOutcome::Refused,
            Err(_) => {
                sleep(UNKNOWN_OUTCOME_WAIT).await;
                RemovalOutcome::Unknown(node.status().last.map_or(0, |id| id.index))
            }
        };
        self.with(|tracker| tracker.proposed(term, end));
    }
}

/// Sends a message to another node and returns its reply.
async fn call(node: &Node, to: NodeId, channel: u8, message: &Message, deadline: Instant) -> Option<Reply> {
    let reply: Result<Reply, Box<dyn std::error::Error + Send + Sync>> =
        async { Ok(decode(&node.message(to, channel, encode(message)?, deadline).await?)?) }.await;
    reply.inspect_err(|reason| tracing::debug!(to, %reason, "liveness message got no answer")).ok()
}

/// Asks one member what it has seen.
async fn survey_one(node: &Node, to: NodeId, brokers: &[Name]) -> Option<Survey> {
    let deadline = Instant::now() + node.round_trip(to) + SURVEY_TIMEOUT;
    match call(node, to, QUERY_CHANNEL, &Message::Survey(brokers.to_vec()), deadline).await? {
        Reply::Survey(part, details) => Some(part.with_details(details)),
        _ => None,
    }
}

impl PeerMessages for Driver {
    fn handle(&self, from: NodeId, message: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>> {
        Box::pin(async move {
            let reply = match decode(&message) {
                Ok(message) => self.receive(from, message).await,
                Err(error) => {
                    tracing::debug!(from, %error, "liveness message refused");
                    Reply::Refused
                }
            };
            // The other node treats empty bytes as no answer.
            encode(&reply).unwrap_or_default()
        })
    }
}
