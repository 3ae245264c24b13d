//! Entries that the leader writes on its own. They bypass the batcher's checks, which would refuse a raise of the
//! cluster version.

use super::entry;
use crate::consensus::raft::Raft;
use crate::consensus::types::{Batch, Types};
use crate::local::LocalNode;
use crate::monitor::Monitor;
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use openraft::vote::leader_id_std::CommittedLeaderId;
use storage::command::Origin;
use storage::runtime::Runtime;
use storage::{Change, ClusterVersion, Command};

/// Returns the command with which this node raises the cluster version.
pub(crate) fn raise(local: &LocalNode, to: ClusterVersion) -> Command {
    command(local, Change::RaiseClusterVersion(to))
}

/// Returns a command of this node.
pub(crate) fn command(local: &LocalNode, change: Change) -> Command {
    Command { origin: Origin { node: local.id(), peer: "".into(), unix_ms: local.runtime.unix_ms() }, change }
}

/// Writes one entry in `term`, and waits until it is applied. Returns `false` if the leadership ends first. The next
/// leader then either commits the entry or discards it.
pub(crate) async fn write(
    raft: &Raft,
    monitor: &Monitor,
    term: u64,
    commands: &[Command],
) -> Result<bool, String> {
    let bytes = entry::encode(commands).map_err(|e| e.to_string())?;
    let (responder, done) = OneshotResponder::new_pair();
    let write = raft.write(Batch(bytes)).responder(responder);
    write.with_leader(CommittedLeaderId::new(term)).await.map_err(|e| e.to_string())?;
    let mut leadership = monitor.subscribe_leadership();
    let written = tokio::select! {
        biased;
        written = done => written,
        _ = leadership.wait_for(|state| !state.leading || state.term != term) => return Ok(false),
    };
    let result: ClientWriteResult<Types> = written.map_err(|_| "the node is stopping".to_owned())?;
    result.map(|_| true).map_err(|e| e.to_string())
}
