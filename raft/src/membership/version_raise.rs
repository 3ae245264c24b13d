//! The leader raises the cluster version once all members support a newer one.

use super::changes::MemberChanges;
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::Raft;
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::peers::Peers;
use crate::proposals::own_entry;
use std::sync::Arc;
use std::time::Duration;
use storage::access::AclMode;
use storage::cluster_version::Feature;
use storage::command::UpdateSettings;
use storage::deliberate_bug::Bug;
use storage::{Change, ClusterVersion};
use tokio::time::sleep;

/// The interval is short because a new cluster starts at the oldest served version.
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
    /// Runs until the cluster reaches the newest version this node offers, or the node stops.
    pub(crate) async fn run(self) {
        let stop = self.local.lifecycle.stop.clone();
        stop.run_until_cancelled(self.follow()).await;
    }

    async fn follow(&self) {
        while self.applied.table().cluster_version() < self.local.options.offered_version() {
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

    /// Returns this leader's term and the newest version that all members offer, if it exceeds the
    /// cluster's.
    fn due(&self) -> Option<(u64, ClusterVersion)> {
        let term = self.monitor.term_to_propose_in()?;
        if !self.applied.is_established() || self.local.disk.refuses_appends().is_some() {
            return None;
        }
        let me = self.local.id();
        let is_ignored = |id| Bug::RaiseWithoutAbsent.is_on() && self.peers.current_info(id).is_none();
        let known = self.local.members.load().ids().into_iter().map(|id| match id == me || is_ignored(id) {
            true => Some(self.local.options.offered_version()),
            // An unreachable member may come back running an older version.
            false => self.peers.current_info(id).map(|info| info.offered_version()),
        });
        let to = self.applied.table().cluster_version().raised(known)?;
        (!self.brings_policy(to) || self.is_policy_the_same_afterward()).then_some((term, to))
    }

    fn brings_policy(&self, to: ClusterVersion) -> bool {
        to.has(Feature::OnePolicy) && self.applied.table().access_policy().is_none()
    }

    /// Whether every member would admit the same requests under this node's access settings as under its own. Without
    /// a user, a node's own `enforce` admits everyone, and the cluster's admits nobody.
    fn is_policy_the_same_afterward(&self) -> bool {
        let own = &self.local.options.upgrade.access;
        let others = self.local.members.load().ids().into_iter().filter(|id| *id != self.local.id());
        let mut others = others.map(|id| self.peers.current_info(id));
        others.all(|info| info.map_or(Bug::RaiseWithoutAbsent.is_on(), |info| info.has_access(own)))
            && (own.mode != AclMode::Enforce || self.applied.table().user_count() > 0)
    }

    /// Membership changes stay blocked until the entry is decided. A later leader that has it in its log applies it
    /// before it changes the membership.
    async fn raise(&self, term: u64, to: ClusterVersion) {
        let mut commands = vec![own_entry::raise(&self.local, to)];
        if self.brings_policy(to) {
            let properties = self.local.options.upgrade.access.to_update();
            commands
                .push(own_entry::command(&self.local, Change::UpdateAccess(UpdateSettings { properties })));
        }
        match own_entry::write(&self.raft, &self.monitor, term, &commands).await {
            Ok(true) => tracing::info!(
                "cluster version raised to {to}; older builds can no longer run in this cluster"
            ),
            Ok(false) => {
                tracing::debug!("the cluster version may not have been raised to {to}: lost leadership")
            }
            Err(e) => tracing::debug!("the cluster version may not have been raised to {to}: {e}"),
        }
    }
}
