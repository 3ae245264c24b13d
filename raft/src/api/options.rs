//! How a node takes part.

use crate::api::{Member, NodeId, PeerCredentials};
use arc_swap::ArcSwap;
use std::sync::Arc;
use std::time::Duration;
use storage::{ClusterVersion, Command};

/// How a node takes part.
#[derive(Debug, Clone)]
pub struct Options {
    /// This node.
    pub node_id: NodeId,
    /// The members named at the start. Used for the bootstrap; afterwards contacts only.
    pub members: Vec<Member>,
    /// Where this node listens for the others, if that is an address that they can use. Counts where `members` does not
    /// name this node.
    pub listen_address: Option<String>,
    /// Heartbeats and elections.
    pub timing: Timing,
    /// What this node proves itself with; its owner may replace them at any time.
    pub credentials: Arc<ArcSwap<PeerCredentials>>,
    /// The first commands of a new cluster; must be the same on all nodes at the bootstrap.
    pub initial_commands: Vec<Command>,
    /// When snapshots are made and the log is purged.
    pub snapshots: SnapshotPolicy,
    /// Most commands in a log entry.
    pub batch_commands_max: usize,
    /// From there on the tables do not grow ([`storage::RouteInfo::state_bytes`]).
    pub state_bytes_max: usize,
    /// The newest cluster version that the node knows and announces: [`ClusterVersion::KNOWN`], but for tests.
    pub known_version: ClusterVersion,
}

impl Options {
    /// See `batch_commands_max`.
    pub const BATCH_COMMANDS_MAX: usize = 512;
    /// See `state_bytes_max`.
    pub const STATE_BYTES_MAX: usize = 2 << 30;
}

/// Raft's timing, milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// Between two heartbeats of a leader.
    pub heartbeat_ms: u64,
    /// Shortest election timeout.
    pub election_min_ms: u64,
    /// Longest election timeout: the leader's lease.
    pub election_max_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self { heartbeat_ms: 100, election_min_ms: 250, election_max_ms: 500 }
    }
}

/// When a snapshot is made: at the first of these limits. The log is purged behind the older of the two kept snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// Log bytes since the last snapshot.
    pub log_bytes: u64,
    /// Entries since the last snapshot.
    pub entries: u64,
    /// Age of the last snapshot, when entries came since.
    pub age: Duration,
    /// Log bytes that may be kept for a voter that lags behind.
    pub log_bytes_max: u64,
}

impl Default for SnapshotPolicy {
    fn default() -> Self {
        Self {
            // A start applies the log behind the last snapshot again. This much takes about a second if it makes topics.
            log_bytes: 16 << 20,
            entries: 50_000,
            age: Duration::from_secs(3600),
            log_bytes_max: 512 << 20,
        }
    }
}
