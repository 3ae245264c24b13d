//! A node's view of its own state, as a pure state machine: [`Tracker::step`] turns [`Inputs`] into a
//! [`NodeState`].
//!
//! A node is *current* when its tables hold everything that was acknowledged up to a moment ago. That
//! requires three things:
//!
//! 1. **Contact.** The node has heard from a leader within [`CONTACT_TIMEOUT`]. A longer silence starts a new
//!    *contact epoch*.
//! 2. **Catch-up.** The node has applied a read index that it requested in this epoch. A message from the
//!    leader is not enough: it may have been sitting in a socket buffer while this process was paused. The
//!    first catch-up after startup ends *recovery*.
//! 3. **No lag.** The node appends and applies what the leader sends.

use super::backlog::Backlog;
use crate::api::{Lag, NodeId, Phase};
use crate::util::RunningClock;
use std::time::Duration;
use storage::ClusterVersion;
use tokio::time::Instant;

/// Contact is lost after this long without a leader. From then on, requests that need one fail fast.
pub const CONTACT_TIMEOUT: Duration = Duration::from_secs(1);
/// The quorum counts as lost after this many election timeouts without a leader. An election takes fewer.
const QUORUM_LOST_TIMEOUTS: u32 = 8;
/// A node is behind once a committed entry has waited this long to be applied.
const BEHIND_AFTER: Duration = Duration::from_secs(3);
/// A lagging node counts as caught up once no entry has been waiting this long.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(1);

/// A node's view of its own state. Readiness, status, alerts and metrics all derive from it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeState {
    /// The node's lifecycle phase.
    pub phase: Phase,
    /// Whether the membership lists this node as a voter.
    pub is_voter: bool,
    /// Whether this node's tables are known to differ from the cluster's.
    pub is_diverged: bool,
    /// The cluster version of the tables, if it is below [`ClusterVersion::OLDEST_SERVED`]. Recovery lasts until it
    /// has risen.
    pub old_version: Option<ClusterVersion>,
    /// The index of the last applied entry.
    pub applied: Option<u64>,
    /// A leader that can currently accept requests.
    pub leader: Option<NodeId>,
    /// Running time without such a leader.
    pub leaderless_for: Duration,
    /// Running time since the last contact with any leader.
    pub silent_for: Duration,
    /// Whether this member has not heard from a leader for longer than an election takes.
    pub is_quorum_lost: bool,
    /// When this node last heard from a leader, or held the lease as the leader.
    pub last_contact: Option<Instant>,
    /// When this node last had contact and was current. Heartbeats from a leader without a quorum do not
    /// advance this.
    pub fresh_at: Option<Instant>,
    /// The time until which this node is current, unless a later state supersedes this one.
    pub current_until: Option<Instant>,
    /// How far this node is behind the leader.
    pub lag: Lag,
}

impl Default for NodeState {
    fn default() -> Self {
        Self {
            phase: Phase::Waiting,
            is_voter: false,
            is_diverged: false,
            old_version: None,
            applied: None,
            leader: None,
            leaderless_for: Duration::ZERO,
            silent_for: Duration::ZERO,
            is_quorum_lost: false,
            last_contact: None,
            fresh_at: None,
            current_until: None,
            lag: Lag::default(),
        }
    }
}

/// The inputs to one step.
#[derive(Debug, Clone, Default)]
pub(crate) struct Inputs {
    pub(crate) is_stopping: bool,
    pub(crate) is_removed: bool,
    /// The node has a log or a snapshot.
    pub(crate) is_initialized: bool,
    pub(crate) is_member: bool,
    pub(crate) is_voter: bool,
    pub(crate) is_diverged: bool,
    pub(crate) is_disk_full: bool,
    /// The cluster's initial settings are applied. Any response sent before then would be wrong.
    pub(crate) has_initial_commands: bool,
    pub(crate) old_version: Option<ClusterVersion>,
    /// A leader that can currently accept requests.
    pub(crate) leader: Option<NodeId>,
    /// When this node last accepted a message from another leader.
    pub(crate) heard_at: Option<Instant>,
    /// When a quorum last acknowledged this node, if it is the leader and holds a lease.
    pub(crate) lease_acked_at: Option<Instant>,
    pub(crate) committed: u64,
    pub(crate) applied: Option<u64>,
    /// The response to [`Tracker::wants_read_index`], if it arrived since the last step.
    pub(crate) read_index: Option<ReadIndex>,
}

/// A read index, with the contact epoch in which it was requested.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadIndex {
    pub(crate) index: u64,
    pub(crate) epoch: u64,
}

/// A transition that the driver logs or acts on.
#[derive(Debug, PartialEq)]
pub(crate) enum Event {
    Recovered,
    LeaderLost(NodeId),
    LeaderBack(NodeId),
    QuorumLost(Duration),
    QuorumBack(NodeId, Duration),
}

/// Derives [`NodeState`] from inputs. It reads no clock and does no I/O.
pub(crate) struct Tracker {
    /// The longest election timeout.
    election_timeout: Duration,
    clock: RunningClock,
    state: NodeState,
    /// When this node last had evidence of a leader. On the leader itself, this is the last acknowledgment
    /// from a quorum, regardless of the length of the lease.
    proven_at: Option<Instant>,
    epoch: u64,
    /// The last epoch in which this node caught up; `None` until it has recovered.
    caught_up_in: Option<u64>,
    /// The read index that this node is catching up to.
    target: Option<ReadIndex>,
    backlog: Backlog,
    /// The last leader that this node was in contact with.
    last_leader: Option<NodeId>,
    /// Whether the loss of that leader has been reported.
    is_leader_lost: bool,
    /// How long that loss has lasted.
    outage: Duration,
}

impl Tracker {
    pub(crate) fn new(election_timeout: Duration, now: Instant) -> Self {
        Self {
            election_timeout,
            clock: RunningClock::new(now),
            state: NodeState::default(),
            proven_at: None,
            epoch: 0,
            caught_up_in: None,
            target: None,
            backlog: Backlog::default(),
            last_leader: None,
            is_leader_lost: false,
            outage: Duration::ZERO,
        }
    }

    pub(crate) fn state(&self) -> &NodeState {
        &self.state
    }

    /// The epoch for which the driver should request a read index, if this node needs one.
    pub(crate) fn wants_read_index(&self) -> Option<u64> {
        let is_wanted = self.state.leader.is_some() && self.target.is_none() && !self.is_caught_up();
        is_wanted.then_some(self.epoch)
    }

    /// Whether the node is waiting for entries to be applied, in which case each applied entry should trigger
    /// a step.
    pub(crate) fn is_catching_up(&self) -> bool {
        self.caught_up_in.is_none() || self.target.is_some()
    }

    /// Advances the state. Call it at least every [`RunningClock::TICK`].
    pub(crate) fn step(&mut self, inputs: &Inputs, now: Instant) -> Vec<Event> {
        let ran = self.clock.advance(now).running;
        let mut events = Vec::new();
        self.state.is_voter = inputs.is_voter;
        self.state.is_diverged = inputs.is_diverged;
        self.state.old_version = inputs.old_version;
        self.state.applied = inputs.applied;
        let had_contact = self.track_contact(inputs, now);
        events.extend(self.track_catch_up(inputs));
        self.track_lag(inputs, ran);
        events.extend(self.track_leader(inputs, had_contact, ran));
        self.state.phase = self.phase(inputs);
        self.track_freshness(now);
        events
    }

    /// Returns whether there was contact since the last step.
    fn track_contact(&mut self, inputs: &Inputs, now: Instant) -> bool {
        let proven_at = inputs.heard_at.max(inputs.lease_acked_at);
        if proven_at.is_some_and(|at| self.proven_at.is_none_or(|before| at >= before + CONTACT_TIMEOUT)) {
            self.epoch += 1;
        }
        self.proven_at = self.proven_at.max(proven_at);
        let contact = inputs.lease_acked_at.map(|_| now).or(inputs.heard_at);
        let is_new = contact > self.state.last_contact;
        self.state.last_contact = self.state.last_contact.max(contact);
        is_new
    }

    fn track_catch_up(&mut self, inputs: &Inputs) -> Option<Event> {
        let is_recovering = self.caught_up_in.is_none();
        // Recovery can take a long time, so it keeps its target even if contact is lost meanwhile.
        self.target = inputs.read_index.or(self.target).filter(|to| is_recovering || to.epoch == self.epoch);
        let reached = self.target.filter(|target| inputs.applied >= Some(target.index));
        // A new leader has applied everything that earlier leaders committed.
        let is_new_leader = is_recovering && inputs.lease_acked_at.is_some();
        let epoch = if is_new_leader { self.epoch } else { reached?.epoch };
        if !inputs.has_initial_commands || inputs.old_version.is_some() {
            return None;
        }
        self.caught_up_in = Some(epoch);
        self.target = None;
        is_recovering.then_some(Event::Recovered)
    }

    fn is_caught_up(&self) -> bool {
        self.caught_up_in == Some(self.epoch)
    }

    fn track_lag(&mut self, inputs: &Inputs, ran: Duration) {
        let lag = &mut self.state.lag;
        let applied = inputs.applied.unwrap_or(0);
        lag.entries = inputs.committed.saturating_sub(applied);
        // A recovering node has a lot to apply, and is not ready anyway.
        if self.caught_up_in.is_none() {
            return;
        }
        // Without a leader nothing is committed, and this node's tables are as good as any.
        let has_leader = inputs.leader.is_some();
        lag.age = self.backlog.age(if has_leader { ran } else { Duration::ZERO }, inputs.committed, applied);
        lag.is_behind = lag.age >= if lag.is_behind { CAUGHT_UP_WITHIN } else { BEHIND_AFTER };
        // A leader with a full disk misses no entries: it refuses to create them.
        let follows = if has_leader { inputs.lease_acked_at.is_none() } else { lag.disk_full };
        lag.disk_full = follows && inputs.is_disk_full;
    }

    fn track_leader(&mut self, inputs: &Inputs, had_contact: bool, ran: Duration) -> Option<Event> {
        let state = &mut self.state;
        // The time spent waiting for a cluster does not count as an outage.
        let has_just_joined = state.phase == Phase::Waiting && inputs.is_initialized;
        let outage = state.silent_for + ran;
        state.silent_for = if had_contact || has_just_joined { Duration::ZERO } else { outage };
        state.leader = inputs.leader;
        state.leaderless_for = if inputs.leader.is_some() || has_just_joined {
            Duration::ZERO
        } else {
            state.leaderless_for + ran
        };
        if !inputs.is_member || inputs.is_removed || inputs.is_stopping {
            state.is_quorum_lost = false;
            return None;
        }

        if state.silent_for < self.election_timeout {
            // Recent contact without a leader means that an election or a transfer is in progress.
            let leader = inputs.leader?;
            let is_same = self.last_leader.replace(leader) == Some(leader);
            let was_lost = std::mem::take(&mut self.is_leader_lost);
            if std::mem::take(&mut state.is_quorum_lost) {
                return Some(Event::QuorumBack(leader, self.outage));
            }
            // A new leader is logged anyway.
            return (was_lost && is_same).then_some(Event::LeaderBack(leader));
        }
        self.outage = outage;
        if !std::mem::replace(&mut self.is_leader_lost, true) {
            return self.last_leader.map(Event::LeaderLost);
        }
        if state.is_quorum_lost || state.silent_for < QUORUM_LOST_TIMEOUTS * self.election_timeout {
            return None;
        }
        state.is_quorum_lost = true;
        Some(Event::QuorumLost(outage))
    }

    fn phase(&self, inputs: &Inputs) -> Phase {
        if inputs.is_stopping {
            Phase::Stopping
        } else if inputs.is_removed {
            Phase::Removed
        } else if !inputs.is_initialized {
            Phase::Waiting
        } else if self.caught_up_in.is_none() {
            Phase::Recovering
        } else {
            Phase::Recovered
        }
    }

    fn track_freshness(&mut self, now: Instant) {
        let is_current = self.is_caught_up() && self.state.lag.keeps_up() && !self.state.is_diverged;
        // With a full disk, `lag.age` is the age of the tables, but only while contact has not been lost.
        let lag_tells_age = self.is_caught_up() && self.state.lag.disk_full;
        let state = &mut self.state;
        state.current_until = self.proven_at.filter(|_| is_current).map(|at| at + CONTACT_TIMEOUT);
        if state.current_until > Some(now) || lag_tells_age {
            state.fresh_at = state.last_contact;
        }
    }
}

#[cfg(test)]
mod tests;
