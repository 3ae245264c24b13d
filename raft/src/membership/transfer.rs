//! Leadership transfer.

use super::run_to_completion;
use crate::api::{NodeId, RequestError};
use crate::consensus::raft::{Raft, matched};
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::message::{Reply, Request};
use crate::peer::peers::Peers;
use crate::proposals::leader_client::LeaderClient;
use crate::proposals::outcome::ProposalOutcome;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// How long to wait for the successor's log to match the leader's. Proposals are paused meanwhile.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(1000);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Transfers leadership.
pub(crate) struct LeadershipTransfer {
    local: Arc<LocalNode>,
    raft: Raft,
    monitor: Arc<Monitor>,
    peers: Arc<Peers>,
    leader: Arc<LeaderClient>,
}

impl LeadershipTransfer {
    pub(crate) fn new(
        local: Arc<LocalNode>,
        raft: Raft,
        monitor: Arc<Monitor>,
        peers: Arc<Peers>,
        leader: Arc<LeaderClient>,
    ) -> Self {
        Self { local, raft, monitor, peers, leader }
    }

    /// Asks the leader to transfer leadership to `to`, or to the voter with the longest log if `None`. Waits
    /// for the election and returns the new leader.
    pub(crate) fn transfer(
        self: &Arc<Self>,
        to: Option<NodeId>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<NodeId, RequestError>> {
        Box::pin(async move {
            let here = || self.transfer_own(to, deadline);
            let request = |time_left_ms| Request::TransferLeadership { to, time_left_ms };
            let done = |reply| match reply {
                Reply::Transferred { leader } => Ok(leader),
                other => Err(other),
            };
            let before = self.monitor.leadership();
            let outcome = self.leader.ask(deadline, here, request, done).await;
            // The election can overtake the reply, or the reply can be lost. The new leader shows the outcome.
            if matches!(outcome, ProposalOutcome::Unknown(_)) {
                let elected = tokio::select! {
                    biased;
                    elected = self.elected_after(before.term, deadline) => elected,
                    () = self.monitor.leaderless() => None,
                };
                let is_wanted = |leader: &NodeId| match to {
                    Some(to) => *leader == to,
                    None => before.leader.is_some_and(|former| former != *leader),
                };
                if let Some(leader) = elected.filter(is_wanted) {
                    return Ok(leader);
                }
            }
            outcome.into_result()
        })
    }

    /// Transfers this node's own leadership. Continues if the caller is cancelled.
    pub(crate) fn transfer_own(
        self: &Arc<Self>,
        to: Option<NodeId>,
        deadline: Instant,
    ) -> BoxFuture<'_, ProposalOutcome<NodeId>> {
        Box::pin(async move {
            let this = Arc::clone(self);
            run_to_completion(&self.local, async move { this.execute(to, deadline).await }).await
        })
    }

    async fn execute(&self, to: Option<NodeId>, deadline: Instant) -> ProposalOutcome<NodeId> {
        let me = self.local.id();
        let before = self.monitor.leadership();
        if before.leader != Some(me) {
            return ProposalOutcome::NotLeader("this node is not the leader".into());
        }
        if to == Some(me) {
            return ProposalOutcome::Done(me);
        }
        let Some(successor) = self.successor(to) else {
            return ProposalOutcome::refused(match to {
                Some(id) => format!("node {id} is not a reachable voter"),
                None => "no other voter is reachable".into(),
            });
        };
        self.monitor.begin_transfer(before.term);
        let by = deadline.min(Instant::now() + CATCH_UP_TIMEOUT);
        if !self.wait_until_caught_up(successor, by).await {
            self.monitor.cancel_transfer();
            return ProposalOutcome::refused(format!("node {successor} did not catch up in time"));
        }
        self.local.leader_changes.expect_end_of(before.term);
        if let Err(e) = self.raft.trigger().transfer_leader(successor).await {
            return ProposalOutcome::refused(e.to_string());
        }
        match self.elected_after(before.term, deadline).await {
            Some(leader) if leader == successor => ProposalOutcome::Done(leader),
            Some(other) => ProposalOutcome::refused(format!("node {other} was elected instead")),
            None => ProposalOutcome::Unknown(format!("node {successor} was not elected in time")),
        }
    }

    /// Waits for the leader of a term after `term`.
    async fn elected_after(&self, term: u64, deadline: Instant) -> Option<NodeId> {
        let mut changes = self.monitor.subscribe_leadership();
        let elected = changes.wait_for(|now| now.term > term && now.leader.is_some());
        timeout_at(deadline, elected).await.ok()?.ok()?.leader
    }

    /// Picks a reachable voter: `wanted`, or else the one with the longest log. Skips diverged nodes, which
    /// would refuse.
    fn successor(&self, wanted: Option<NodeId>) -> Option<NodeId> {
        let members = self.local.members.load();
        let mut candidates = matched(&self.raft);
        candidates.retain(|(id, _)| {
            *id != self.local.id()
                && members.is_voter(*id)
                && self.peers.is_reachable(*id)
                && (self.local.is_diverged() || !self.local.differing().contains(id))
                && wanted.is_none_or(|wanted| wanted == *id)
        });
        candidates.into_iter().max_by_key(|(_, last)| *last).map(|(id, _)| id)
    }

    async fn wait_until_caught_up(&self, successor: NodeId, by: Instant) -> bool {
        loop {
            let last = self.local.log.state().last;
            if matched(&self.raft).contains(&(successor, last)) {
                return true;
            }
            if Instant::now() >= by {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
