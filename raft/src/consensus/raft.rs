//! openraft's handle, and what the other rooms read from its metrics.

use super::state_machine::StateMachine;
use super::types::{Types, log_id};
use crate::api::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::LogId;

/// openraft's handle.
pub(crate) type Raft = openraft::Raft<Types, StateMachine>;

/// On the leader: the last entry known to be in the log of each other member, which openraft calls matched.
pub(crate) fn matched(raft: &Raft) -> Vec<(NodeId, Option<LogId>)> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let replication = metrics.replication.iter().flatten();
    replication.map(|(id, matched)| (*id, matched.as_ref().map(log_id))).collect()
}

/// On the leader: for each other member, the time since it last answered a heartbeat or an append.
pub(crate) fn answered(raft: &Raft) -> BTreeMap<NodeId, Duration> {
    use openraft::Instant as _;
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let members = metrics.heartbeat.iter().flatten();
    members.filter_map(|(id, at)| Some((*id, at.as_ref()?.elapsed()))).collect()
}

/// On the leader: the other members that have answered within this time. An open connection proves nothing: the process
/// behind it may hang.
pub(crate) fn answering(raft: &Raft, within: Duration) -> BTreeSet<NodeId> {
    answered(raft).into_iter().filter(|(_, since)| *since < within).map(|(id, _)| id).collect()
}

/// Whether these nodes are a majority of the voters, and of both sets of voters while they change.
pub(crate) fn is_quorum(raft: &Raft, nodes: [NodeId; 2]) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let mut sets = metrics.membership_config.membership().get_joint_config().iter();
    sets.all(|voters| 2 * voters.iter().filter(|id| nodes.contains(id)).count() > voters.len())
}

/// The entry that holds the newest membership of the log; `None` when openraft has ended.
pub(crate) async fn newest_membership(raft: &Raft) -> Option<LogId> {
    let newest = raft.with_raft_state(|state| {
        let effective = state.membership_state.effective();
        effective.log_id().as_ref().map(log_id)
    });
    newest.await.ok().flatten()
}

/// Last entry known to be committed.
pub(crate) fn committed(raft: &Raft) -> Option<LogId> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.local_committed.as_ref().map(log_id)
}
