//! The openraft handle, and accessors for its metrics.

use super::state_machine::StateMachine;
use super::types::{Types, log_id};
use crate::api::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::LogId;

/// openraft's handle.
pub(crate) type Raft = openraft::Raft<Types, StateMachine>;

/// Returns the last entry known to be replicated to each member. Leader only.
pub(crate) fn matched(raft: &Raft) -> Vec<(NodeId, Option<LogId>)> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let replication = metrics.replication.iter().flatten();
    replication.map(|(id, matched)| (*id, matched.as_ref().map(log_id))).collect()
}

/// Returns the time since each other member last acknowledged a heartbeat or an append. Leader only.
pub(crate) fn answered(raft: &Raft) -> BTreeMap<NodeId, Duration> {
    use openraft::Instant as _;
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let members = metrics.heartbeat.iter().flatten();
    members.filter_map(|(id, at)| Some((*id, at.as_ref()?.elapsed()))).collect()
}

/// Returns the other members that have responded within `within`. An open connection is not enough, since the
/// process may be hung. Leader only.
pub(crate) fn answering(raft: &Raft, within: Duration) -> BTreeSet<NodeId> {
    answered(raft).into_iter().filter(|(_, since)| *since < within).map(|(id, _)| id).collect()
}

/// Returns whether `nodes` are a majority of the voters, or of both voter sets in a joint configuration.
pub(crate) fn is_quorum(raft: &Raft, nodes: [NodeId; 2]) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let mut sets = metrics.membership_config.membership().get_joint_config().iter();
    sets.all(|voters| 2 * voters.iter().filter(|id| nodes.contains(id)).count() > voters.len())
}

/// Returns the ID of the latest membership entry, or `None` if openraft has shut down.
pub(crate) async fn newest_membership(raft: &Raft) -> Option<LogId> {
    let newest = raft.with_raft_state(|state| {
        let effective = state.membership_state.effective();
        effective.log_id().as_ref().map(log_id)
    });
    newest.await.ok().flatten()
}

/// Returns the last entry known to be committed.
pub(crate) fn committed(raft: &Raft) -> Option<LogId> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.local_committed.as_ref().map(log_id)
}
