//! Passes a received snapshot to openraft once that is safe.

use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::Raft;
use crate::consensus::snapshot::{self, SnapshotData, Staged};
use crate::consensus::types::{RaftVote, log_id, raft_vote};
use crate::local::LocalNode;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use storage::Vote;
use storage::snapshots::SnapshotMeta;
use tokio::sync::{RwLock, RwLockReadGuard};
use tokio::time::sleep;

/// How often to poll the log and openraft's state during an install.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Hands received snapshots to openraft.
pub(crate) struct SnapshotInstaller {
    local: Arc<LocalNode>,
    raft: Raft,
    applied: Arc<AppliedStatePublisher>,
    /// Held shared while passing entries to openraft, and exclusively while passing it a snapshot.
    append_gate: RwLock<()>,
}

impl SnapshotInstaller {
    pub(crate) fn new(local: Arc<LocalNode>, raft: Raft, applied: Arc<AppliedStatePublisher>) -> Self {
        Self { local, raft, applied, append_gate: RwLock::default() }
    }

    /// Returns a guard that must be held while passing entries to openraft.
    pub(crate) async fn appending(&self) -> RwLockReadGuard<'_, ()> {
        self.append_gate.read().await
    }

    /// Like [`Self::appending`], but returns `None` instead of waiting.
    pub(crate) fn try_appending(&self) -> Option<RwLockReadGuard<'_, ()>> {
        self.append_gate.try_read().ok()
    }

    /// Hands a received snapshot to openraft. This must not overlap with appending or applying entries that
    /// the snapshot replaces: openraft 0.10.0-alpha.37 would read purged entries and panic.
    pub(crate) async fn install(
        &self,
        leader: Vote,
        meta: SnapshotMeta,
        staged: Staged,
    ) -> io::Result<RaftVote> {
        let raft_meta = snapshot::raft_meta(&meta)?;
        let last = raft_meta.last_log_id;
        let gate = self.append_gate.write().await;
        if !self.wait_for_idle_log(leader).await? {
            return Err(io::Error::other("the leader changed during the snapshot transfer"));
        }
        let data = SnapshotData::Staged(Box::new(staged));
        let snapshot = openraft::Snapshot { meta: raft_meta, snapshot: data };
        let install = self.raft.install_full_snapshot(raft_vote(leader), snapshot);
        tokio::pin!(install);
        // Appends may resume as soon as openraft has recorded the snapshot. The state machine preserves the
        // order.
        let known = async {
            while self
                .raft
                .with_raft_state(move |state| state.snapshot_meta.last_log_id < last)
                .await
                .unwrap_or(false)
            {
                sleep(POLL_INTERVAL).await;
            }
        };
        let early = tokio::select! {
            biased;
            done = &mut install => Some(done),
            () = known => None,
        };
        drop(gate);
        let done = match early {
            Some(done) => done,
            None => install.await,
        };
        done.map(|response| response.vote).map_err(io::Error::other)
    }

    /// Waits until the whole log is durable and all committed entries are applied. Returns whether this node
    /// still follows `leader`.
    async fn wait_for_idle_log(&self, leader: Vote) -> io::Result<bool> {
        loop {
            let (current, committed) = self
                .raft
                .with_raft_state(|state| (*state.vote_ref(), state.local_committed().copied()))
                .await
                .map_err(io::Error::other)?;
            if current != raft_vote(leader) {
                return Ok(false);
            }
            let committed = committed.as_ref().map(log_id);
            let flushed = self.local.log.oldest_wait().is_none();
            if flushed && self.applied.applied() >= committed {
                return Ok(true);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
