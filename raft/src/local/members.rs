//! This node's view of the membership.

use crate::api::NodeId;
use arc_swap::{ArcSwap, Guard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use storage::LogId;

/// A member's address and data directory, as recorded in the membership.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Contact {
    /// The `host:port` of the peer port.
    pub(crate) address: String,
    /// The random ID of the data directory. A node with the same node ID but a different directory is not
    /// this member.
    pub(crate) directory_id: u128,
}

/// One membership configuration from the log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MemberSet {
    /// The log ID of the membership entry, or `None` before the first membership.
    pub(crate) at: Option<LogId>,
    /// In a joint configuration, the union of both voter sets.
    pub(crate) voters: BTreeSet<NodeId>,
    /// All members, including learners.
    pub(crate) nodes: BTreeMap<NodeId, Contact>,
}

impl MemberSet {
    /// Whether `counts` holds for a majority of the voters.
    pub(crate) fn is_majority(&self, mut counts: impl FnMut(NodeId) -> bool) -> bool {
        2 * self.voters.iter().filter(|id| counts(**id)).count() > self.voters.len()
    }
}

/// The effective and the committed membership.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Members {
    /// The latest membership in the log, committed or not.
    pub(crate) effective: MemberSet,
    /// The latest membership that is known to be committed.
    pub(crate) committed: MemberSet,
}

impl Members {
    /// Finds a member in the effective or the committed membership.
    pub(crate) fn contact(&self, id: NodeId) -> Option<&Contact> {
        self.effective.nodes.get(&id).or_else(|| self.committed.nodes.get(&id))
    }

    pub(crate) fn is_voter(&self, id: NodeId) -> bool {
        self.effective.voters.contains(&id)
    }

    /// The node IDs in either membership.
    pub(crate) fn ids(&self) -> BTreeSet<NodeId> {
        self.effective.nodes.keys().chain(self.committed.nodes.keys()).copied().collect()
    }
}

/// This node's current view of the membership.
#[derive(Default)]
pub(crate) struct MemberView {
    current: ArcSwap<Members>,
    /// IDs that have left the membership or are about to.
    retired: ArcSwap<BTreeSet<NodeId>>,
    /// This node was removed from the cluster.
    removed: AtomicBool,
}

impl MemberView {
    /// Returns the current members. Do not hold the guard across an await; use [`MemberView::snapshot`]
    /// instead.
    pub(crate) fn load(&self) -> Guard<Arc<Members>> {
        self.current.load()
    }

    /// Returns an owned handle to the current members.
    pub(crate) fn snapshot(&self) -> Arc<Members> {
        self.current.load_full()
    }

    pub(crate) fn store(&self, members: Members) {
        self.current.store(Arc::new(members));
    }

    /// Records IDs that have left the membership or are about to.
    pub(crate) fn add_retired(&self, ids: impl Iterator<Item = NodeId>) {
        self.retired.store(Arc::new(self.retired.load().iter().copied().chain(ids).collect()));
    }

    /// Whether a node is a former member. `--members` may still list it.
    pub(crate) fn is_former(&self, id: NodeId) -> bool {
        self.retired.load().contains(&id) && self.load().contact(id).is_none()
    }

    /// Whether this node was removed from the cluster.
    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    pub(crate) fn set_removed(&self, removed: bool) {
        self.removed.store(removed, Ordering::Release);
    }
}
