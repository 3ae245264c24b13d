//! The handle of liveness and its one task. They lock the tracker, read the clock, follow consensus, send and propose.

use super::messages::{LeaderAnswer, Message, Reply, ReportAnswer, TableStatus, decode, encode};
use super::removals::ProposalEnd;
use super::tracker::{LeaderTable, Tracker};
use super::{
    ClosedBy, LivenessOptions, NodeStatus, RegistrationStatus, SessionId, SessionsFull, Strength, Totals,
};
use crate::peer_messages::{LIVENESS_CHANNEL, QUERY_CHANNEL};
use arc_swap::ArcSwapOption;
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use raft::util::RunningClock;
use raft::{Node, NodeId, PeerMessages, ProposeError};
use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;
use storage::command::Origin;
use storage::route_info::BrokerKey;
use storage::runtime::Runtime;
use storage::{Change, Command};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// Between two ticks at most. Regular reports fall on every other one, and need no wake-up of their own.
const TICK_EVERY: Duration = Duration::from_millis(100);
const _: () = assert!(TICK_EVERY.as_millis() * 2 <= RunningClock::GAP_MAX.as_millis(), "a tick is no pause");
/// Between two looks at the members, once some are known.
const MEMBERS_EVERY: Duration = Duration::from_secs(1);
/// For a message and its answer.
const MESSAGE_WITHIN: Duration = Duration::from_secs(1);
/// For the quorum round that the answer to a report waits for.
const QUORUM_WITHIN: Duration = Duration::from_millis(400);
const PROPOSE_WITHIN: Duration = Duration::from_millis(2_500);
/// After an unknown outcome: from then on nothing more of the proposal can enter the log.
const DOUBT_FOR: Duration = Duration::from_secs(1);

/// What [`Liveness::new`] makes.
pub struct Parts {
    /// The handle.
    pub liveness: Liveness,
    /// Takes the messages of other nodes: give it to `raft::Node::open`.
    pub messages: Arc<dyn PeerMessages>,
    /// Connections to close since a broker of theirs expired (answer the close with [`ClosedBy::ThisNode`]).
    pub expired: mpsc::UnboundedReceiver<SessionId>,
}

/// The handle that connections and the service use. Clones are the same.
///
/// A registration that changes nothing: a strong [`heartbeat`](Self::heartbeat) first, then [`confirm`](Self::confirm), so
/// that the leader sees the session before it answers. One that changes something: a weak heartbeat when it arrives (its
/// connection speaks, whatever becomes of it), propose, then a strong one when it was accepted. A connection's
/// [`close`](Self::close) comes last of all.
#[derive(Clone)]
pub struct Liveness {
    driver: Arc<Driver>,
}

impl Liveness {
    /// Makes it. Until [`start`](Self::start) it only listens.
    #[must_use]
    #[allow(clippy::new_ret_no_self, reason = "the handle is one of several parts")]
    pub fn new(options: LivenessOptions, runtime: Arc<dyn Runtime>) -> Parts {
        let (expired_to, expired) = mpsc::unbounded_channel();
        let driver = Arc::new(Driver {
            tracker: Mutex::new(Tracker::new(&options, runtime.random_u64(), Instant::now())),
            node: ArcSwapOption::empty(),
            node_id: options.node_id,
            runtime,
            wake: Notify::new(),
            stop: CancellationToken::new(),
            expired: expired_to,
        });
        Parts { liveness: Self { driver: driver.clone() }, messages: driver, expired }
    }

    /// Starts reporting and deciding; a second call does nothing. Must be called within a Tokio runtime.
    pub fn start(&self, node: Node) {
        if self.driver.node.swap(Some(Arc::new(node.clone()))).is_none() {
            tokio::spawn(self.driver.stop.clone().run_until_cancelled_owned(self.driver.clone().run(node)));
        }
    }

    /// Ends its task: nothing is reported or decided any more.
    pub fn stop(&self) {
        self.driver.stop.cancel();
        self.driver.node.store(None);
    }

    /// A broker was heard on a connection (oneway requests too): `Strong` after a REGISTER_BROKER that was accepted or
    /// is about to be confirmed, `Weak` after any other request of a broker.
    ///
    /// # Errors
    /// No further session fits; the broker was not noted in any way.
    pub fn heartbeat(
        &self,
        session: SessionId,
        broker: &BrokerKey,
        strength: Strength,
    ) -> Result<(), SessionsFull> {
        // A strong session stands for the registration that this node's table has.
        let registered = || Some(self.driver.node.load().as_ref()?.table().live(broker)?.incarnation);
        let incarnation = if strength == Strength::Strong { registered() } else { None };
        self.driver.with(|tracker| tracker.heartbeat(session, broker, strength, incarnation))
    }

    /// Asks the leader for the registration status of a broker: an unchanged REGISTER is answered only when it is
    /// registered. Goes out at once; asks again until there is an answer or the deadline has come.
    pub async fn confirm(&self, broker: &BrokerKey, deadline: Instant) -> RegistrationStatus {
        let status = match self.driver.with_table(|tracker, table| tracker.confirm(broker, table)) {
            Ok(status) => status,
            Err(answer) => match tokio::time::timeout_at(deadline, answer).await {
                Ok(Ok(status)) => status,
                Ok(Err(_)) | Err(_) => RegistrationStatus::NotNow,
            },
        };
        match status {
            // Another leader has asked its quorum before it answered; this node's own answer rests on its lease.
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

    /// Whether the broker must register here: the leader lacks it, or none of its connections to this node has carried a
    /// registration, so that their end would not remove it.
    pub(crate) fn needs_registration(&self, broker: &BrokerKey) -> bool {
        self.driver.with_table(|tracker, table| {
            tracker.is_not_registered(broker, table) || !tracker.has_strong_session(broker)
        })
    }

    /// The revision before a long pause, while requests that waited through it may still be read.
    pub(crate) fn revision_before_pause(&self) -> Option<u64> {
        self.driver.with(|tracker| tracker.revision_before_pause())
    }

    /// Whether the leader said last that a broker with a session here is not registered. Asks nothing.
    #[must_use]
    pub fn is_not_registered(&self, broker: &BrokerKey) -> bool {
        self.driver.with_table(|tracker, table| tracker.is_not_registered(broker, table))
    }

    /// A connection is over, and all registrations that were in flight on it have their outcome.
    pub fn close(&self, session: SessionId, by: ClosedBy) {
        self.driver.with(|tracker| tracker.close(session, by));
    }

    /// Milliseconds since a broker's last heartbeat: anywhere at the leader, over a connection of this node otherwise.
    /// Looks at all brokers.
    #[must_use]
    pub fn idle_ms(&self, broker: &BrokerKey) -> Option<u64> {
        self.driver.with(|tracker| tracker.idle_times()).remove(broker)
    }

    /// The same for all brokers: the leader's, or this node's own when the leader does not answer by the deadline.
    pub async fn idle_times(&self, deadline: Instant) -> BTreeMap<BrokerKey, u64> {
        if let Some(node) = self.driver.node.load_full()
            && let Some(leader) = self.driver.with(|tracker| tracker.reporter.leader)
            && let Some(Reply::IdleTimes(idle)) =
                call(&node, leader, QUERY_CHANNEL, &Message::IdleTimes, deadline).await
        {
            return idle.into_iter().collect();
        }
        self.driver.with(|tracker| tracker.idle_times())
    }

    /// The other nodes as their reports show them; at the leader only.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeStatus> {
        self.driver.with(|tracker| tracker.other_nodes())
    }

    /// Guard and counters.
    #[must_use]
    pub fn totals(&self) -> Totals {
        self.driver.with(|tracker| tracker.totals())
    }
}

/// What the handles and the task share.
struct Driver {
    tracker: Mutex<Tracker>,
    /// Let go of when it stops: the node holds this, to hand it messages.
    node: ArcSwapOption<Node>,
    node_id: NodeId,
    runtime: Arc<dyn Runtime>,
    wake: Notify,
    stop: CancellationToken,
    /// Takes the connections to close.
    expired: mpsc::UnboundedSender<SessionId>,
}

impl Driver {
    /// Runs `act` on the locked tracker at this moment. Wakes the task if that has made work due sooner.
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

    /// The same, with the [`LeaderTable`].
    fn with_table<R>(&self, act: impl FnOnce(&mut Tracker, LeaderTable) -> R) -> R {
        self.with(|tracker| {
            let node = self.node.load();
            let lease = node.as_ref().and_then(|node| Some((node.is_leader_with_lease()?, node.table())));
            let Some((term, table)) = lease else { return act(tracker, None) };
            tracker.lead(term, &table);
            act(tracker, Some(&table))
        })
    }

    /// The task: follows leadership, table and members, then proposes and sends what is due.
    async fn run(self: Arc<Self>, node: Node) {
        // Subscribed before the table is read: nothing falls between the two.
        let (mut entries, mut leadership) = (node.entries(), node.leadership());
        leadership.mark_changed();
        let follow_all = || self.with(|tracker| tracker.follow_all(&node.table()));
        follow_all();
        let (mut messages, mut proposals) = (FuturesUnordered::new(), FuturesUnordered::new());
        let (mut tick, mut members_due) = (pin!(sleep(TICK_EVERY)), Instant::now());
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
                            // The receiver is gone when the server has stopped, and it has closed all connections.
                            let _ = self.expired.send(session);
                        }
                        // An entry that a decision waits for wakes this task.
                        continue;
                    }
                    Ok(_) | Err(RecvError::Lagged(_)) => follow_all(),
                    Err(RecvError::Closed) => return,
                },
                // Registrations that have arrived with the one that waits go into the same report.
                () = self.wake.notified() => tokio::task::yield_now().await,
            }
            if Instant::now() >= members_due {
                let members: Vec<_> = node.status().members.iter().map(|m| (m.member.id, m.voter)).collect();
                // Set each time: a member that left is dropped only once it is unreachable.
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

    /// The commit index, once a quorum has confirmed that this node leads.
    async fn read_index(&self, deadline: Instant) -> Option<u64> {
        self.node.load_full()?.confirm_leadership(deadline).await
    }

    /// Answers a message of another node.
    async fn receive(&self, from: NodeId, message: Message) -> Reply {
        let confirms = matches!(&message, Message::Report(report) if !report.confirm.is_empty());
        let mut reply = self.with_table(|tracker, table| tracker.receive(from, message, table));
        // A confirmation acknowledges a registration, so the lease is not enough for it.
        if confirms && let Reply::Report(ReportAnswer { leader: Some(answer), .. }) = &mut reply {
            let LeaderAnswer { term, applied, statuses, .. } = answer;
            // The reporter completes the quorum if it is still in this term, which it checks in `send`.
            let shared = self.node.load().as_ref().and_then(|node| node.read_index_with(from));
            let index = match shared {
                Some((led, index)) if led == *term => Some(index),
                _ => self.read_index(Instant::now() + QUORUM_WITHIN).await,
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
        let mut reply = call(node, to, LIVENESS_CHANNEL, &message, Instant::now() + MESSAGE_WITHIN).await;
        // The leader has counted this node in its quorum.
        if let Some(Reply::Report(answer)) = &mut reply {
            answer.leader.take_if(|leader| leader.term < node.stored_term());
        }
        self.with(|tracker| tracker.sent(to, &message, reply));
    }

    /// Proposes what the leader of a term decided.
    async fn propose(&self, node: &Node, term: u64, change: Change) {
        let removes = matches!(change, Change::RemoveBrokers(_));
        let origin = Origin { node: self.node_id, peer: "".into(), unix_ms: self.runtime.unix_ms() };
        let outcome = node.propose_in_term(term, Command { origin, change }, Instant::now() + PROPOSE_WITHIN);
        let outcome = outcome.await.inspect_err(|error| {
            tracing::debug!(term, %error, "a decision was not proposed; it is made again from what is then known");
        });
        let end = match outcome {
            // The table shows what became of the guard.
            _ if !removes => return,
            Ok(proposed) => ProposalEnd::Applied(proposed.position.index),
            Err(ProposeError::Refused(_)) => ProposalEnd::Refused,
            Err(_) => {
                sleep(DOUBT_FOR).await;
                ProposalEnd::Unknown(node.status().last.map_or(0, |id| id.index))
            }
        };
        self.with(|tracker| tracker.proposed(term, end));
    }
}

/// Sends a message to another node, and gives its answer.
async fn call(node: &Node, to: NodeId, channel: u8, message: &Message, deadline: Instant) -> Option<Reply> {
    let reply: Result<Reply, Box<dyn std::error::Error + Send + Sync>> =
        async { Ok(decode(&node.message(to, channel, encode(message)?, deadline).await?)?) }.await;
    reply.inspect_err(|reason| tracing::debug!(to, %reason, "liveness message got no answer")).ok()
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
