//! [`Node`], the public handle. `assemble` builds the components and starts their tasks.

mod assemble;
mod observer;

use crate::api::{
    AppliedEntry, Directory, LeaderState, Member, MemberChange, MessageError, Metrics, NodeId, OpenError,
    Options, PeerMessages, Proposed, ReadError, RequestError, Status, Superseded,
};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::Raft;
use crate::health::status::StatusReporter;
use crate::local::LocalNode;
use crate::membership::bootstrap;
use crate::membership::changes::MemberChanges;
use crate::membership::transfer::LeadershipTransfer;
use crate::monitor::Monitor;
use crate::monitor::state::NodeState;
use crate::peer::PeerNetwork;
use crate::peer::connection::Limit;
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Reply, Request};
use crate::peer::peers::Peers;
use crate::peer::related_clusters;
use crate::proposals::proposer::Proposer;
use crate::proposals::read_barrier::ReadBarrier;
use crate::rpc_handlers::messages::MessageHandlers;
use crate::util::{Histogram, Supervisor, blocking};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use storage::log::Log;
use storage::runtime::Runtime;
use storage::snapshots::Snapshots;
use storage::{Command, LogId, RouteInfo};
use tokio::sync::{broadcast, watch};
use tokio::time::{Instant, sleep, timeout};

/// Shutdown timeout for the leadership transfer.
const STOP_TRANSFER_MAX: Duration = Duration::from_millis(1500);
/// Shutdown timeout for draining queued commands.
const STOP_DRAIN_MAX: Duration = Duration::from_millis(1000);
/// Shutdown timeout for each of: stopping Raft, joining the tasks and closing the log.
const STOP_STEP_MAX: Duration = Duration::from_millis(700);

/// A handle to a running node. Clones are cheap and refer to the same node.
#[derive(Clone)]
pub struct Node {
    inner: Arc<Components>,
}

/// The components that [`Node`] delegates to.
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

/// A node's injected dependencies: storage, network, clock and message handler.
pub struct Parts {
    /// Stores the log and the vote.
    pub log: Arc<dyn Log>,
    /// Stores the snapshots.
    pub snapshots: Arc<dyn Snapshots>,
    /// Wall clock and randomness.
    pub runtime: Arc<dyn Runtime>,
    /// Connections to and from peers. In production, a [`crate::TcpPeers`].
    pub network: Arc<dyn PeerNetwork>,
    /// The random ID of the data directory.
    pub directory_id: u128,
    /// The remaining state in the data directory.
    pub directory: Arc<dyn Directory>,
    /// Handles application messages from other nodes.
    pub messages: Arc<dyn PeerMessages>,
}

impl Node {
    /// Starts the node: loads the latest snapshot, applies the entries known to be committed, and begins
    /// serving peers.
    ///
    /// # Errors
    /// See [`OpenError`].
    // Not an `async fn`: its body, and with it openraft's core, would be compiled again in every crate that
    // awaits it.
    #[inline(never)]
    pub fn open(options: Options, parts: Parts) -> BoxFuture<'static, Result<Self, OpenError>> {
        Box::pin(async move { Ok(assemble::start(options, parts).await?.node) })
    }

    /// Returns whether this node's data directory was a member of the cluster from its first entry on. A node that has
    /// purged that entry, or has not received it yet, answers `false`.
    pub async fn is_founder(&self) -> bool {
        bootstrap::is_founder(&self.inner.local).await
    }

    /// Returns the tables as of the last applied entry, as an immutable snapshot. Never blocks.
    #[must_use]
    pub fn table(&self) -> Arc<RouteInfo> {
        self.inner.applied.table()
    }

    /// Proposes a command, forwarding it to the leader if necessary, and waits until this node has applied
    /// it.
    ///
    /// # Errors
    /// The command was refused, or its outcome is still unknown at the deadline.
    pub async fn propose(&self, command: Command, deadline: Instant) -> Result<Proposed, RequestError> {
        let pending = self.metrics().begin_proposal();
        pending.end(self.inner.proposer.propose(command, deadline).await)
    }

    /// Proposes a command that originates on the leader of `term`, such as an expiry or a disconnect. It is
    /// never forwarded, and is refused unless this node is the leader in exactly that term.
    ///
    /// # Errors
    /// The same as for [`Node::propose`].
    pub async fn propose_in_term(
        &self,
        term: u64,
        command: Command,
        deadline: Instant,
    ) -> Result<Proposed, RequestError> {
        let pending = self.metrics().begin_proposal();
        pending.end(self.inner.proposer.propose_in_term(term, command, deadline).await)
    }

    /// Resolves once there has been no known leader for a second. Proposals and read barriers then fail fast
    /// until there is one.
    pub async fn leaderless(&self) {
        self.inner.monitor.leaderless().await;
    }

    /// Waits until [`Node::table`] reflects every write that was acknowledged anywhere before the call.
    /// Returns the revision that it waited for.
    ///
    /// # Errors
    /// No leader confirmed the read, or this node did not catch up in time.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<u64, ReadError> {
        self.inner.read_barrier.wait(deadline).await
    }

    /// On the leader, confirms its leadership with a quorum and returns the commit index. Every write
    /// acknowledged before the call is at or below it. Returns `None` if there is no confirmation by the
    /// deadline.
    pub async fn confirm_leadership(&self, deadline: Instant) -> Option<u64> {
        self.inner.read_barrier.confirm_leadership(deadline).await
    }

    /// If this node is the leader and forms a quorum with `voter`, returns its term and commit index without
    /// sending a message. The index is a valid read index for a request that `voter` received earlier,
    /// provided that the voter's [`Node::stored_term`] is no higher than this term when the result arrives.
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
    /// The deadline passed, or this node cannot catch up: it is lagging, or has had no leader for a second.
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), ReadError> {
        self.inner.monitor.wait_applied(index, deadline).await
    }

    /// Watches the last applied entry.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<Option<LogId>> {
        self.inner.applied.watch_applied()
    }

    /// Subscribes to applied entries. Each is delivered after its tables are visible. A receiver that lags
    /// gets an error and must rescan the tables.
    #[must_use]
    pub fn entries(&self) -> broadcast::Receiver<Arc<AppliedEntry>> {
        self.inner.applied.subscribe_events()
    }

    /// Consensus metrics since the node started.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.inner.local.metrics
    }

    /// Heartbeat round-trip times per peer, measured while this node was the leader.
    #[must_use]
    pub fn round_trips(&self) -> Vec<(NodeId, Arc<Histogram>)> {
        self.inner.peers.round_trips()
    }

    /// The last round trip to another member, or zero. A short timeout must come on top of it.
    #[must_use]
    pub fn round_trip(&self, to: NodeId) -> Duration {
        self.inner.peers.round_trip(to)
    }

    /// The number of commands on the leader that are waiting to be batched into an entry.
    #[must_use]
    pub fn proposals_queued(&self) -> usize {
        self.inner.proposer.queued()
    }

    /// Watches the leader.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<LeaderState> {
        self.inner.monitor.subscribe_leadership()
    }

    /// Returns the term if this node is the leader, has applied an entry of its term, serves at the cluster's
    /// version, and holds a valid quorum lease. This is only a hint: [`Node::confirm_leadership`] proves that no
    /// other node was elected.
    #[must_use]
    pub fn is_leader_with_lease(&self) -> Option<u64> {
        self.inner.monitor.lease().filter(|_| self.inner.applied.old_version().is_none())
    }

    /// Whether [`Node::table`] is at most a few seconds stale, so that a missing item really does not exist.
    /// Returns `false` if the node lost the leader for a second and has not caught up since, is lagging, or
    /// rejects entries. Lock-free.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.inner.monitor.is_current()
    }

    /// Watches the node's state, which is refreshed at least every 100 ms.
    #[must_use]
    pub fn state(&self) -> watch::Receiver<NodeState> {
        self.inner.monitor.subscribe()
    }

    /// Returns the proof that this node's data will never be current again. It means nothing while there is a leader.
    #[must_use]
    pub fn superseded(&self) -> Option<Superseded> {
        let local = &self.inner.local;
        let fenced = local.incarnations.fenced().map(|_| Superseded::Fenced);
        fenced.or_else(|| related_clusters::successor(local).map(Superseded::NewerCluster))
    }

    /// Returns this node's status report.
    #[must_use]
    pub fn status(&self) -> Status {
        self.inner.status.status()
    }

    /// The alerts in [`Node::status`], each with its key.
    #[must_use]
    pub fn alerts(&self) -> Vec<crate::api::Alert> {
        self.inner.status.alerts()
    }

    /// Raises an alert of the caller's for ten seconds, and logs it.
    pub fn raise_alert(&self, key: crate::api::AlertKey, text: String) {
        self.inner.local.alerts.raise_expiring(key, text);
    }

    /// [`Parts::runtime`], with the wall clock that the members agree on. Use it for times that other nodes see.
    #[must_use]
    pub fn runtime(&self) -> Arc<dyn Runtime> {
        self.inner.local.runtime.clone()
    }

    /// Transfers leadership to a voter, by default the one with the longest log, and waits until that voter
    /// is the leader. Works on any node. Returns the new leader.
    ///
    /// # Errors
    /// There is no leader, or the target is not a voter or was not elected in time.
    pub async fn transfer(&self, to: Option<NodeId>, deadline: Instant) -> Result<NodeId, RequestError> {
        self.inner.transfer.transfer(to, deadline).await
    }

    /// Changes the membership, one change at a time. Works on any node. Waits until the change is committed,
    /// or for a replacement, until the new node has caught up and is a voter.
    ///
    /// # Errors
    /// Refused if the node is unreachable, lagging or the leader itself, or if the quorum would be lost. The
    /// outcome is unknown if the deadline passes first.
    pub async fn change_members(&self, change: MemberChange, deadline: Instant) -> Result<(), RequestError> {
        self.inner.changes.change(change, deadline).await
    }

    /// Checks the removal of `old`, or its replacement by `successor`, as the leader would, and changes nothing.
    /// `answering` are the other members that respond.
    ///
    /// # Errors
    /// The leader would refuse the change.
    pub async fn rehearse_retirement(
        &self,
        old: NodeId,
        successor: Option<&Member>,
        answering: &BTreeSet<NodeId>,
    ) -> Result<(), RequestError> {
        self.inner.changes.rehearse_retirement(old, successor, answering).await.map_err(RequestError::Refused)
    }

    /// Returns the leader if it is another node and was heard from recently.
    #[must_use]
    pub fn other_leader(&self) -> Option<NodeId> {
        self.inner.monitor.leader().filter(|leader| *leader != self.inner.local.id())
    }

    /// Routes messages on `channel` to `handler` instead of [`Parts::messages`].
    pub fn answer_channel(&self, channel: u8, handler: Arc<dyn PeerMessages>) {
        self.inner.messages.set(channel, handler);
    }

    /// Sends an application message to another node and waits for the reply. Messages to one node on one
    /// channel (0 to 3) arrive in call order; see [`PeerMessages::handle`].
    ///
    /// # Errors
    /// The node is unreachable, or did not reply by the deadline.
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
            Ok(_) => Err(MessageError { to, reason: "unexpected reply".into() }),
            Err(e) => Err(MessageError { to, reason: e.to_string() }),
        }
    }

    /// Resolves with the reason when a task, the log or the disk has failed. The process must then exit.
    pub async fn died(&self) -> String {
        self.inner.local.lifecycle.supervisor.failed().await
    }

    /// Lets the caller's own tasks fail this node.
    #[must_use]
    pub fn supervisor(&self) -> &Supervisor {
        &self.inner.local.lifecycle.supervisor
    }

    /// Shuts down gracefully: rejects new commands, transfers leadership, drains queued commands, stops all
    /// tasks and closes the log. Takes a few seconds at most.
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
                Ok(leader) => tracing::info!("transferred leadership to node {leader} before stopping"),
                Err(error) => tracing::info!("stopping without a known successor: {error}"),
            }
        }
        let drained_by = Instant::now() + STOP_DRAIN_MAX;
        while proposer.queued() > 0 && Instant::now() < drained_by {
            sleep(Duration::from_millis(5)).await;
        }
        // A step that times out is abandoned, since the process is about to exit.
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
