//! The stream of changes. It reads the replicated history, so it keeps no queue, and a slow reader just falls
//! behind.

use super::access::{Access, is_removed};
use super::{Changes, Error};
use crate::http_port::watch::{Feed, catch_up, check_current};
use crate::node::RunningNode;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;
use storage::RouteInfo;
use tokio::time::timeout;

/// A [`Stream`] of changes, from [`Node::watch`](crate::Node::watch) or [`Client::watch`](crate::Client::watch).
/// It ends after its first error.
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
    /// `follow` gets the flag that [`Watch::require_leader`] sets.
    pub(super) fn new<S>(follow: impl FnOnce(Arc<AtomicBool>) -> S) -> Self
    where
        S: Stream<Item = Result<Changes, Error>> + Send + 'static,
    {
        let requires_leader = Arc::default();
        Self { changes: follow(Arc::clone(&requires_leader)).fuse().boxed(), requires_leader }
    }

    pub(super) fn of_node(access: Access, revision: u64) -> Self {
        Self::new(|requires_leader| {
            let reader = Reader { feed: Feed { revision }, requires_leader };
            stream::try_unfold((access, reader), async |(access, reader)| {
                let (changes, reader) = access.call(|running| reader.next(running)).await??;
                Ok(Some((changes, (access, reader))))
            })
        })
    }

    /// Makes the watch end with [`Error::Unavailable`] instead of waiting for a leader. That of a node ends within
    /// seconds if the node is cut off; resume it at another. That of a client ends after it has tried all nodes for 15 s.
    #[must_use]
    pub fn require_leader(self) -> Self {
        self.requires_leader.store(true, Relaxed);
        self
    }

    /// Waits for the next revision that changed something. This method is cancel safe.
    ///
    /// # Errors
    /// [`Error::Compacted`], [`Error::Removed`], or the node has stopped.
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
            if is_removed(&running) {
                return Err(Error::Removed);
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
        Ok(self.feed.read(table).find_map(|(revision, records)| Changes::of(revision, &records)))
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
