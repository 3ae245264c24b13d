//! The status of a node.

use crate::security::access::AclMode;
use raft::AlertCode;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The parameters of a request for a node's status.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct HashQuery {
    /// Add `stateHash`, which is slow to compute.
    pub(crate) hash: bool,
}

/// The status of one node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Status"))]
pub struct StatusView {
    /// The program version.
    pub version: String,
    /// The commit that the program was built from, or `unknown`.
    pub commit: String,
    /// The cluster version that this node has applied, which determines what it may write. See
    /// `knownVersion`.
    pub cluster_version: u8,
    /// The newest cluster version that this build supports, as far as `clusterVersionMax` allows. The leader upgrades the
    /// cluster once all members support a newer version.
    pub known_version: u8,
    /// The node's `clusterVersionMax`, if it is below what this build supports.
    pub cluster_version_max: Option<u8>,
    /// This node's id.
    pub node_id: u64,
    /// The cluster's ID in hex; null until the node has joined one.
    pub cluster_id: Option<String>,
    /// The data directory id, in hex.
    pub directory_id: String,
    /// `voter` or `learner`; for a non-member, `waiting`, `removed` or `stopping`.
    #[cfg_attr(test, schemars(extend("x-extensible-enum" = ["voter", "learner", "waiting", "removed", "stopping"])))]
    pub role: String,
    /// Whether clients should use the node.
    pub ready: bool,
    /// Why it is not ready, as a sentence; empty if it is.
    pub not_ready_because: String,
    /// The same reason as a code; null if it is ready.
    #[cfg_attr(test, schemars(extend("x-extensible-enum" = [
        "no-cluster", "no-leader", "catching-up", "old-cluster-version", "lagging", "disk-full",
        "too-stale", "left-behind", "diverged", "removed", "stopping", "drained", "adopting",
        "waiting-for-brokers", "opening-port", "listen-failed", "not-a-voter"
    ])))]
    pub not_ready_code: Option<String>,
    /// Whether the node is serving without a leader, so responses may be stale.
    pub stale: bool,
    /// Current term.
    pub term: u64,
    /// Leader of the term, when known.
    pub leader: Option<u64>,
    /// Whether this node is the leader and has applied the first entry of its term.
    pub leading: bool,
    /// Milliseconds since the last message from a leader.
    pub since_leader_ms: Option<u64>,
    /// Index of the last applied entry.
    pub revision: Option<u64>,
    /// Ids of removed members, which cannot be reused.
    pub spent_node_ids: Vec<u64>,
    /// Index of the last entry in the log.
    pub last_index: Option<u64>,
    /// Index of the last entry known to be committed.
    pub committed_index: Option<u64>,
    /// Entries that the leader has committed and this node has not applied.
    pub lag_entries: u64,
    /// Milliseconds since this node learned that the oldest unapplied entry is committed.
    pub lag_ms: u64,
    /// Index of the last purged entry.
    pub purged_index: Option<u64>,
    /// Index of the last entry in the newest snapshot.
    pub snapshot_index: Option<u64>,
    /// The size of the log.
    pub log_bytes: u64,
    /// Topics, brokers, broker groups and clusters in the tables.
    pub counts: CountsView,
    /// Hash of all tables at `revision`, in hex; only with `?hash=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_hash: Option<String>,
    /// Members, voters first.
    pub members: Vec<MemberView>,
    /// Nodes whose tables differed from this node's at the same revision. Includes this node if it is the one that
    /// diverged.
    pub diverged_from: Vec<u64>,
    /// The node's alerts as a single string; empty if there are none.
    pub alert: String,
    /// The individual alerts.
    pub alerts: Vec<NodeAlert>,
    /// Keys of acknowledged cluster alerts, each with the seconds until the acknowledgment expires.
    pub acknowledged: BTreeMap<String, u64>,
    /// The advertised RocketMQ address.
    pub client_address: Option<String>,
    /// The address of the HTTP port.
    pub http_address: Option<String>,
    /// Whether the node refuses clients because it is drained or stopping.
    pub drained: bool,
    /// Whether the node is still catching up after startup, or lags behind the leader.
    pub behind: bool,
    /// Free space on the data directory's disk.
    pub disk_free_bytes: Option<u64>,
    /// The age of the newest snapshot.
    pub snapshot_age_seconds: Option<u64>,
    /// The `aclMode` in effect.
    pub acl_mode: Option<AclMode>,
    /// Whether reads need no signature.
    pub acl_open_reads: Option<bool>,
    /// Below cluster version 10, this node's `writeNetworks`, which the others compare with theirs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_networks: Option<String>,
    /// How many peer secrets the node accepts: 2 during a rotation.
    #[serde(default)]
    pub peer_secrets: usize,
    /// Certificate expiry times by purpose, in seconds since the Unix epoch.
    pub certificates_not_after: BTreeMap<String, u64>,
}

/// A member of the Raft group, as one node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Member"))]
pub struct MemberView {
    /// The node's ID.
    pub id: u64,
    /// The peer address.
    pub address: String,
    /// The member's data directory id, in hex.
    pub directory_id: String,
    /// Whether the member is a voter.
    pub voter: bool,
    /// Whether this node has a working connection to the member.
    pub reachable: bool,
    /// The newest cluster version that the member supports. Set only on the leader, while the member is
    /// reachable.
    pub known_version: Option<u8>,
    /// Index of the last entry known to be replicated to the member. Set only on the leader.
    pub matched_index: Option<u64>,
}

/// An alert that one node raises.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeAlert {
    /// Identifies the alert on this node.
    pub key: String,
    /// A stable identifier of the cause.
    #[cfg_attr(test, schemars(with = "String"))]
    pub(crate) code: AlertCode,
    /// What is wrong, and what to do.
    pub text: String,
}

/// The sizes of the tables.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct CountsView {
    /// Topics.
    pub topics: usize,
    /// Broker processes.
    pub brokers: usize,
    /// Broker groups.
    pub broker_names: usize,
    /// RocketMQ clusters.
    pub clusters: usize,
}
