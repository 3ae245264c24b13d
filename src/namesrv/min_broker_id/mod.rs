//! NOTIFY_MIN_BROKER_ID_CHANGE (code 905): notifies the brokers of a group when its lowest broker id changes.
//!
//! Every node follows the applied entries and tracks which notices are [`due`]. Only the leader passes them
//! to the [`sender`].

mod due;
mod sender;

pub use super::notices::NoticeCounters;
pub(crate) use sender::all_requests;
pub use sender::send_all;

use crate::limits::QUEUED_NOTICES_MAX;
use due::DueNotices;
use raft::Node;
use raft::WarnLimit;
use std::future::Future;
use std::sync::Arc;
use storage::Position;
use storage::command::Name;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio::time::Instant;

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
pub fn follow(
    node: &Node,
    counters: Arc<NoticeCounters>,
) -> (mpsc::Receiver<MinBrokerIdNotice>, impl Future<Output = ()> + Send + use<>) {
    let (outbox, notices) = mpsc::channel(QUEUED_NOTICES_MAX);
    let mut entries = node.entries();
    let mut leadership = node.leadership();
    leadership.mark_changed();
    let outbox = Outbox { outbox, counters, warnings: WarnLimit::new() };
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
            }
        }
    };
    (notices, following)
}

/// The queue that feeds the sender.
struct Outbox {
    outbox: mpsc::Sender<MinBrokerIdNotice>,
    counters: Arc<NoticeCounters>,
    warnings: WarnLimit,
}

impl Outbox {
    fn put(&self, notices: Vec<MinBrokerIdNotice>) {
        for notice in notices {
            match self.outbox.try_send(notice) {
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
