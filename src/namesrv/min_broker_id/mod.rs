//! NOTIFY_MIN_BROKER_ID_CHANGE (code 905): notifies the brokers of a group when its lowest broker id changes.
//!
//! Every node follows the applied entries and tracks which notices are [`due`]. Only the leader passes them
//! to the [`sender`], and only for brokers that a running node has heard: those that a restored node knows from its
//! backup may be serving another cluster.

mod due;
mod sender;

pub use super::notices::NoticeCounters;
pub(crate) use sender::all_requests;
pub use sender::send_all;

use crate::limits::QUEUED_NOTICES_MAX;
use crate::liveness::Liveness;
use due::DueNotices;
use raft::Node;
use raft::WarnLimit;
use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use storage::Position;
use storage::command::Name;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio::time::{Instant, sleep};

/// How often a new leader checks whether the other nodes have reported their brokers.
const REPORTS_INTERVAL: Duration = Duration::from_millis(50);

/// A notice, sent concurrently to each of `targets` as a oneway request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MinBrokerIdNotice {
    /// Log position of the change.
    pub at: Position,
    /// Broker name.
    pub broker: Name,
    /// The new lowest id.
    pub min_id: i64,
    /// Address of the broker with the lowest id.
    pub min_address: Name,
    /// HA address of the new broker, if the change was caused by a lower id registering.
    pub ha_address: Option<Name>,
    /// Address of the removed broker, if the change was caused by the lowest id leaving.
    pub offline_address: Option<Name>,
    /// Addresses of the brokers to notify.
    pub targets: Vec<Name>,
}

/// Subscribes to the entries that `node` applies. Returns a receiver of the notices to send, and a future
/// that produces them until the node stops. If the receiver falls behind, notices are dropped with a warning.
pub(crate) fn follow(
    node: &Node,
    liveness: Liveness,
    counters: Arc<NoticeCounters>,
) -> (mpsc::Receiver<MinBrokerIdNotice>, impl Future<Output = ()> + Send + use<>) {
    let (outbox, notices) = mpsc::channel(QUEUED_NOTICES_MAX);
    let mut entries = node.entries();
    let mut leadership = node.leadership();
    leadership.mark_changed();
    let mut outbox =
        Outbox { waiting: VecDeque::new(), liveness, outbox, counters, warnings: WarnLimit::new() };
    let following = async move {
        let mut due = DueNotices::default();
        loop {
            tokio::select! {
                biased;
                changed = leadership.changed() => {
                    let state = *leadership.borrow_and_update();
                    if changed.is_err() {
                        return;
                    }
                    if !state.leading {
                        // The successor sends them.
                        outbox.waiting.clear();
                    }
                    outbox.put(due.leadership_changed(Instant::now(), state.leading.then_some(state.term)));
                }
                entry = entries.recv() => match entry {
                    Ok(entry) => {
                        let is_leader = leadership.borrow().leading;
                        outbox.put(due.applied(Instant::now(), &entry, is_leader));
                    }
                    Err(RecvError::Lagged(missed)) => {
                        tracing::warn!("missed {missed} applied entries; their min-broker-id notices will not be sent");
                    }
                    Err(RecvError::Closed) => return,
                },
                () = sleep(REPORTS_INTERVAL), if !outbox.waiting.is_empty() => outbox.put(Vec::new()),
            }
        }
    };
    (notices, following)
}

/// The queue that feeds the sender.
struct Outbox {
    /// The notices, in order, from the first of which the leader cannot tell yet who should get it.
    waiting: VecDeque<MinBrokerIdNotice>,
    liveness: Liveness,
    outbox: mpsc::Sender<MinBrokerIdNotice>,
    counters: Arc<NoticeCounters>,
    warnings: WarnLimit,
}

impl Outbox {
    fn put(&mut self, notices: Vec<MinBrokerIdNotice>) {
        self.waiting.extend(notices);
        while let Some(targets) =
            self.waiting.front().and_then(|notice| self.liveness.heard_among(&notice.broker, &notice.targets))
            && let Some(notice) = self.waiting.pop_front()
        {
            match self.outbox.try_send(MinBrokerIdNotice { targets, ..notice }) {
                Ok(()) => self.counters.due.add_one(),
                Err(TrySendError::Full(notice)) => {
                    if let Some(held_back) = self.warnings.allow() {
                        tracing::warn!(broker = %notice.broker, held_back, "min-broker-id notice dropped: the queue is full");
                    }
                }
                Err(TrySendError::Closed(_)) => {}
            }
        }
    }
}
