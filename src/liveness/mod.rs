//! Which brokers are alive.
//!
//! Each node keeps its own sessions and reports them to the leader; only the leader keeps leases and decides which brokers
//! are gone. All of that is soft state: removals, and begin and end of the mass eviction guard, are log entries.
//!
//! `driver` → `tracker` → `sessions`, `reporter`, `peers` (every node) and `leader` → `nodes`, `leases`, `disconnects`,
//! `removals`, `guard`. Nothing but `driver` waits, spawns or reads a clock.

mod clock;
mod disconnects;
mod driver;
mod guard;
mod leader;
mod leases;
mod messages;
mod nodes;
mod peers;
mod removals;
mod reporter;
mod sessions;
mod tracker;

#[cfg(test)]
mod tests;

pub use driver::{Liveness, Parts};

use raft::NodeId;
use std::time::Duration;
use storage::Position;

/// A connection of this node, numbered since the process started. Never used twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// How a connection ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClosedBy {
    /// The peer ended it: close, reset, keep-alive or user time-out.
    Peer,
    /// This node ended it: idle, limit, broken frame, stop. Removes no broker.
    ThisNode,
}

/// The table of sessions is full: the request is to be refused with SYSTEM_BUSY.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("no further session fits this node's table of sessions")]
pub struct SessionsFull;

/// The leader's answer about a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RegistrationStatus {
    /// In the table, and no removal is proposed.
    Registered {
        /// The leader's term.
        term: u64,
        /// The broker's incarnation at the leader.
        incarnation: Position,
        /// A read index from after the request: answer once this node has applied that.
        applied: u64,
    },
    /// Not in the table, and no removal is proposed any more: what is proposed now comes after it.
    NotRegistered,
    /// The leader cannot say now (no leader, no lease, own term not applied), or did not answer by the deadline.
    NotNow,
}

/// Settings of liveness.
#[derive(Debug, Clone)]
pub struct LivenessOptions {
    /// This node.
    pub node_id: NodeId,
    /// Mass eviction guard on or off.
    pub guard: bool,
    /// Share of the brokers, percent, above which removals within the window wait.
    pub guard_share_percent: u32,
    /// How long removals count together.
    pub guard_window: Duration,
    /// How long a broker is kept at most after its own timeout has passed.
    pub guard_hold: Duration,
    /// Pairs of a connection and a broker that this node tracks. Further brokers are refused with SYSTEM_BUSY.
    pub sessions_max: usize,
}

impl LivenessOptions {
    /// The defaults: guard on, 60 % within 10 s, kept for 10 minutes.
    #[must_use]
    pub fn new(node_id: NodeId) -> Self {
        Self {
            node_id,
            guard: true,
            guard_share_percent: 60,
            guard_window: Duration::from_secs(10),
            guard_hold: Duration::from_secs(600),
            sessions_max: 65_536,
        }
    }
}

/// How firmly a connection belongs to a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum Strength {
    /// After a BROKER_HEARTBEAT or QUERY_DATA_VERSION.
    Weak,
    /// After an accepted REGISTER_BROKER.
    Strong,
}

/// What a scrape asks for: nothing that grows with the brokers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    /// Mass eviction guard.
    pub guard: GuardStatus,
    /// Counters since the process started.
    pub counters: Counters,
}

/// Another node as its reports show it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeStatus {
    /// The node.
    pub node: NodeId,
    /// It reported within the last second.
    pub reachable: bool,
    /// Since its last report; `None` when this leader has had none.
    pub since_report: Option<Duration>,
}

/// The mass eviction guard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct GuardStatus {
    /// Switched on.
    pub enabled: bool,
    /// For how long it has been holding removals back; `None` while it does not.
    pub active_for: Option<Duration>,
    /// Brokers that it keeps; at the leader only.
    pub held: usize,
}

/// Counters since the process started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Heartbeats of brokers on connections of this node.
    pub heartbeats: u64,
    /// Reports sent to the leader.
    pub reports_sent: u64,
    /// Reports that got no answer.
    pub reports_failed: u64,
    /// Reports received that did not follow the one before: a full report was asked for.
    pub report_gaps: u64,
    /// Removals by expiry that this node applied.
    pub expired: u64,
    /// Removals by disconnect that this node applied.
    pub disconnected: u64,
    /// Removal proposals that failed and were decided anew.
    pub removals_retried: u64,
    /// Times that this process did not run for longer than the allowed lateness.
    pub pauses: u64,
    /// Heartbeats refused with SYSTEM_BUSY, since no further session fits.
    pub sessions_refused: u64,
}
