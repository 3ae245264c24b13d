//! A node's status report.

use crate::api::{Member, NodeId};
use std::time::Duration;
use storage::{ClusterVersion, LogId};

/// This node's view of the leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LeaderState {
    /// The current term.
    pub term: u64,
    /// The leader of that term, if known.
    pub leader: Option<NodeId>,
    /// This node is the leader *and* has applied the first entry of its term. Its lease may have expired, so
    /// check [`crate::Node::is_leader_with_lease`] before acting on this.
    pub leading: bool,
}

/// A node's lifecycle phase, which determines whether it may serve lookups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// The node has no cluster yet. It is waiting for the bootstrap, or for a member to add it.
    Waiting,
    /// The node has not yet applied everything that the leader had committed at first contact.
    Recovering,
    /// The node has caught up and may serve.
    Recovered,
    /// The node is no longer a member.
    Removed,
    /// The node is shutting down.
    Stopping,
}

/// Proof that a node's data will never be current again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Superseded {
    /// The node's data directory may no longer take part in Raft.
    Fenced,
    /// This node, at a member's address, is in a cluster that a restore or a recovery has put in place of this one.
    NewerCluster(NodeId),
}

/// A node's status report.
#[derive(Debug, Clone)]
pub struct Status {
    /// This node's ID.
    pub node_id: NodeId,
    /// The random cluster ID, generated at bootstrap.
    pub cluster_id: Option<u128>,
    /// The random ID of the data directory.
    pub directory_id: u128,
    /// The lifecycle phase.
    pub phase: Phase,
    /// The current leader. The leader is also reported as `None` if there was no recent contact, or if the
    /// leader has no majority.
    pub leadership: LeaderState,
    /// The time since the last contact with a leader, or `None` before the first. Zero on a leader with a
    /// valid lease.
    pub since_leader_contact: Option<Duration>,
    /// Members, voters first.
    pub members: Vec<MemberStatus>,
    /// Last entry in the log.
    pub last: Option<LogId>,
    /// Last entry known to be committed.
    pub committed: Option<LogId>,
    /// Last applied entry.
    pub applied: Option<LogId>,
    /// The cluster version as of the last applied entry.
    pub cluster_version: ClusterVersion,
    /// The highest cluster version that this node supports, as far as `version_max` lets the cluster rise.
    pub known_version: ClusterVersion,
    /// See [`crate::Upgrade::version_max`].
    pub version_max: Option<ClusterVersion>,
    /// How far this node is behind the leader.
    pub lag: Lag,
    /// Last purged entry.
    pub purged: Option<LogId>,
    /// Last entry in the newest snapshot.
    pub snapshot: Option<LogId>,
    /// The size of the log in bytes.
    pub log_bytes: u64,
    /// The last entry of the latest snapshot, and the state hash at that entry.
    pub state_hash: Option<(LogId, u128)>,
    /// Nodes whose state hash differed from this node's at the same entry. Includes this node once it is
    /// known to be the one that diverged, in which case it must not serve.
    pub diverged: Vec<NodeId>,
    /// The text of all alerts, with the commands that resolve them. Empty if there are none.
    pub alerts: String,
}

/// How far a node is behind the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lag {
    /// The number of entries that this node knows are committed but has not applied.
    pub entries: u64,
    /// The running time since this node learned that the oldest of those entries was committed.
    pub age: Duration,
    /// `age` is over the limit: the node is not keeping up with the leader.
    pub is_behind: bool,
    /// The disk is full, so this node rejects entries from the leader.
    pub disk_full: bool,
}

impl Lag {
    /// Whether the node appends and applies what the leader sends.
    pub(crate) fn keeps_up(&self) -> bool {
        !self.is_behind && !self.disk_full
    }
}

/// This node's view of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's ID and peer address.
    pub member: Member,
    /// The random ID of the member's data directory.
    pub directory_id: u128,
    /// `false` for a learner.
    pub voter: bool,
    /// Whether a connection to the member is open. Always `true` for this node.
    pub reachable: bool,
    /// The highest cluster version that the member supports. Only set on the leader, while the member is
    /// reachable.
    pub known_version: Option<ClusterVersion>,
    /// The last entry known to be in the member's log. Only set on the leader.
    pub matched: Option<LogId>,
}
