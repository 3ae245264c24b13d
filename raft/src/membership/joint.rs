//! Completes abandoned joint configurations.
//!
//! A log stored by 0.1.0 changes the voters in two steps: a joint configuration, then the new one. If its leader dies or
//! times out in between, nothing else would complete the change, and a majority of both sets would be required
//! forever.

use crate::api::AlertKey;
use crate::consensus::raft::Raft;
use crate::local::LocalNode;
use crate::monitor::Monitor;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A joint configuration that is seen on two consecutive polls counts as abandoned.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for the second step.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Alerts on an abandoned joint configuration, and completes it if this node is the leader.
pub(crate) struct JointEnd {
    local: Arc<LocalNode>,
    raft: Raft,
    monitor: Arc<Monitor>,
}

impl JointEnd {
    pub(crate) fn new(local: Arc<LocalNode>, raft: Raft, monitor: Arc<Monitor>) -> Self {
        Self { local, raft, monitor }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(self) {
        let stop = self.local.lifecycle.stop.clone();
        stop.run_until_cancelled(self.follow()).await;
    }

    async fn follow(&self) {
        let mut seen = None;
        loop {
            sleep(POLL_INTERVAL).await;
            // A removed voter never receives the entry that completes its removal.
            let joint = self.joint().filter(|_| !self.local.members.is_removed());
            match joint.filter(|_| joint == seen) {
                Some(index) => self.handle_abandoned(index).await,
                None => self.local.alerts.clear(&AlertKey::Joint),
            }
            seen = joint;
        }
    }

    /// Handles the abandoned joint configuration at `index`.
    async fn handle_abandoned(&self, index: u64) {
        let text = format!(
            "a change of voters (entry {index}) is half done: until the leader completes it, majorities of \
             both the old and the new voters are required. Start the voters that are down"
        );
        self.local.alerts.raise(AlertKey::Joint, text);
        if self.monitor.lease().is_some() {
            self.end().await;
        }
    }

    /// Returns the log index of the latest configuration, if it is joint.
    fn joint(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let newest = &metrics.membership_config;
        let is_joint = newest.membership().get_joint_config().len() > 1;
        newest.log_id().as_ref().filter(|_| is_joint).map(|id| id.index)
    }

    async fn end(&self) {
        // An empty change moves from the joint configuration to the newer voter set.
        let nothing = ChangeMembers::AddVoterIds(BTreeSet::new());
        let why = match timeout(STEP_TIMEOUT, self.raft.change_membership(nothing, false)).await {
            Ok(Ok(_)) => return tracing::info!("completed an abandoned joint configuration"),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timed out".to_owned(),
        };
        let text = format!("failed to complete the joint configuration ({why}); retrying");
        self.local.warn("joint configuration", text);
    }
}
