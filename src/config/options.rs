//! A node's parsed and validated settings.

use super::kv_file::JavaKvFile;
use super::upstream::Source;
use crate::liveness::LivenessOptions;
use crate::namesrv::handlers::NodeSettings;
use crate::namesrv::service::ServiceOptions;
use crate::node::Advertised;
use crate::rocketmq_port::ServerOptions;
use crate::security::credentials::CredentialOptions;
use raft::{Member, NodeId, SnapshotPolicy, Timing};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use storage::log::LogOptions;
use storage::{ClusterVersion, Command};

/// The key under which code 319 reports the data directory id, since node ids are not unique across clusters.
pub(crate) const DIRECTORY_ID_KEY: &str = "directoryId";

/// The complete configuration of a node.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// This node's id.
    pub node_id: NodeId,
    /// The data directory.
    pub data: PathBuf,
    /// The members that bootstrap the cluster, including this node. Empty for a single-node cluster.
    pub members: Vec<Member>,
    /// The addresses to publish.
    pub advertised: Advertised,
    /// Certificates, secrets and tokens.
    pub credentials: CredentialOptions,
    /// Raft heartbeat and election timing.
    pub timing: Timing,
    /// When the node takes snapshots.
    pub snapshots: SnapshotPolicy,
    /// Maximum commands per log entry.
    pub batch_commands_max: usize,
    /// Memory limit for the tables. Above it, the leader rejects writes that would grow them.
    pub state_bytes_max: usize,
    /// The newest cluster version that the node supports. Only tests override it.
    pub known_version: ClusterVersion,
    /// The cluster version rises no higher while this node is a member.
    pub version_max: Option<ClusterVersion>,
    /// Size of the in-memory cache of recent log entries.
    pub recent_log_bytes: usize,
    /// The first commands of a new cluster: the replicated settings from the settings file.
    pub bootstrap: Vec<Command>,
    /// The entries of Java's KV file, for a new cluster.
    pub(crate) java_kv_file: Option<Arc<JavaKvFile>>,
    /// The cluster settings that this node was given.
    pub(crate) given_settings: Option<super::given_settings::OwnSettings>,
    /// Settings of this node that code 319 reports and code 318 does not change.
    pub settings: NodeSettings,
    /// All settings of this node, as `serve -p` prints them.
    pub shown_settings: BTreeMap<&'static str, String>,
    /// Options for request execution.
    pub service: ServiceOptions,
    /// Options for the RocketMQ port. Its TLS settings are derived from `credentials`.
    pub server: ServerOptions,
    /// Maximum open HTTP connections.
    pub http_connections_max: usize,
    /// Maximum concurrent connections for min-broker-id notifications, one per broker.
    pub notice_connections_max: usize,
    /// When brokers expire.
    pub liveness: LivenessOptions,
    /// How long a probed broker may stay silent. Zero turns probing off.
    pub probe_timeout: Duration,
    /// The name of this node's StatefulSet pod; empty if it is none.
    pub pod_name: String,
    /// Whether the data directory says that the node has taken a voter's place.
    pub(crate) has_replaced_a_voter: bool,
    /// Where `clusterTest` sends lookups.
    pub upstream: Option<Source>,
}

impl NodeConfig {
    /// Default for `http_connections_max`. Idle connections are evicted, so it only has to cover concurrent
    /// requests.
    pub const HTTP_CONNECTIONS_MAX: usize = 32;
    /// Default for `notice_connections_max`.
    pub const NOTICE_CONNECTIONS_MAX: usize = 1_024;

    /// Returns the default configuration for a single-node cluster.
    #[must_use]
    pub fn new(node_id: NodeId, data: PathBuf) -> Self {
        Self {
            node_id,
            data,
            members: Vec::new(),
            advertised: Advertised::default(),
            credentials: CredentialOptions::default(),
            timing: Timing::default(),
            snapshots: SnapshotPolicy::default(),
            batch_commands_max: raft::Options::BATCH_COMMANDS_MAX,
            state_bytes_max: raft::Options::STATE_BYTES_MAX,
            known_version: ClusterVersion::KNOWN,
            version_max: None,
            recent_log_bytes: LogOptions::default().cache_bytes,
            bootstrap: Vec::new(),
            java_kv_file: None,
            given_settings: None,
            settings: NodeSettings::default(),
            shown_settings: BTreeMap::new(),
            service: ServiceOptions::new(node_id),
            server: ServerOptions::default(),
            http_connections_max: Self::HTTP_CONNECTIONS_MAX,
            notice_connections_max: Self::NOTICE_CONNECTIONS_MAX,
            liveness: LivenessOptions::new(node_id),
            probe_timeout: Duration::from_secs(10),
            pod_name: String::new(),
            has_replaced_a_voter: false,
            upstream: None,
        }
    }
}
