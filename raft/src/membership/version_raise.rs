//! The leader raises the cluster version once all members support a newer one.

use super::changes::MemberChanges;
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::Raft;
use crate::consensus::types::Batch;
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::peers::Peers;
use crate::proposals::entry;
use openraft::impls::OneshotResponder;
use openraft::vote::leader_id_std::CommittedLeaderId;
use std::sync::Arc;
use std::time::Duration;
use storage::command::Origin;
use storage::deliberate_bug::Bug;
use storage::runtime::Runtime;
use storage::{Change, ClusterVersion, Command};
use tokio::time::sleep;

/// The interval is short because a new cluster also starts at the first version.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Raises the cluster version while this node is the leader.
pub(crate) struct VersionRaise {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) raft: Raft,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) applied: Arc<AppliedStatePublisher>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) changes: Arc<MemberChanges>,
}

impl VersionRaise {
    /// Runs until the cluster reaches the newest version this node supports, or the node stops.
    pub(crate) async fn run(self) {
        let stop = self.local.lifecycle.stop.clone();
        stop.run_until_cancelled(self.follow()).await;
    }

    async fn follow(&self) {
        while self.applied.table().cluster_version() < self.local.options.known_version {
            sleep(POLL_INTERVAL).await;
            if self.due().is_some() {
                // Keep older nodes from joining until the entry is applied. After that, they are refused.
                let _blocked = self.changes.block_changes().await;
                if let Some((term, to)) = self.due() {
                    self.raise(term, to).await;
                }
            }
        }
    }

    /// Returns this leader's term and the newest version that all members support, if it exceeds the
    /// cluster's.
    fn due(&self) -> Option<(u64, ClusterVersion)> {
        let term = self.monitor.term_to_propose_in()?;
        // A cluster's first command entry must hold its initial commands.
        if !self.applied.has_initial_commands() || self.local.disk.refuses_appends().is_some() {
            return None;
        }
        let me = self.local.id();
        let is_ignored = |id| Bug::RaiseWithoutAbsent.is_on() && self.peers.known_version(id).is_none();
        let known = self.local.members.load().ids().into_iter().map(|id| match id == me || is_ignored(id) {
            true => Some(self.local.options.known_version),
            // An unreachable member may come back running an older version.
            false => self.peers.known_version(id),
        });
        self.applied.table().cluster_version().raised(known).map(|to| (term, to))
    }

    async fn raise(&self, term: u64, to: ClusterVersion) {
        let origin = Origin { node: self.local.id(), peer: "".into(), unix_ms: self.local.runtime.unix_ms() };
        let command = Command { origin, change: Change::RaiseClusterVersion(to) };
        let bytes = match entry::encode(&[command]) {
            Ok(bytes) => bytes,
            Err(e) => return tracing::error!("failed to raise the cluster version: {e}"),
        };
        // Bypass the batcher, which refuses commands that the current cluster version does not support.
        let (responder, done) = OneshotResponder::new_pair();
        let write = self.raft.write(Batch(bytes)).responder(responder);
        if let Err(e) = write.with_leader(CommittedLeaderId::new(term)).await {
            return tracing::debug!("failed to raise the cluster version to {to}: {e}");
        }
        // Membership changes stay blocked until the entry is decided, so that no older node joins first. A
        // later leader that has the entry in its log applies it before it changes the membership.
        let mut leadership = self.monitor.subscribe_leadership();
        let done = tokio::select! {
            biased;
            done = done => done,
            _ = leadership.wait_for(|state| !state.leading || state.term != term) => {
                return tracing::debug!("the cluster version may not have been raised to {to}: lost leadership");
            }
        };
        match done {
            Ok(Ok(_)) => tracing::info!(
                "cluster version raised to {to}; older builds can no longer run in this cluster"
            ),
            Ok(Err(e)) => tracing::debug!("the cluster version may not have been raised to {to}: {e}"),
            Err(_) => {
                tracing::debug!("the cluster version may not have been raised to {to}: the node is stopping")
            }
        }
    }
}
