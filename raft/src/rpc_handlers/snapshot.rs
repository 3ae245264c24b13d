//! Receives snapshots from the leader.

use super::{unavailable, wrong_channel};
use crate::api::AlertKey;
use crate::consensus::raft::Raft;
use crate::consensus::snapshot::{self, SnapshotData, Staged};
use crate::consensus::types::{raft_vote, vote};
use crate::local::LocalNode;
use crate::peer::message::{Reply, Request};
use crate::peer::node_info::NodeInfo;
use crate::snapshots::receiving::Receiving;
use crate::util::blocking;
use std::io;
use std::sync::Arc;
use storage::Vote;
use storage::disk::SpaceLevel;
use storage::route_info::LoadError;
use storage::snapshots::{SnapshotMeta, Snapshots};
use tokio::sync::Mutex;

/// Handles the requests of a snapshot transfer.
pub(crate) struct SnapshotRpc {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) snapshots: Arc<dyn Snapshots>,
    pub(crate) raft: Raft,
}

/// The snapshot being received on one connection.
#[derive(Default)]
pub(crate) struct SnapshotReceiver {
    incoming: Mutex<Option<Incoming>>,
}

struct Incoming {
    leader: Vote,
    receiving: Receiving,
}

impl SnapshotRpc {
    pub(crate) async fn handle(
        &self,
        from: &NodeInfo,
        receiver: &SnapshotReceiver,
        request: Request,
    ) -> Reply {
        match self.part(from, receiver, request).await {
            Ok(reply) => reply,
            Err(e) => {
                let text = format!("failed to receive a snapshot from node {}: {e}", from.node_id);
                self.local.warn("received snapshot", text);
                if is_unsupported_version(&e) {
                    let me = self.local.id();
                    let text = format!("this node ({me}) has stopped following the leader: {e}");
                    self.local.alerts.raise_expiring(AlertKey::ClusterVersion, text);
                }
                unavailable(e)
            }
        }
    }

    async fn part(
        &self,
        from: &NodeInfo,
        receiver: &SnapshotReceiver,
        request: Request,
    ) -> io::Result<Reply> {
        let mut incoming = receiver.incoming.lock().await;
        let current = self.local.log.state().vote.unwrap_or_default();
        match request {
            Request::SnapshotBegin { vote: leader, meta } => {
                if raft_vote(current) > raft_vote(leader) {
                    return Ok(Reply::Snapshot { vote: current });
                }
                if self.local.disk.space() != SpaceLevel::Ok {
                    return Err(io::Error::other("the disk is nearly full"));
                }
                let snapshots = Arc::clone(&self.snapshots);
                *incoming = None;
                let known = self.local.options.known_version;
                let receiving = blocking(move || Receiving::begin(meta, &snapshots, known)).await?;
                *incoming = Some(Incoming { leader, receiving });
                Ok(Reply::Snapshot { vote: leader })
            }
            Request::SnapshotChunks { first, chunks } => {
                let Incoming { leader, mut receiving } = incoming.take().ok_or_else(not_begun)?;
                let receiving = blocking(move || {
                    receiving.chunks(first, &chunks)?;
                    Ok(receiving)
                })
                .await?;
                *incoming = Some(Incoming { leader, receiving });
                Ok(Reply::Snapshot { vote: leader })
            }
            Request::SnapshotEnd { chunks } => {
                let Incoming { leader, receiving } = incoming.take().ok_or_else(not_begun)?;
                let (meta, staged) = blocking(move || receiving.finish(chunks)).await?;
                tracing::info!("received snapshot {} from node {}", meta.last, from.node_id);
                Ok(Reply::Snapshot { vote: install(&self.raft, leader, &meta, staged).await? })
            }
            _ => Ok(wrong_channel()),
        }
    }
}

/// Hands a received snapshot to openraft. Returns this node's vote once the snapshot is installed or refused.
pub(crate) async fn install(
    raft: &Raft,
    leader: Vote,
    meta: &SnapshotMeta,
    staged: Staged,
) -> io::Result<Vote> {
    let data = SnapshotData::Staged(Box::new(staged));
    let snapshot = openraft::Snapshot { meta: snapshot::raft_meta(meta)?, snapshot: data };
    let response = raft.install_full_snapshot(raft_vote(leader), snapshot).await.map_err(io::Error::other)?;
    Ok(vote(&response.vote))
}

/// Whether the snapshot requires a cluster version that this node does not support.
fn is_unsupported_version(error: &io::Error) -> bool {
    let error = error.get_ref().and_then(|error| error.downcast_ref::<LoadError>());
    matches!(error, Some(LoadError::Version { .. }))
}

fn not_begun() -> io::Error {
    io::Error::other("no snapshot transfer is in progress")
}
