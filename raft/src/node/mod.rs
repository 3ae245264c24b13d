//! The façade: [`Node`]. `assemble` makes the owners of all rooms and starts their tasks.

mod assemble;
mod observer;

use crate::api::{
    AppliedEntry, Directory, LeaderState, MemberChange, MessageError, Metrics, NodeId, OpenError, Options,
    PeerMessages, ProposeError, Proposed, ReadError, Status,
};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::Raft;
use crate::health::status::StatusReporter;
use crate::local::LocalNode;
use crate::membership::changes::MemberChanges;
use crate::membership::transfer::LeadershipTransfer;
use crate::monitor::Monitor;
use crate::monitor::state::NodeState;
use crate::peer::PeerNetwork;
use crate::peer::connection::Limit;
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Reply, Request};
use crate::peer::peers::Peers;
use crate::proposals::proposer::Proposer;
use crate::proposals::read_barrier::ReadBarrier;
use crate::rpc_handlers::messages::MessageHandlers;
use crate::util::{Histogram, blocking};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use storage::log::Log;
use storage::runtime::Runtime;
use storage::snapshots::Snapshots;
use storage::{Command, LogId, RouteInfo};
use tokio::sync::{broadcast, watch};
use tokio::time::{Instant, sleep, timeout};

/// To transfer leadership when stopping.
const STOP_TRANSFER_MAX: Duration = Duration::from_millis(1500);
/// To finish what is under way when stopping.
const STOP_DRAIN_MAX: Duration = Duration::from_millis(1000);
/// To end Raft, the tasks, the log; each.
const STOP_STEP_MAX: Duration = Duration::from_millis(700);

/// A node of the cluster. A cheap handle: clones are the same node.
#[derive(Clone)]
pub struct Node {
    inner: Arc<Components>,
}

/// The owners that the façade calls.
struct Components {
    local: Arc<LocalNode>,
    raft: Raft,
    applied: Arc<AppliedStatePublisher>,
    monitor: Arc<Monitor>,
    peers: Arc<Peers>,
    proposer: Arc<Proposer>,
    read_barrier: Arc<ReadBarrier>,
    transfer: Arc<LeadershipTransfer>,
    changes: Arc<MemberChanges>,
    status: StatusReporter,
    messages: Arc<MessageHandlers>,
}

/// What a node stands on.
pub struct Parts {
    /// Log and vote.
    pub log: Arc<dyn Log>,
    /// Snapshots.
    pub snapshots: Arc<dyn Snapshots>,
    /// Wall clock and randomness.
    pub runtime: Arc<dyn Runtime>,
    /// Connections to and from peers; in production [`crate::TcpPeers`] around the listening peer port.
    pub network: Arc<dyn PeerNetwork>,
    /// Random id of the data directory.
    pub directory_id: u128,
    /// The rest of what the data directory keeps.
    pub directory: Arc<dyn Directory>,
    /// Handles messages of other nodes.
    pub messages: Arc<dyn PeerMessages>,
}

impl Node {
    /// Starts the node: loads the newest snapshot, applies what is known to be committed, opens the peer port,
    /// and takes part.
    ///
    /// # Errors
    /// See [`OpenError`].
    // Not an `async fn`: its body, and with it openraft's core, would be compiled again in every crate that awaits it.
    #[inline(never)]
    pub fn open(options: Options, parts: Parts) -> BoxFuture<'static, Result<Self, OpenError>> {
        Box::pin(async move { Ok(assemble::start(options, parts).await?.node) })
    }

    /// The tables as of the last applied entry. A reader keeps what it got; it never waits.
    #[must_use]
    pub fn table(&self) -> Arc<RouteInfo> {
        self.inner.applied.table()
    }

    /// Carries a command out, through the leader wherever it is, and waits until this node has applied it.
    ///
    /// # Errors
    /// [`ProposeError`]: refused or unknown, by the deadline at the latest.
    pub async fn propose(&self, command: Command, deadline: Instant) -> Result<Proposed, ProposeError> {
        let pending = self.metrics().begin_proposal();
        pending.end(self.inner.proposer.propose(command, deadline).await)
    }

    /// Carries out what the leader of a term decided by itself (expiry, disconnect). Never forwarded; refused
    /// unless this node leads in exactly that term.
    ///
    /// # Errors
    /// As [`Node::propose`].
    pub async fn propose_in_term(
        &self,
        term: u64,
        command: Command,
        deadline: Instant,
    ) -> Result<Proposed, ProposeError> {
        let pending = self.metrics().begin_proposal();
        pending.end(self.inner.proposer.propose_in_term(term, command, deadline).await)
    }

    /// Resolves once no leader has been known for a second: until there is one, proposals and read barriers are refused.
    pub async fn leaderless(&self) {
        self.inner.monitor.leaderless().await;
    }

    /// Read barrier: after it, [`Node::table`] holds everything that was acknowledged anywhere before the call.
    /// Gives the revision that was waited for.
    ///
    /// # Errors
    /// No leader confirmed, or this node did not catch up in time.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<u64, ReadError> {
        self.inner.read_barrier.wait(deadline).await
    }

    /// At the leader: asks a quorum to confirm that it still leads, and returns the commit index. Everything that was
    /// acknowledged before the call is at or below it. `None`: not confirmed by the deadline.
    pub async fn confirm_leadership(&self, deadline: Instant) -> Option<u64> {
        self.inner.read_barrier.confirm_leadership(deadline).await
    }

    /// At the leader, if it and `voter` are a quorum: its term and its commit index, without any message. The index is a
    /// read index for a request that `voter` received earlier, provided that the voter's [`Node::stored_term`] is no
    /// higher than this term when it learns of it.
    #[must_use]
    pub fn read_index_with(&self, voter: NodeId) -> Option<(u64, u64)> {
        self.inner.read_barrier.read_index_with(voter)
    }

    /// The term of this node's last vote. Unlike [`Node::leadership`], it never lags.
    #[must_use]
    pub fn stored_term(&self) -> u64 {
        self.inner.local.stored_term()
    }

    /// The highest index that this node knows to be committed. It may not be applied yet.
    #[must_use]
    pub fn known_commit(&self) -> u64 {
        self.inner.monitor.known_commit()
    }

    /// Waits until this node has applied an index.
    ///
    /// # Errors
    /// Not reached by the deadline, or this node cannot get there now: it does not keep up with the leader, or has known
    /// none for a second.
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), ReadError> {
        self.inner.monitor.wait_applied(index, deadline).await
    }

    /// Last applied entry, as it moves.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<Option<LogId>> {
        self.inner.applied.watch_applied()
    }

    /// Entries as they are applied, after their tables are visible. A receiver that lags behind gets an error and
    /// must look at the tables instead.
    #[must_use]
    pub fn entries(&self) -> broadcast::Receiver<Arc<AppliedEntry>> {
        self.inner.applied.subscribe_events()
    }

    /// What consensus has measured since the start.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.inner.local.metrics
    }

    /// How long each peer took to answer heartbeats, while this node led.
    #[must_use]
    pub fn round_trips(&self) -> Vec<(NodeId, Arc<Histogram>)> {
        self.inner.peers.round_trips()
    }

    /// At the leader: commands that wait for a place in an entry.
    #[must_use]
    pub fn proposals_queued(&self) -> usize {
        self.inner.proposer.queued()
    }

    /// The leader, as it changes.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<LeaderState> {
        self.inner.monitor.subscribe_leadership()
    }

    /// Whether this node leads right now: it has applied an entry of its own term and a quorum has acknowledged
    /// it within the last lease. Returns the term. This is a hint: only [`Node::confirm_leadership`] proves that no other
    /// node was elected.
    #[must_use]
    pub fn is_leader_with_lease(&self) -> Option<u64> {
        self.inner.monitor.lease()
    }

    /// Whether [`Node::table`] has what was acknowledged until a few seconds ago, so that what it lacks does not exist. A
    /// node that has heard no leader for a second, and has not caught up since, cannot say so; nor can one that is behind
    /// the leader, or takes no entries. Takes no lock.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.inner.monitor.is_current()
    }

    /// What this node knows about itself, as it changes. It is refreshed at least every 100 ms.
    #[must_use]
    pub fn state(&self) -> watch::Receiver<NodeState> {
        self.inner.monitor.subscribe()
    }

    /// The report of this node.
    #[must_use]
    pub fn status(&self) -> Status {
        self.inner.status.status()
    }

    /// The alerts of [`Node::status`], each with its key.
    #[must_use]
    pub fn alerts(&self) -> Vec<crate::api::Alert> {
        self.inner.status.alerts()
    }

    /// Transfers leadership to a voter (`None`: to the one with the longest log), and waits until it leads. Works from
    /// any node. Gives the new leader.
    ///
    /// # Errors
    /// No leader, not a voter, or it was not elected in time.
    pub async fn transfer(&self, to: Option<NodeId>, deadline: Instant) -> Result<NodeId, ProposeError> {
        self.inner.transfer.transfer(to, deadline).await
    }

    /// Changes the membership, one change at a time. Works from any node; waits until the change is committed
    /// (for a replacement: until the new node has caught up and votes).
    ///
    /// # Errors
    /// Refused with the reason (not reached, not caught up, a quorum would be lost, the leader itself), or
    /// unknown when the deadline came first.
    pub async fn change_members(&self, change: MemberChange, deadline: Instant) -> Result<(), ProposeError> {
        self.inner.changes.change(change, deadline).await
    }

    /// The leader, if it is another node that was heard of late.
    #[must_use]
    pub fn other_leader(&self) -> Option<NodeId> {
        self.inner.monitor.leader().filter(|leader| *leader != self.inner.local.id())
    }

    /// From now on `handler` answers the messages of one channel, instead of [`Parts::messages`].
    pub fn answer_channel(&self, channel: u8, handler: Arc<dyn PeerMessages>) {
        self.inner.messages.set(channel, handler);
    }

    /// Sends a message to another node beside the log and waits for its answer. Messages of one channel (0 to 3) to
    /// one node arrive in the order of the calls; see [`PeerMessages::handle`].
    ///
    /// # Errors
    /// Not reached, or no answer by the deadline.
    pub async fn message(
        &self,
        to: NodeId,
        channel: u8,
        message: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, MessageError> {
        let peer = self.inner.peers.peer(to);
        let limit = Limit::Deadline(deadline);
        match peer.call(ChannelKind::Message(channel), &Request::Message(message), limit).await {
            Ok(Reply::Message(answer)) => Ok(answer),
            Ok(Reply::Unavailable(reason)) => Err(MessageError { to, reason }),
            Ok(_) => Err(MessageError { to, reason: "a reply to something else".into() }),
            Err(e) => Err(MessageError { to, reason: e.to_string() }),
        }
    }

    /// Resolves when openraft's core, the log or the disk has failed; the process must then exit. Gives the reason.
    pub async fn died(&self) -> String {
        self.inner.local.lifecycle.failed().await
    }

    /// Graceful stop: refuses new commands, transfers leadership, finishes what is under way, ends all tasks and
    /// closes the log. Takes a few seconds at most.
    pub async fn shutdown(&self) {
        let Components { local, raft, monitor, proposer, transfer, .. } = self.inner.as_ref();
        let tasks = &local.lifecycle.tasks;
        if !local.lifecycle.begin_stop() {
            tasks.wait().await;
            return;
        }
        let leads = monitor.leadership().leader == Some(local.id());
        if leads && local.members.load().effective.voters.len() > 1 {
            match transfer.transfer_own(None, Instant::now() + STOP_TRANSFER_MAX).await.into_result() {
                Ok(leader) => tracing::info!("leadership went to node {leader} before the stop"),
                Err(error) => tracing::info!("this node stops without a known successor: {error}"),
            }
        }
        let drained_by = Instant::now() + STOP_DRAIN_MAX;
        while proposer.queued() > 0 && Instant::now() < drained_by {
            sleep(Duration::from_millis(5)).await;
        }
        // A step that does not end in time ends with the process.
        let _ = timeout(STOP_STEP_MAX, raft.shutdown()).await;
        local.lifecycle.stop.cancel();
        tasks.close();
        let _ = timeout(STOP_STEP_MAX, tasks.wait()).await;
        let log = Arc::clone(&local.log);
        let closing = blocking(move || {
            log.close();
            Ok(())
        });
        let _ = timeout(STOP_STEP_MAX, closing).await;
    }
}

#[cfg(test)]
mod tests;
