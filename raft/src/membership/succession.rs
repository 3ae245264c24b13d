//! Replaces a leader whose process has ended, without waiting for its lease and an election timeout.
//!
//! The evidence is that the leader has closed the connection of its heartbeats, and that its port refuses new ones.
//! A firewall or a proxy can show that to one node, so a follower asks the others. Nothing changes until a majority
//! has seen the same and nobody disagrees. `docs/design/consensus.md` has the reasons.

use crate::api::NodeId;
use crate::consensus::raft::Raft;
use crate::consensus::types::raft_vote;
use crate::local::LocalNode;
use crate::peer::connection::Limit;
use crate::peer::connector::Connector;
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Reply, Request};
use crate::peer::peers::Peers;
use crate::util::join_all;
use openraft::raft::TransferLeaderRequest;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::Vote;
use storage::disk::SpaceLevel;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// A dying process closes its sockets one by one, so a round is repeated. The delay doubles each time.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(4);

/// See the module documentation.
pub(crate) struct Succession {
    local: Arc<LocalNode>,
    raft: Raft,
    peers: Arc<Peers>,
    connector: Connector,
    /// The number of control connections from each node.
    callers: watch::Sender<BTreeMap<NodeId, usize>>,
}

/// Counts a control connection until it is dropped.
pub(crate) struct Presence {
    succession: Arc<Succession>,
    node: NodeId,
}

impl Drop for Presence {
    fn drop(&mut self) {
        self.succession.callers.send_modify(|callers| {
            callers.entry(self.node).and_modify(|count| *count -= 1);
            callers.retain(|_, count| *count > 0);
        });
    }
}

impl Succession {
    pub(crate) fn new(local: Arc<LocalNode>, raft: Raft, peers: Arc<Peers>, connector: Connector) -> Self {
        Self { local, raft, peers, connector, callers: watch::Sender::default() }
    }

    /// Records that a node has opened a control connection.
    pub(crate) fn connected(self: &Arc<Self>, node: NodeId) -> Presence {
        // Only a close needs attention.
        self.callers.send_if_modified(|callers| {
            *callers.entry(node).or_default() += 1;
            false
        });
        Presence { succession: Arc::clone(self), node }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut closes = self.callers.subscribe();
        let lease = Duration::from_millis(self.local.options.timing.election_max_ms);
        let watch = async {
            while closes.changed().await.is_ok() {
                if let Some(leader) = self.disconnected_leader() {
                    // After the lease, the usual election takes over.
                    let _ = timeout(lease, self.replace(leader)).await;
                }
            }
        };
        self.local.lifecycle.stop.run_until_cancelled(watch).await;
    }

    /// Answers [`Request::IsLeaderGone`], with evidence that is newer than the question.
    pub(crate) async fn answer_is_leader_gone(&self, leader: Vote) -> Reply {
        let is_disconnected = || self.disconnected_leader() == Some(leader);
        if !(is_disconnected() && self.connector.is_port_closed(leader.node).await && is_disconnected()) {
            return Reply::LeaderMayLive;
        }
        self.local.leader_changes.expect_end_of(leader.term);
        if !self.may_lead() {
            return Reply::Unavailable("this node cannot lead".into());
        }
        Reply::LeaderGone { last: self.local.log.state().last }
    }

    fn disconnected_leader(&self) -> Option<Vote> {
        let vote = self.local.log.state().vote.filter(|vote| vote.committed && vote.node != self.local.id());
        vote.filter(|vote| !self.callers.borrow().contains_key(&vote.node))
    }

    fn may_lead(&self) -> bool {
        let local = &self.local;
        local.members.load().is_voter(local.id())
            && !local.lifecycle.is_stopping()
            && !local.is_diverged()
            && local.incarnations.fenced().is_none()
            && local.disk.space() != SpaceLevel::Min
            && !local.disk.has_lost_files()
    }

    async fn replace(&self, leader: Vote) {
        let mut delay = FIRST_RETRY_DELAY;
        while self.disconnected_leader() == Some(leader) && self.may_lead() {
            if self.is_successor(leader).await {
                tracing::info!(
                    "term {}: node {} has ended, so this node campaigns at once",
                    leader.term,
                    leader.node
                );
                // As in a transfer, the voters ignore the lease. openraft drops the request if its vote has changed.
                let request = TransferLeaderRequest::new(raft_vote(leader), self.local.id(), None);
                let _ = self.raft.handle_transfer_leader(request).await;
                return;
            }
            sleep(delay).await;
            delay *= 2;
        }
    }

    /// Returns whether the leader is gone, and this node has the best log among the witnesses.
    async fn is_successor(&self, leader: Vote) -> bool {
        let Reply::LeaderGone { last } = self.answer_is_leader_gone(leader).await else { return false };
        let (me, members) = (self.local.id(), self.local.members.snapshot());
        let deadline = Instant::now() + Duration::from_millis(self.local.options.timing.election_min_ms);
        let others = members.effective.voters.iter().copied().filter(|id| ![me, leader.node].contains(id));
        let ask = |id| async move {
            let (peer, request) = (self.peers.peer(id), Request::IsLeaderGone(leader));
            (id, peer.call(ChannelKind::Control, &request, Limit::Deadline(deadline)).await)
        };
        let mut witnesses = vec![me];
        for (id, reply) in join_all(others.map(ask)).await {
            match reply {
                Ok(Reply::LeaderGone { last: theirs }) if (theirs, id) < (last, me) => witnesses.push(id),
                Ok(Reply::LeaderGone { .. } | Reply::LeaderMayLive) => return false,
                _ => {}
            }
        }
        members.effective.is_majority(|id| witnesses.contains(&id))
            && self.disconnected_leader() == Some(leader)
    }
}
