//! This node's view of its own state and of the leader.
//!
//! [`state`] implements the rules as a pure step function. One task (`node::observer`) runs it, and publishes
//! the result here. [`Monitor`] is the handle through which other components report facts and read the
//! result.

mod backlog;
pub(crate) mod state;

use crate::api::{LeaderState, NodeId, ReadError};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::{Raft, committed};
use crate::local::LocalNode;
use crate::util::RunningClock;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use state::{CONTACT_TIMEOUT, Inputs, NodeState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use storage::disk::SpaceLevel;
use tokio::sync::watch;
use tokio::time::Instant;

/// See the module documentation. Getters have no side effects.
pub(crate) struct Monitor {
    local: Arc<LocalNode>,
    raft: Raft,
    applied: Arc<AppliedStatePublisher>,

    /// The term and arrival time of the last message accepted from a leader.
    heard: watch::Sender<Option<(u64, Instant)>>,
    /// The highest commit index that any leader has sent. Heartbeats carry it, so a node that cannot append
    /// knows it too.
    leader_commit: AtomicU64,
    /// The term in which this node is transferring its leadership, or 0.
    transfer_term: AtomicU64,

    leadership: watch::Sender<LeaderState>,
    state: watch::Sender<NodeState>,
    /// [`NodeState::current_until`] in milliseconds since `started`, so that lookups take no lock.
    current_until_ms: AtomicU64,
    started: Instant,
}

/// Methods for reporting facts.
impl Monitor {
    pub(crate) fn new(local: Arc<LocalNode>, raft: Raft, applied: Arc<AppliedStatePublisher>) -> Self {
        Self {
            local,
            raft,
            applied,
            heard: watch::Sender::default(),
            leader_commit: AtomicU64::new(0),
            transfer_term: AtomicU64::new(0),
            leadership: watch::Sender::default(),
            state: watch::Sender::default(),
            current_until_ms: AtomicU64::new(0),
            started: Instant::now(),
        }
    }

    /// Records that openraft accepted a message from the leader of `term`.
    pub(crate) fn record_contact(&self, term: u64) {
        let now = Instant::now();
        self.heard.send_if_modified(|heard| {
            // A steady stream of appends is sampled by the next tick. Anything else triggers a step
            // immediately.
            heard.replace((term, now)).is_none_or(|(last, at)| last != term || now >= at + RunningClock::TICK)
        });
    }

    /// Records the commit index in a leader's message.
    pub(crate) fn record_commit(&self, index: u64) {
        self.leader_commit.fetch_max(index, Ordering::Relaxed);
    }

    /// Stops proposals and gives up the lease for the rest of `term`, because the successor may win at once.
    pub(crate) fn begin_transfer(&self, term: u64) {
        self.transfer_term.store(term, Ordering::Release);
    }

    /// Undoes [`Monitor::begin_transfer`]. Safe only if the successor never learned of the transfer.
    pub(crate) fn cancel_transfer(&self) {
        self.transfer_term.store(0, Ordering::Release);
    }
}

/// Methods for the task that runs the step function.
impl Monitor {
    pub(crate) fn subscribe_contact(&self) -> watch::Receiver<Option<(u64, Instant)>> {
        self.heard.subscribe()
    }

    /// Whether this process has heard from the leader of `term`.
    pub(crate) fn has_heard(&self, term: u64) -> bool {
        self.heard.borrow().is_some_and(|(heard, _)| heard == term)
    }

    /// Publishes the leader that openraft reports, and logs a change.
    pub(crate) fn publish_leadership(&self, now: LeaderState) {
        if now.leader.is_some() {
            self.local.metrics.note_leader(now.term);
            self.local.leader_changes.note_leader(now.term);
        }
        let before = self.leadership();
        if before == now {
            return;
        }
        self.leadership.send_replace(now);
        let term = now.term;
        match now.leader.filter(|leader| *leader != self.local.id()) {
            _ if now.leading => tracing::info!("term {term}: this node leads"),
            Some(leader) => tracing::info!("term {term}: node {leader} leads"),
            None if before.leading => tracing::info!("term {term}: this node no longer leads"),
            None => tracing::debug!("term {term}: no leader yet"),
        }
    }

    /// Samples the inputs of a step.
    pub(crate) fn inputs(&self, now: Instant) -> Inputs {
        let me = self.local.id();
        let members = self.local.members.load();
        let committed = committed(&self.raft).map_or(0, |id| id.index);
        Inputs {
            is_stopping: self.local.lifecycle.is_stopping(),
            is_removed: self.local.members.is_removed(),
            is_initialized: self.is_initialized(),
            is_member: members.contact(me).is_some(),
            is_voter: members.is_voter(me),
            is_diverged: self.local.is_diverged(),
            is_disk_full: self.local.disk.space() == SpaceLevel::Min,
            has_initial_commands: self.applied.has_initial_commands(),
            old_version: self.applied.old_version(),
            leader: self.leader(),
            heard_at: self.heard_at(),
            lease_acked_at: self.lease_with_age().and_then(|(_, age)| now.checked_sub(age)),
            committed: committed.max(self.leader_commit.load(Ordering::Relaxed)),
            applied: self.applied_index(),
            read_index: None,
        }
    }

    pub(crate) fn publish(&self, state: NodeState) {
        let until = state.current_until.map(|until| until.saturating_duration_since(self.started));
        let until_ms = until.map_or(0, |until| u64::try_from(until.as_millis()).unwrap_or(u64::MAX));
        self.current_until_ms.store(until_ms, Ordering::Release);
        self.local.has_leader.store(state.leader.is_some(), Ordering::Relaxed);
        self.state.send_replace(state);
    }
}

/// Methods for reading the state.
impl Monitor {
    /// The state as of the last step.
    pub(crate) fn state(&self) -> NodeState {
        self.state.borrow().clone()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<NodeState> {
        self.state.subscribe()
    }

    /// Whether this node is [current](state). Takes no lock, and the status expires on its own if the process
    /// is paused.
    pub(crate) fn is_current(&self) -> bool {
        let until_ms = self.current_until_ms.load(Ordering::Acquire);
        self.started.elapsed().as_millis() < u128::from(until_ms) && !self.local.is_diverged()
    }

    /// Whether this node has a log or a snapshot, and so belongs to a cluster.
    pub(crate) fn is_initialized(&self) -> bool {
        self.local.log.state().last.is_some() || self.applied.applied().is_some()
    }

    /// The highest index known to be committed.
    pub(crate) fn known_commit(&self) -> u64 {
        // openraft passes the index to the log before it applies the entry, and before its metrics show it.
        let committed = self.local.log.state().committed.max(self.applied.applied());
        committed.map_or(0, |id| id.index).max(self.leader_commit.load(Ordering::Relaxed))
    }

    /// The term and its leader, regardless of when that leader was last heard from.
    pub(crate) fn leadership(&self) -> LeaderState {
        *self.leadership.borrow()
    }

    pub(crate) fn subscribe_leadership(&self) -> watch::Receiver<LeaderState> {
        self.leadership.subscribe()
    }

    /// The leader to send requests to. A leader that has not been heard from recently is probably dead, and a
    /// sent request cannot be recalled.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        let LeaderState { leader, leading, .. } = self.leadership();
        let leader = leader.filter(|leader| leading || *leader != self.local.id())?;
        self.since_contact().is_some_and(|since| since < self.peer_timeout()).then_some(leader)
    }

    /// The time since the last contact with a leader; zero on a leader with a lease.
    pub(crate) fn since_contact(&self) -> Option<Duration> {
        if self.lease().is_some() {
            return Some(Duration::ZERO);
        }
        let last_contact = self.state.borrow().last_contact;
        last_contact.max(self.heard_at()).map(|at| at.elapsed())
    }

    /// The term, if this node is its leader and is not transferring its leadership.
    pub(crate) fn term_to_propose_in(&self) -> Option<u64> {
        let state = self.leadership();
        let is_transferring = self.transfer_term.load(Ordering::Acquire) == state.term;
        (state.leading && !is_transferring).then_some(state.term)
    }

    /// The term, if this node is its leader and holds a valid lease.
    ///
    /// A lease is a hint for liveness, never a proof: an early election ignores it, and followers may use
    /// different timeouts. Acknowledging a write requires a read index.
    pub(crate) fn lease(&self) -> Option<u64> {
        self.lease_with_age().map(|(term, _)| term)
    }

    /// The longest election timeout, which is also the length of the lease.
    pub(crate) fn election_timeout_max(&self) -> Duration {
        Duration::from_millis(self.local.options.timing.election_max_ms)
    }

    /// A leader or follower that is silent for this long counts as unreachable.
    pub(crate) fn peer_timeout(&self) -> Duration {
        2 * self.election_timeout_max()
    }

    /// The term of the lease, and the time since a quorum last acknowledged it.
    fn lease_with_age(&self) -> Option<(u64, Duration)> {
        use openraft::Instant as _;
        let term = self.term_to_propose_in()?;
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.state != ServerState::Leader || metrics.current_term != term {
            return None;
        }
        if metrics.membership_config.voter_ids().eq([self.local.id()]) {
            return Some((term, Duration::ZERO));
        }
        let age = metrics.last_quorum_acked?.elapsed();
        (age < self.election_timeout_max()).then_some((term, age))
    }

    fn heard_at(&self) -> Option<Instant> {
        self.heard.borrow().map(|(_, at)| at)
    }

    fn applied_index(&self) -> Option<u64> {
        self.applied.applied().map(|id| id.index)
    }
}

/// Methods for waiting. A request that cannot succeed must not wait out its deadline: a registering broker
/// holds a lock that its senders need, and another nameserver may be able to respond.
impl Monitor {
    /// Resolves once this node has had no leader for [`CONTACT_TIMEOUT`].
    pub(crate) async fn leaderless(&self) {
        self.wait_for(|state| self.is_leaderless(state)).await;
    }

    /// Resolves once a node other than `leader` is the leader.
    pub(crate) async fn replaced(&self, leader: NodeId) {
        let is_other = |state: &LeaderState| state.leader.is_some_and(|now| now != leader);
        // `self` holds the sender, so the channel is open.
        let _ = self.subscribe_leadership().wait_for(is_other).await;
    }

    /// Waits until `index` is applied. Fails fast while this node lags or has no leader.
    pub(crate) async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), ReadError> {
        if self.applied_index() >= Some(index) {
            return Ok(());
        }
        tokio::select! {
            biased;
            reached = self.applied.wait_for(index, deadline, &self.local.lifecycle.stop) => reached,
            () = self.wait_for(|state| !state.lag.keeps_up() || self.is_leaderless(state)) => {
                Err(ReadError::Behind { wanted: index, applied: self.applied_index().unwrap_or(0) })
            }
        }
    }

    fn is_leaderless(&self, state: &NodeState) -> bool {
        // A leader may have been found since the last step.
        state.leaderless_for >= CONTACT_TIMEOUT && self.leader().is_none()
    }

    async fn wait_for(&self, condition: impl Fn(&NodeState) -> bool) {
        let mut changes = self.subscribe();
        // The condition runs on a copy, because it may lock the channel again.
        while !condition(&self.state()) {
            let _ = changes.changed().await;
        }
    }
}
