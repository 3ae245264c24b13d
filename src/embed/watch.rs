//! The stream of changes. It reads the replicated history, so it keeps no queue, and a slow reader just falls
//! behind.

use super::Error;
use super::access::Access;
use crate::admin::history::{Handovers, RecordView};
use crate::admin::watch::{Feed, catch_up, check_current};
use crate::node::RunningNode;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use serde::Serialize;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;
use storage::RouteInfo;
use storage::controller::{Election, GroupChange};
use storage::outcome::Event as Recorded;
use storage::route_info::{AuditRecord, may_lack_topics};
use tokio::time::timeout;

/// The changes in one revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Changes {
    /// The revision. Pass it to [`Node::watch`](crate::Node::watch) to resume after it.
    pub revision: u64,
    /// The events, in order.
    pub events: Vec<Event>,
    /// Whether the revision changed more topics than the history records. If so, refetch the routes that you
    /// need.
    pub incomplete: bool,
}

/// One change. `broker` is the name of a broker group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "event", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields have RocketMQ's meanings")]
pub enum Event {
    /// A broker joined its group, or registered with different properties.
    BrokerRegistered { broker: String, id: i64, address: String },
    /// A broker unregistered, died or was replaced.
    BrokerRemoved { broker: String, id: i64, address: String },
    /// A topic was added to a group.
    TopicAdded { topic: String, broker: String },
    /// A topic's queue counts or permissions changed in a group.
    TopicChanged { topic: String, broker: String },
    /// A topic was removed from a group, or from all groups if `broker` is `None`.
    TopicRemoved { topic: String, broker: Option<String> },
    /// All topics in a group lost or regained their write permission.
    WritePermissionChanged { broker: String, writable: bool },
    /// A KV entry was set or deleted.
    KvChanged { namespace: String, key: String, deleted: bool },
    /// Cluster settings changed: each key with its new value.
    SettingsChanged { values: Vec<(String, String)> },
    /// The controller elected the broker at this address as the master of its group.
    MasterElected { broker: String, address: String, master_epoch: i32 },
    /// An operator drained a group, or ended its drain.
    DrainChanged { broker: String, drained: bool },
    /// An operator set or deleted an address view.
    AddressViewChanged { name: String },
    /// Any other change that the HTTP watch reports, such as a frozen master or a new user, with the same `kind`
    /// and the same sentence in `what`.
    Other { kind: String, broker: Option<String>, what: String },
}

impl Event {
    fn of(record: &AuditRecord) -> Option<Self> {
        let other = |RecordView { kind, broker, what, .. }| Self::Other { kind, broker, what };
        Self::typed(&record.event).or_else(|| RecordView::new(record, &Handovers::default()).map(other))
    }

    fn typed(recorded: &Recorded) -> Option<Self> {
        Some(match recorded.clone() {
            Recorded::BrokerRegistered { broker, id, address, .. } => {
                Self::BrokerRegistered { broker: broker.into(), id, address: address.into() }
            }
            Recorded::BrokerRemoved { broker, id, address, .. } => {
                Self::BrokerRemoved { broker: broker.into(), id, address: address.into() }
            }
            Recorded::TopicNew { topic, broker, .. } => {
                Self::TopicAdded { topic: topic.into(), broker: broker.into() }
            }
            Recorded::TopicChanged { topic, broker, .. } => {
                Self::TopicChanged { topic: topic.into(), broker: broker.into() }
            }
            Recorded::TopicGone { topic, broker } => {
                Self::TopicRemoved { topic: topic.into(), broker: broker.map(Into::into) }
            }
            Recorded::PermissionChanged { broker, writable, .. } => {
                Self::WritePermissionChanged { broker: broker.into(), writable }
            }
            Recorded::KvChanged { namespace, key, deleted } => {
                Self::KvChanged { namespace: namespace.into(), key: key.into(), deleted }
            }
            Recorded::SettingsChanged { changes } => Self::SettingsChanged {
                values: changes.into_iter().map(|(key, _, new)| (key.into(), new.into())).collect(),
            },
            Recorded::GroupChanged { broker, change } => {
                let GroupChange::MasterElected(Election { address, master_epoch, .. }) = *change else {
                    return None;
                };
                Self::MasterElected { broker: broker.into(), address: address.into(), master_epoch }
            }
            Recorded::DrainChanged { broker, drained } => {
                Self::DrainChanged { broker: broker.into(), drained }
            }
            Recorded::ViewChanged { name, .. } => Self::AddressViewChanged { name: name.into() },
            // These follow from the events above, or are reported as `Other`.
            Recorded::NameGone { .. }
            | Recorded::ClusterGone { .. }
            | Recorded::MinBrokerIdChanged { .. }
            | Recorded::Conflict { .. }
            | Recorded::EvictionGuardChanged { .. }
            | Recorded::Cluster(_)
            | Recorded::Registration(_)
            | Recorded::UserChanged { .. } => return None,
        })
    }
}

/// A [`Stream`] of changes, from [`Node::watch`](crate::Node::watch). It ends after its first error.
pub struct Watch {
    changes: BoxStream<'static, Result<Changes, Error>>,
    requires_leader: Arc<AtomicBool>,
}

/// How often a watch looks whether its node is in touch with the cluster, while nothing is applied.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

struct Reader {
    feed: Feed,
    requires_leader: Arc<AtomicBool>,
}

impl Watch {
    pub(super) fn new(access: Access, revision: u64) -> Self {
        let requires_leader = Arc::default();
        let reader = Reader { feed: Feed { revision }, requires_leader: Arc::clone(&requires_leader) };
        let changes = stream::try_unfold((access, reader), async |(access, reader)| {
            let (changes, reader) = access.call(|running| reader.next(running)).await??;
            Ok(Some((changes, (access, reader))))
        });
        Self { changes: changes.fuse().boxed(), requires_leader }
    }

    /// Makes the watch end with [`Error::Unavailable`] within seconds if its node is cut off, instead of
    /// waiting. Resume it at another node.
    #[must_use]
    pub fn require_leader(self) -> Self {
        self.requires_leader.store(true, Relaxed);
        self
    }

    /// Waits for the next revision that changed something. This method is cancel safe.
    ///
    /// # Errors
    /// [`Error::Compacted`], or the node has stopped.
    pub async fn recv(&mut self) -> Result<Changes, Error> {
        self.changes.next().await.unwrap_or(Err(Error::Stopped))
    }
}

impl Reader {
    async fn next(mut self, running: Arc<RunningNode>) -> Result<(Changes, Self), Error> {
        let node = &running.node;
        let mut applied = node.applied();
        loop {
            applied.mark_unchanged();
            // Only the leader can tell a revision that this node lacks from one that does not exist.
            let is_ahead = self.feed.is_ahead_of(&node.table());
            if (!is_ahead || catch_up(node).await.is_ok())
                && let Some(changes) = self.step(&node.table())?
            {
                return Ok((changes, self));
            }
            if self.requires_leader.load(Relaxed) {
                check_current(node).await.map_err(Error::Unavailable)?;
            }
            if let Ok(Err(_)) = timeout(CHECK_INTERVAL, applied.changed()).await {
                return Err(Error::Stopped);
            }
        }
    }

    fn step(&mut self, table: &RouteInfo) -> Result<Option<Changes>, Error> {
        if self.feed.is_compacted(table) || self.feed.is_from_another_history(table) {
            return Err(Error::Compacted(self.feed.revision));
        }
        Ok(self.feed.read(table).find_map(|(revision, records)| {
            let events: Vec<_> = records.iter().filter_map(|record| Event::of(record)).collect();
            (!events.is_empty()).then(|| Changes { revision, events, incomplete: may_lack_topics(&records) })
        }))
    }
}

impl Stream for Watch {
    type Item = Result<Changes, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.changes.poll_next_unpin(context)
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").finish_non_exhaustive()
    }
}
