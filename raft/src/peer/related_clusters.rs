//! Two clusters are related if one was restored or recovered from the other, or both from a third. Their nodes have the
//! same addresses and clients, so only one of them may run. The same may hold for a cluster that a member has founded after
//! losing its disk.

use super::node_info::NodeInfo;
use crate::api::{AlertKey, NodeId};
use crate::local::LocalNode;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// The part of a cluster's ID that restores and recoveries pass on.
pub(crate) const ORIGIN_BITS: u128 = u64::MAX as u128;
/// A node without a leader calls each member again sooner than this, even if all others hang.
const REFUSAL_COUNTS_FOR: Duration = Duration::from_secs(8);

/// Whether `other` is a node of a related cluster.
pub(crate) fn is_related(local: &LocalNode, other: &NodeInfo) -> bool {
    let clusters = local.directory.cluster_id().zip(other.cluster_id);
    clusters.is_some_and(|(mine, theirs)| mine != theirs && mine & ORIGIN_BITS == theirs & ORIGIN_BITS)
}

/// Handles a call from a node that takes this one for its cluster's `member`.
pub(super) fn note_call(local: &LocalNode, caller: &NodeInfo, member: NodeId) {
    if is_related(local, caller) {
        return report(local, caller);
    }
    let (me, peer) = (local.id(), caller.node_id);
    let Some((mine, theirs)) = local.directory.cluster_id().zip(caller.cluster_id) else { return };
    // The host may have been reused on purpose, so this node goes on serving.
    if mine != theirs && caller.leader() == Some(peer) && local.members.load().ids().iter().eq([&me]) {
        let text = format!(
            "this node ({me}) is a cluster of its own, but node {peer}, the leader of another ({theirs:032x}), calls it as \
             its member {member}. If it is that member and has lost its data, it gives clients wrong answers: stop it, and \
             replace it as `raft-namesrv docs alerts` says. Otherwise run `raft-namesrv members remove {member}` in that \
             cluster"
        );
        local.alerts.raise_expiring(AlertKey::FormerCluster, text);
    }
}

/// Raises the alert about a node of a related cluster. Either cluster may have the data that matters.
fn report(local: &LocalNode, other: &NodeInfo) {
    let majorities = match (local.has_leader.load(Ordering::Relaxed), other.leader().is_some()) {
        (true, true) => "Both have a majority, and accept writes",
        (true, false) => "Only this one has a majority",
        (false, true) => "Only that one has a majority",
        (false, false) => "Neither has a majority",
    };
    let text = format!(
        "since a restore or recovery there are two clusters: this one of node {me}, and that of node {peer} \
         ({cluster:032x}). {majorities}. One must go: either stop node {peer} and the other nodes of its cluster, or \
         stop the nodes of this one. Then bring the stopped nodes back with empty data directories, as \
         `raft-namesrv docs alerts` says",
        me = local.id(),
        peer = other.node_id,
        cluster = other.cluster_id.unwrap_or_default(),
    );
    local.alerts.raise_expiring(AlertKey::FormerCluster, text);
}

/// Handles the refusal by a node of a related cluster that was found at a member's address.
pub(super) fn note_refusal(local: &LocalNode, other: &NodeInfo) {
    report(local, other);
    // Cluster IDs have no order, but a new cluster begins far beyond the log that it comes from.
    if other.members_at.map(|at| at.index) > local.log.state().last.map(|last| last.index) {
        *local.refused_by_successor.lock() = Some((other.node_id, Instant::now()));
    }
}

/// Returns a node of a cluster that has taken the place of this node's, for as long as it refuses this node.
pub(crate) fn successor(local: &LocalNode) -> Option<NodeId> {
    local.refused_by_successor.lock().filter(|(_, at)| at.elapsed() < REFUSAL_COUNTS_FOR).map(|(id, _)| id)
}
