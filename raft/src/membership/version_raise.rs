//! The leader raises the cluster version once all members know a later one.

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
use storage::{Change, ClusterVersion, Command};
use tokio::time::sleep;

/// Between two looks. Short, since a new cluster begins with the first version too.
const LOOK_PAUSE: Duration = Duration::from_millis(25);

/// Raises the cluster version while this node leads.
pub(crate) struct VersionRaise {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) raft: Raft,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) applied: Arc<AppliedStatePublisher>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) changes: Arc<MemberChanges>,
}

impl VersionRaise {
    /// Looks until the cluster has the version that this node knows, or the node stops.
    pub(crate) async fn run(self) {
        let stop = self.local.lifecycle.stop.clone();
        stop.run_until_cancelled(self.follow()).await;
    }

    async fn follow(&self) {
        while self.applied.table().cluster_version() < self.local.options.known_version {
            sleep(LOOK_PAUSE).await;
            if self.due().is_some() {
                // No node that knows less may join before the entry is applied: from then on that is refused.
                let _turn = self.changes.turn().await;
                if let Some((term, to)) = self.due() {
                    self.raise(term, to).await;
                }
            }
        }
    }

    /// The term in which this node leads, and the version that all members know now, if it is later than the cluster's.
    fn due(&self) -> Option<(u64, ClusterVersion)> {
        let term = self.monitor.term_to_propose_in()?;
        // The first entry of commands of a cluster holds its initial commands.
        if !self.applied.has_initial_commands() || self.local.disk.refuses_appends().is_some() {
            return None;
        }
        let me = self.local.id();
        let known = self.local.members.load().ids().into_iter().map(|id| match id == me {
            true => Some(self.local.options.known_version),
            // One that is not reached may come back as an older build.
            false => self.peers.known_version(id),
        });
        self.applied.table().cluster_version().raised(known).map(|to| (term, to))
    }

    async fn raise(&self, term: u64, to: ClusterVersion) {
        let origin = Origin { node: self.local.id(), peer: "".into(), unix_ms: self.local.runtime.unix_ms() };
        let command = Command { origin, change: Change::RaiseClusterVersion(to) };
        let bytes = match entry::encode(&[command]) {
            Ok(bytes) => bytes,
            Err(e) => return tracing::error!("the cluster version is not raised: {e}"),
        };
        // Not through the batcher, which refuses what the cluster's version does not know yet.
        let (responder, done) = OneshotResponder::new_pair();
        let write = self.raft.write(Batch(bytes)).responder(responder);
        if let Err(e) = write.with_leader(CommittedLeaderId::new(term)).await {
            return tracing::debug!("the cluster version is not raised to {to}: {e}");
        }
        // Until it is decided, changes of members wait for the turn: a node that knows less must not join before it. A later
        // leader that finds the entry in its log has applied it before it changes members.
        let mut leadership = self.monitor.subscribe_leadership();
        let done = tokio::select! {
            biased;
            done = done => done,
            _ = leadership.wait_for(|state| !state.leading || state.term != term) => {
                return tracing::debug!("the cluster version is perhaps not raised to {to}: another node leads");
            }
        };
        match done {
            Ok(Ok(_)) => tracing::info!(
                "cluster version raised to {to}; older builds can no longer run in this cluster"
            ),
            Ok(Err(e)) => tracing::debug!("the cluster version is perhaps not raised to {to}: {e}"),
            Err(_) => tracing::debug!("the cluster version is perhaps not raised to {to}: the node stops"),
        }
    }
}
