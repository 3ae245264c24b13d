//! The settings of a node, parsed and checked.

use super::Advertised;
use crate::liveness::LivenessOptions;
use crate::namesrv::handlers::NodeSettings;
use crate::namesrv::service::ServiceOptions;
use crate::security::credentials::CredentialOptions;
use crate::server::ServerOptions;
use raft::{Member, NodeId, SnapshotPolicy, Timing};
use std::collections::BTreeMap;
use std::path::PathBuf;
use storage::log::LogOptions;
use storage::{ClusterVersion, Command};

/// The key under which code 319 shows the id of the data directory: node ids repeat from cluster to cluster.
pub const DIRECTORY_ID_KEY: &str = "directoryId";

/// Everything that a node is started with.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// Id of this node.
    pub node_id: NodeId,
    /// Its data directory.
    pub data: PathBuf,
    /// The members that bootstrap the cluster, this node among them; empty: a cluster of this node alone.
    pub members: Vec<Member>,
    /// The addresses that it publishes.
    pub advertised: Advertised,
    /// Its certificates, secrets and tokens.
    pub credentials: CredentialOptions,
    /// Raft's heartbeats and elections.
    pub timing: Timing,
    /// When the node makes snapshots.
    pub snapshots: SnapshotPolicy,
    /// Most commands in a log entry.
    pub batch_commands_max: usize,
    /// What the tables may take in memory, bytes; beyond, this node as the leader refuses what adds to them.
    pub state_bytes_max: usize,
    /// The newest cluster version that the node knows; another one than that of this build only in tests.
    pub known_version: ClusterVersion,
    /// Recent log entries kept in memory, bytes.
    pub recent_log_bytes: usize,
    /// First commands of a new cluster: the replicated settings of the file.
    pub bootstrap: Vec<Command>,
    /// Settings of this node that code 319 shows and code 318 does not change.
    pub settings: NodeSettings,
    /// All settings of this node, as `serve -p` prints them.
    pub shown_settings: BTreeMap<&'static str, String>,
    /// How requests are carried out.
    pub service: ServiceOptions,
    /// The RocketMQ port; its TLS follows from `credentials`.
    pub server: ServerOptions,
    /// Connections of operators at one time, HTTP.
    pub http_connections_max: usize,
    /// Brokers that this node sends min-broker-id notices to at one time, each over a connection.
    pub notice_connections_max: usize,
    /// When brokers expire.
    pub liveness: LivenessOptions,
}

impl NodeConfig {
    /// See `http_connections_max`: an idle one gives way to a new one, so more than the requests under way are not needed.
    pub const HTTP_CONNECTIONS_MAX: usize = 32;
    /// See `notice_connections_max`.
    pub const NOTICE_CONNECTIONS_MAX: usize = 1_024;

    /// A one-node cluster with the defaults.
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
            recent_log_bytes: LogOptions::default().cache_bytes,
            bootstrap: Vec::new(),
            settings: NodeSettings::default(),
            shown_settings: BTreeMap::new(),
            service: ServiceOptions::new(node_id),
            server: ServerOptions::default(),
            http_connections_max: Self::HTTP_CONNECTIONS_MAX,
            notice_connections_max: Self::NOTICE_CONNECTIONS_MAX,
            liveness: LivenessOptions::new(node_id),
        }
    }
}
