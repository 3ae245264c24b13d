//! Alerts: conditions that an operator must know about while they last.
//!
//! A node raises an [`AlertKey`]. Operators see an [`AlertCode`], which may stand for several keys, or come from comparing
//! the nodes. [`table`] has one row for each code.

mod cluster_key;
mod table;

pub use cluster_key::ClusterKey;
pub use table::{AlertCode, AlertSubject};

use super::NodeId;
use std::fmt;
use table::CREDENTIALS;

/// An alert raised on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alert {
    /// The encoded [`AlertKey`].
    pub key: String,
    /// What is wrong, and what to do.
    pub text: String,
}

impl Alert {
    /// Creates an alert.
    #[must_use]
    pub fn new(key: &AlertKey, text: String) -> Self {
        Self { key: key.to_string(), text }
    }
}

/// The cause of an alert.
///
/// `Display` and [`AlertKey::decode`] define how the key is encoded in a node's status. Nodes running
/// different releases exchange encoded keys, and operators use them to acknowledge alerts, so the encoding
/// never changes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum AlertKey {
    /// This node has no leader that is backed by a majority.
    NoLeader,
    /// This node is the leader, and some members are not responding.
    Unreached,
    /// Votes took longer than an election timeout to sync.
    SlowDisks,
    /// The tables are close to their size limit.
    StateLimit,
    /// A change of voters is incomplete.
    Joint,
    /// This node is waiting for a cluster, or its member list names nodes of another one.
    Bootstrap,
    /// The cluster ID cannot be saved.
    ClusterId,
    /// This build does not support the cluster version of the data that the leader sends.
    ClusterVersion,
    /// The initial settings cannot be committed.
    InitialCommands,
    /// Peers cannot reach this node at its configured address.
    OwnAddress,
    /// The disk is hung, or files on it were deleted or changed.
    Disk,
    /// The disk is nearly full.
    DiskSpace,
    /// A snapshot cannot be written.
    Snapshot,
    /// An unfinished write was truncated from the log at startup.
    TruncatedTail,
    /// This node's data directory is not the one in the membership.
    OwnDirectory,
    /// This node's data directory is fenced: it may no longer take part in Raft.
    Fenced,
    /// The mass eviction guard is holding back broker evictions.
    EvictionGuard,
    /// Some brokers known to the nameservers being replaced are missing.
    Adoption,
    /// `aclMode=enforce` has no effect, because there are no users.
    NoUsers,
    /// Controlled broker groups have no living master.
    NoMaster,
    /// Controlled broker groups have a single replica in their SyncStateSet.
    SingleCopy,
    /// A master was recently elected from outside the SyncStateSet.
    UncleanElection,
    /// Controlled broker groups get no automatic failover at present.
    FailoverSuspended,
    /// The controller refuses brokers that it does not know.
    RefusedBrokers,
    /// The credentials with this name failed to reload, or expire soon.
    Credentials(String),
    /// Handshakes with this peer are failing.
    Peer(NodeId),
    /// This peer speaks a different version of the peer protocol.
    VersionOf(NodeId),
    /// This peer has seen another process with this node's ID.
    RefusedBy(NodeId),
    /// A process claims this ID, but has a different data directory.
    DirectoryOf(NodeId),
    /// A process is running on a copy of this member's data directory.
    IncarnationOf(NodeId),
    /// This node's tables differ from those on another node.
    StateOf(NodeId),
    /// A key from a newer release.
    Unknown(String),
    /// This node leads and a majority responds, but its entries are not committed.
    CommitsStalled,
    /// This node cannot open a connection to a member, or large messages to it get lost.
    #[non_exhaustive]
    LinkTo {
        /// The member.
        node: NodeId,
    },
    /// This node turns brokers and clients away, because it has as many connections as it may.
    ConnectionLimit,
    /// This node's process can open no more files or connections.
    OpenFiles,
    /// This node's process can start no more threads.
    ThreadLimit,
    /// The disk has nearly no inodes left.
    DiskInodes,
    /// This node's wall clock differs from those of most others.
    Clock,
    /// The leader keeps changing, and not because of transfers or crashes.
    LeaderChanges,
    /// A recently elected master lacks topics that its predecessor had.
    HiddenTopics,
    /// The members have different values of `aclMode`.
    AclModes,
    /// The clusters from before and after a recovery, a restore or the loss of a first node's disk both have a running node.
    FormerCluster,
    /// Java's KV file has entries that may be newer than the cluster's.
    JavaKvFile,
    /// This node replaces itself, and has not taken its place in the cluster yet.
    Replacement,
}

impl AlertKey {
    /// The keys that are raised for a process that was rejected as member `id`.
    pub(crate) fn identity_of(id: NodeId) -> [Self; 2] {
        [Self::DirectoryOf(id), Self::IncarnationOf(id)]
    }

    /// The node that the key refers to.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        match self {
            Self::Peer(id)
            | Self::VersionOf(id)
            | Self::RefusedBy(id)
            | Self::DirectoryOf(id)
            | Self::IncarnationOf(id)
            | Self::LinkTo { node: id }
            | Self::StateOf(id) => Some(*id),
            _ => None,
        }
    }

    /// Decodes a key from a node's status.
    #[must_use]
    pub fn decode(encoded: &str) -> Self {
        let argument = encoded.rsplit(' ').next().unwrap_or_default();
        let credentials = encoded.get(CREDENTIALS.len() + 1..).unwrap_or_default();
        let mut candidates = Self::all(argument.parse().unwrap_or_default(), credentials).into_iter();
        candidates.find(|key| key.to_string() == encoded).unwrap_or_else(|| Self::Unknown(encoded.to_owned()))
    }
}

impl fmt::Display for AlertKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self, self.node()) {
            (Self::Credentials(name), _) => write!(f, "{CREDENTIALS} {name}"),
            (_, Some(id)) => write!(f, "{} {id}", self.name()),
            (_, None) => f.write_str(self.name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable_and_round_trips() {
        let keys = AlertKey::all(7, "peer secret");
        let encoded: Vec<_> = keys.iter().map(AlertKey::to_string).collect();
        assert_eq!(
            encoded.join(","),
            "no leader,unreached,slow disks,state limit,joint configuration,bootstrap,cluster id,\
             cluster version,initial commands,own address,disk,disk space,snapshot,truncated tail,directory,\
             outdated directory,directory of node 7,start of node 7,eviction guard,adoption,no users,\
             no master,single copy,unclean election,failover suspended,refused brokers,node 7,\
             version of node 7,refused by node 7,state of 7,commits stalled,link to node 7,connection limit,\
             open files,thread limit,disk inodes,clock,leader changes,hidden topics,acl modes,former cluster,\
             java kv file,replacement,credentials peer secret"
        );
        assert_eq!(encoded.iter().map(|key| AlertKey::decode(key)).collect::<Vec<_>>(), keys);
        assert_eq!(AlertKey::decode("moon phase 3"), AlertKey::Unknown("moon phase 3".into()));
    }
}
