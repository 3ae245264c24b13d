//! The handle of liveness. It locks the tracker, reads the clock, looks at consensus, takes messages.

use super::leader::Leader;
use super::messages::{Message, Reply};
use super::tracker::Tracker;
use super::{
    ClosedBy, LivenessOptions, NodeStatus, RegistrationStatus, SessionId, SessionsFull, Strength, Totals,
    clock,
};
use crate::peer_channels;
use arc_swap::ArcSwapOption;
use bytes::Bytes;
use raft::{Node, NodeId, PeerMessages};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use storage::route_info::BrokerKey;
use storage::runtime::Runtime;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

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
    pub(super) driver: Arc<Driver>,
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
            decider: Notify::new(),
            urgent: watch::Sender::new(()),
            report: Notify::new(),
            stop: CancellationToken::new(),
            expired: expired_to,
        });
        Parts { liveness: Self { driver: driver.clone() }, messages: driver, expired }
    }

    /// Ends its tasks: nothing is reported or decided any more.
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
        self.driver.with(|tracker, now| tracker.heartbeat(now, session, broker, strength, incarnation))
    }

    /// Asks the leader for the registration status of a broker: an unchanged REGISTER is answered only when it is
    /// registered. Goes out at once; asks again until there is an answer or the deadline has come.
    pub async fn confirm(&self, broker: &BrokerKey, deadline: Instant) -> RegistrationStatus {
        let asked = self.driver.with_leader(|tracker, now, leader| tracker.confirm(now, broker, leader));
        match asked {
            Ok(status) => status,
            Err(answer) => match tokio::time::timeout_at(deadline, answer).await {
                Ok(Ok(status)) => status,
                Ok(Err(_)) | Err(_) => RegistrationStatus::NotNow,
            },
        }
    }

    /// Whether the leader said last that a broker with a session here is not registered. Asks nothing.
    #[must_use]
    pub fn is_not_registered(&self, broker: &BrokerKey) -> bool {
        self.driver.with_leader(|tracker, _, leader| tracker.is_not_registered(broker, leader))
    }

    /// A connection is over, and all registrations that were in flight on it have their outcome.
    pub fn close(&self, session: SessionId, by: ClosedBy) {
        self.driver.with(|tracker, now| tracker.close(now, session, by));
    }

    /// Milliseconds since a broker's last heartbeat: anywhere at the leader, over a connection of this node otherwise.
    #[must_use]
    pub fn idle_ms(&self, broker: &BrokerKey) -> Option<u64> {
        self.driver.with(|tracker, now| tracker.idle(now, broker)).map(clock::millis)
    }

    /// The same for all brokers: the leader's, or this node's own when the leader does not answer by the deadline.
    pub async fn idle_times(&self, deadline: Instant) -> BTreeMap<BrokerKey, u64> {
        let node = self.driver.node.load_full();
        let leader = self.driver.with(|tracker, _| tracker.other_leader());
        if let (Some(node), Some(leader), Ok(question)) = (node, leader, Message::IdleTimes.encode())
            && let Ok(reply) = node.message(leader, peer_channels::QUESTIONS, question, deadline).await
            && let Ok(Reply::IdleTimes(idle)) = Reply::decode(&reply)
        {
            return idle.into_iter().collect();
        }
        self.driver.with(Tracker::all_idle)
    }

    /// The other nodes as their reports show them; at the leader only.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeStatus> {
        self.driver.with(Tracker::nodes)
    }

    /// Guard and counters.
    #[must_use]
    pub fn totals(&self) -> Totals {
        self.driver.with(|tracker, now| tracker.totals(now))
    }
}

/// What all handles and tasks share.
pub(super) struct Driver {
    tracker: Mutex<Tracker>,
    /// Let go of when it stops: the node holds this, to hand it messages.
    pub(super) node: ArcSwapOption<Node>,
    pub(super) node_id: NodeId,
    pub(super) runtime: Arc<dyn Runtime>,
    pub(super) decider: Notify,
    /// Raised when a message must go at once.
    pub(super) urgent: watch::Sender<()>,
    /// Raised when a report must go at once: only the task that sends to the leader waits for it.
    pub(super) report: Notify,
    pub(super) stop: CancellationToken,
    /// Takes the connections to close.
    pub(super) expired: mpsc::UnboundedSender<SessionId>,
}

impl Driver {
    /// Runs `act` on the locked tracker at this moment, then wakes the tasks that it wants woken.
    pub(super) fn with<R>(&self, act: impl FnOnce(&mut Tracker, Instant) -> R) -> R {
        let (result, wakes) = {
            let mut tracker = self.tracker.lock().unwrap_or_else(PoisonError::into_inner);
            let result = act(&mut tracker, Instant::now());
            (result, tracker.take_wakes())
        };
        if wakes.senders {
            self.urgent.send_replace(());
        }
        if wakes.report {
            self.report.notify_one();
        }
        if wakes.decider {
            self.decider.notify_one();
        }
        result
    }

    /// As [`Driver::with`], with what this node knows as a leader, if it is one now. Lease and table are looked at under
    /// the lock: see [`Leader`].
    pub(super) fn with_leader<R>(
        &self,
        act: impl FnOnce(&mut Tracker, Instant, Option<&Leader<'_>>) -> R,
    ) -> R {
        self.with(|tracker, now| {
            let node = self.node.load();
            let Some((node, term)) =
                node.as_deref().and_then(|node| Some((node, node.is_leader_with_lease()?)))
            else {
                return act(tracker, now, None);
            };
            let table = node.table();
            let leader = Leader { term, table: &table };
            tracker.lead(now, &leader);
            act(tracker, now, Some(&leader))
        })
    }
}

impl PeerMessages for Driver {
    fn handle(&self, from: NodeId, message: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>> {
        let reply = match Message::decode(&message) {
            Ok(message) => {
                self.with_leader(|tracker, now, leader| tracker.receive(now, from, message, leader))
            }
            Err(error) => {
                tracing::debug!(from, %error, "liveness message refused");
                Reply::Refused
            }
        };
        Box::pin(std::future::ready(reply.encode()))
    }
}
