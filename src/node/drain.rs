//! Draining. A drained node serves no clients and gives up leadership, so it can stop without disruption. It
//! still votes.

use super::cluster_events;
use super::running::RunningNode;
use crate::api::StatusView;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::{MemberStatus, NodeId};
use std::time::Duration;
use storage::command::{ClusterEvent, Name};
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Timeout for each step: finding another ready node, transferring leadership, and disconnecting clients.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a drained node checks whether it is the leader.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl RunningNode {
    /// Returns once leadership has moved and the clients are disconnected. Without `force`, another member must be ready.
    pub(crate) async fn drain(&self, force: bool, operator: Name) -> Result<(), String> {
        let was_drained = self.server.is_drained();
        let result = self.hand_over(force).await;
        self.record_drain(was_drained, operator).await;
        result
    }

    /// Accepts clients again.
    pub(crate) async fn undrain(&self, operator: Name) {
        let was_drained = self.server.is_drained();
        self.server.set_drained(false);
        self.record_drain(was_drained, operator).await;
    }

    async fn record_drain(&self, was_drained: bool, operator: Name) {
        let drained = self.server.is_drained();
        if drained != was_drained {
            let event = ClusterEvent::NodeDrained { node: self.node.status().node_id, drained };
            cluster_events::record(self, event, operator).await;
        }
    }

    async fn hand_over(&self, force: bool) -> Result<(), String> {
        let needs_another = !force && self.readiness().is_ok();
        if needs_another && self.first_ready(self.others(), Instant::now() + STEP_TIMEOUT).await.is_none() {
            return Err(
                "not drained: no other member is ready, so clients would find no nameserver; use --force \
                 to drain anyway"
                    .to_owned(),
            );
        }
        self.server.set_drained(true);
        let resigned = self.resign(STEP_TIMEOUT).await;
        if timeout(STEP_TIMEOUT, self.server.disconnect_clients()).await.is_err() {
            self.server.close_clients();
        }
        match resigned {
            Err(why) if !force => Err(format!(
                "the clients are disconnected, but this node may still lead and will keep trying to step \
                 down: {why}"
            )),
            _ => Ok(()),
        }
    }

    /// Transfers leadership to a ready voter, if this node is the leader and is not the only voter.
    pub(crate) async fn resign(&self, within: Duration) -> Result<(), String> {
        let deadline = Instant::now() + within;
        let _turn = timeout_at(deadline, self.resigning.lock())
            .await
            .map_err(|_| "another transfer is in progress")?;
        let voters: Vec<_> = self.others().into_iter().filter(|other| other.voter).collect();
        if voters.is_empty() || !self.node.status().leadership.leading {
            return Ok(());
        }
        // Raft on its own might pick a drained or hung node, so it chooses only as a fallback, for builds that
        // report no status.
        let successor = self.first_ready(voters, deadline - within / 2).await;
        self.node.transfer(successor, deadline).await.map(drop).map_err(|error| error.to_string())
    }

    /// Steps down whenever this node is the leader while drained. The node still campaigns, because it may be the
    /// only node that can win.
    pub(crate) async fn resign_while_drained(self) {
        loop {
            sleep(POLL_INTERVAL).await;
            if !self.server.is_drained() || self.node.is_leader_with_lease().is_none() {
                continue;
            }
            // Leadership must not bounce between drained nodes.
            let voters = self.others().into_iter().filter(|other| other.voter).collect();
            if self.first_ready(voters, Instant::now() + STEP_TIMEOUT).await.is_some()
                && let Err(why) = self.resign(STEP_TIMEOUT).await
            {
                tracing::debug!("this node is drained and still leads: {why}");
            }
        }
    }

    fn others(&self) -> Vec<MemberStatus> {
        let status = self.node.status();
        status.members.into_iter().filter(|known| known.member.id != status.node_id).collect()
    }

    /// Returns the first of `members` to report that it is ready.
    async fn first_ready(&self, members: Vec<MemberStatus>, deadline: Instant) -> Option<NodeId> {
        let ask = |other: MemberStatus| self.status_of(other.member.id, false, deadline);
        let mut answers: FuturesUnordered<_> = members.into_iter().map(ask).collect();
        while let Some(answer) = answers.next().await {
            if let Ok(StatusView { ready: true, node_id, .. }) = answer {
                return Some(node_id);
            }
        }
        None
    }
}
