//! The stream of changes. It reads the replicated history, so it keeps no queue, and a slow reader just falls
//! behind.

use super::Error;
use super::access::Access;
use crate::admin::watch::is_from_before_restore;
use crate::node::RunningNode;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use serde::Serialize;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use storage::RouteInfo;
use storage::controller::{Election, GroupChange};
use storage::outcome::Event as Recorded;
use storage::route_info::may_lack_topics;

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
}

impl Event {
    fn of(recorded: &Recorded) -> Option<Self> {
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
            // These follow from the events above, or do not affect any response to a client.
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
pub struct Watch(BoxStream<'static, Result<Changes, Error>>);

struct Cursor {
    revision: u64,
}

impl Watch {
    pub(super) fn new(access: Access, revision: u64) -> Self {
        let changes = stream::try_unfold((access, Cursor { revision }), async |(access, cursor)| {
            let (changes, cursor) = access.call(|running| cursor.next(running)).await??;
            Ok(Some((changes, (access, cursor))))
        });
        Self(changes.fuse().boxed())
    }

    /// Waits for the next revision that changed something. This method is cancel safe.
    ///
    /// # Errors
    /// [`Error::Compacted`], or the node has stopped.
    pub async fn recv(&mut self) -> Result<Changes, Error> {
        self.0.next().await.unwrap_or(Err(Error::Stopped))
    }
}

impl Cursor {
    async fn next(mut self, running: Arc<RunningNode>) -> Result<(Changes, Self), Error> {
        let mut applied = running.node.applied();
        loop {
            applied.mark_unchanged();
            if let Some(changes) = self.step(&running.node.table())? {
                return Ok((changes, self));
            }
            applied.changed().await.map_err(|_| Error::Stopped)?;
        }
    }

    /// Advances to the next revision that has events, or to the table's revision if there is none.
    fn step(&mut self, table: &RouteInfo) -> Result<Option<Changes>, Error> {
        if self.revision < table.history_complete_after() || is_from_before_restore(table, self.revision) {
            return Err(Error::Compacted(self.revision));
        }
        let mut rest = table.audit_after(self.revision).peekable();
        while let Some(revision) = rest.peek().map(|record| record.at.index) {
            let records: Vec<_> =
                std::iter::from_fn(|| rest.next_if(|record| record.at.index == revision)).collect();
            let events: Vec<_> = records.iter().filter_map(|record| Event::of(&record.event)).collect();
            if !events.is_empty() {
                self.revision = revision;
                return Ok(Some(Changes { revision, events, incomplete: may_lack_topics(&records) }));
            }
        }
        self.revision = self.revision.max(table.revision().map_or(0, |id| id.index));
        Ok(None)
    }
}

impl Stream for Watch {
    type Item = Result<Changes, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").finish_non_exhaustive()
    }
}
