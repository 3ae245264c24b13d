//! Handlers for the call channel.

use super::wrong_channel;
use crate::api::NodeId;
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::{Raft, matched};
use crate::health::state_check::StateCheck;
use crate::local::LocalNode;
use crate::membership::addresses::AddressProof;
use crate::membership::bootstrap::Bootstrap;
use crate::membership::changes::MemberChanges;
use crate::membership::transfer::LeadershipTransfer;
use crate::peer::callers::Caller;
use crate::peer::message::{Reply, Request};
use crate::peer::node_info::NodeInfo;
use crate::proposals::encoded::EncodedCommand;
use crate::proposals::proposer::Proposer;
use crate::proposals::read_barrier::ReadBarrier;
use crate::proposals::wire;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a forwarded write waits for its node to receive a change of the access settings.
const POLICY_WAIT: Duration = Duration::from_secs(1);
const POLICY_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Handles forwarded commands, read barriers, membership changes, bootstrap and state checks.
pub(crate) struct CallRpc {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) raft: Raft,
    pub(crate) applied: Arc<AppliedStatePublisher>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) read_barrier: Arc<ReadBarrier>,
    pub(crate) transfer: Arc<LeadershipTransfer>,
    pub(crate) changes: Arc<MemberChanges>,
    pub(crate) bootstrap: Arc<Bootstrap>,
    pub(crate) addresses: Arc<AddressProof>,
    pub(crate) state_check: Arc<StateCheck>,
}

impl CallRpc {
    /// Handles one call. Requests are never forwarded twice: a follower replies that it is not the leader.
    pub(crate) async fn handle(&self, caller: &Caller, request: Request) -> Reply {
        if matches!(request, Request::BootstrapInfo) {
            if caller.info.cluster_id.is_none() && self.local.members.is_former(caller.info.node_id) {
                return Reply::Refused("this ID is spent".to_owned());
            }
            return Reply::BootstrapInfo(self.bootstrap.info());
        }
        let from = &caller.info;
        let is_member = caller.is_member(&self.local);
        if let Request::Dial(dial) = &request
            && (is_member || self.may_be_added_by(from))
        {
            return Reply::Dialed { failure: self.addresses.dial(dial).await.err() };
        }
        if !is_member {
            return Reply::Unavailable(format!("node {} is not a member", from.node_id));
        }
        match request {
            Request::ProposeEncoded { origin, change, time_left_ms } => {
                let deadline = deadline(time_left_ms);
                if !origin.peer.is_empty() && !self.has_access_policy(from.node_id).await {
                    return Reply::Refused(format!(
                        "node {} lacks the last change of the access settings; use another node until it has caught up",
                        from.node_id
                    ));
                }
                self.propose(deadline, EncodedCommand::decode(origin, change).await).await
            }
            Request::ReadIndex { time_left_ms } => {
                let outcome = self.read_barrier.read_index(deadline(time_left_ms)).await;
                wire::reply(outcome, |index| Reply::ReadIndex { index })
            }
            Request::TransferLeadership { to, time_left_ms } => {
                let outcome = self.transfer.transfer_own(to, deadline(time_left_ms)).await;
                wire::reply(outcome, |leader| Reply::Transferred { leader })
            }
            Request::ChangeMembers { change, time_left_ms } => {
                let outcome = self.changes.change_here(from.node_id, change, deadline(time_left_ms)).await;
                wire::reply(outcome, |()| Reply::MembersChanged)
            }
            Request::StateHash { index } => Reply::StateHash(self.state_check.hash_for_leader(index).await),
            Request::Diverged { index } => {
                self.state_check.record_divergence(from.node_id, index);
                Reply::Noted
            }
            Request::Outvoted { index } => {
                self.state_check.outvoted(index);
                Reply::Noted
            }
            _ => wrong_channel(),
        }
    }

    /// A new node knows no members, but the nodes that bootstrap or add it need it to dial. An interrupted addition can
    /// leave it with the cluster's id, and without the entry that names it.
    fn may_be_added_by(&self, caller: &NodeInfo) -> bool {
        let is_new =
            self.local.members.load().contact(self.local.id()).is_none() && !self.local.members.is_removed();
        self.local.directory.cluster_id().is_none_or(|id| is_new && caller.cluster_id == Some(id))
    }

    /// A node judges its clients by its own tables. One that lags would keep admitting what the cluster refuses.
    async fn has_access_policy(&self, node: NodeId) -> bool {
        let needed = self.applied.table().access_version().index;
        // Only the leader has a list, and no other node takes the write anyway.
        let lacks =
            || matched(&self.raft).iter().any(|(id, at)| *id == node && at.map_or(0, |at| at.index) < needed);
        let until = Instant::now() + POLICY_WAIT;
        while needed > 0 && lacks() {
            if Instant::now() >= until {
                return false;
            }
            sleep(POLICY_POLL_INTERVAL).await;
        }
        true
    }

    async fn propose(&self, deadline: Instant, encoded: Result<EncodedCommand, String>) -> Reply {
        if self.local.lifecycle.is_stopping() {
            // Another node may soon be the leader, so let the sender retry.
            return Reply::Unavailable("the node is stopping".into());
        }
        let outcome = match encoded {
            Ok(encoded) => self.proposer.submit_encoded(encoded, None, deadline).await,
            Err(reason) => return Reply::Refused(reason),
        };
        wire::reply(outcome, |proposed| Reply::Proposed {
            position: proposed.position,
            outcome: proposed.outcome,
        })
    }
}

fn deadline(time_left_ms: u64) -> Instant {
    Instant::now() + Duration::from_millis(time_left_ms)
}
