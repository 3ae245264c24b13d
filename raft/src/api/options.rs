//! The configuration and credentials that a node starts with, and the errors that can occur at startup.

use crate::api::{Member, NodeId};
use arc_swap::ArcSwap;
use core::net::SocketAddr;
use rustls::{ClientConfig, ServerConfig};
use std::sync::Arc;
use std::time::Duration;
use storage::access::AccessPolicy;
use storage::user::Secret;
use storage::{ClusterVersion, Command};

/// The configuration of a node.
#[derive(Debug, Clone)]
pub struct Options {
    /// This node's ID.
    pub node_id: NodeId,
    /// The members from `--members`. They define the cluster at bootstrap, and are only address hints
    /// afterwards.
    pub members: Vec<Member>,
    /// The peer listen address, if other nodes can connect to it. Used when `members` does not list this
    /// node.
    pub listen_address: Option<String>,
    /// Heartbeat and election timing.
    pub timing: Timing,
    /// The peer credentials. The caller may replace them at any time.
    pub credentials: Arc<ArcSwap<PeerCredentials>>,
    /// The first commands of a new cluster. They must be identical on all founding members.
    pub initial_commands: Vec<Command>,
    /// When to take snapshots and purge the log.
    pub snapshots: SnapshotPolicy,
    /// The maximum number of commands in a log entry.
    pub batch_commands_max: usize,
    /// The size limit of the tables, as measured by [`storage::RouteInfo::state_bytes`].
    pub state_bytes_max: usize,
    /// The highest cluster version that the node supports. [`ClusterVersion::KNOWN`] except in tests.
    pub known_version: ClusterVersion,
    /// The node's conditions for raising the cluster version.
    pub upgrade: Upgrade,
}

/// A node's conditions for raising the cluster version.
#[derive(Debug, Clone, Default)]
pub struct Upgrade {
    /// The cluster rises no higher while this node is a member. The node still runs in a cluster that is higher already.
    pub version_max: Option<ClusterVersion>,
    /// The node's own access settings. The raise to version 10 makes them the cluster's, so it waits until all members
    /// have the same.
    pub access: AccessPolicy,
}

impl Options {
    /// The default for `batch_commands_max`.
    pub const BATCH_COMMANDS_MAX: usize = 512;
    /// The default for `state_bytes_max`.
    pub const STATE_BYTES_MAX: usize = 2 << 30;

    /// The highest version to which this node lets the cluster rise.
    pub(crate) fn offered_version(&self) -> ClusterVersion {
        self.upgrade.version_max.map_or(self.known_version, |max| max.min(self.known_version))
    }

    /// Whether an empty node would bootstrap a cluster without asking any other.
    pub(crate) fn lists_only_this_node(&self) -> bool {
        matches!(&*self.members, [only] if only.id == self.node_id)
    }

    /// Whether the node lists no other, but is set up to have peers on other hosts.
    pub(crate) fn may_have_unlisted_peers(&self) -> bool {
        let credentials = self.credentials.load();
        let listen = self.listen_address.as_ref().and_then(|address| address.parse::<SocketAddr>().ok());
        let is_open = listen.is_some_and(|address| !address.ip().is_loopback());
        self.lists_only_this_node()
            && (is_open || !credentials.secrets.is_empty() || credentials.tls.is_some())
    }
}

/// Raft timing, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The leader's heartbeat interval.
    pub heartbeat_ms: u64,
    /// The minimum election timeout. A follower first waits out the leader's lease, and then a random timeout.
    pub election_min_ms: u64,
    /// The maximum election timeout, which is also the length of the leader's lease.
    pub election_max_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self { heartbeat_ms: 100, election_min_ms: 250, election_max_ms: 500 }
    }
}

/// A snapshot is taken as soon as one of these thresholds is reached. The log is purged up to the older of
/// the two retained snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// Log bytes since the last snapshot. A large state waits for four times its snapshot's size, up to a third of
    /// `log_bytes_max`.
    pub log_bytes: u64,
    /// Entries since the last snapshot.
    pub entries: u64,
    /// Time since the last snapshot. Applies only if there are newer entries.
    pub age: Duration,
    /// The maximum log size to retain for a lagging voter.
    pub log_bytes_max: u64,
}

impl Default for SnapshotPolicy {
    fn default() -> Self {
        Self {
            // Startup replays the log after the last snapshot. Replaying this much takes about a second if
            // the entries create topics.
            log_bytes: 16 << 20,
            entries: 50_000,
            age: Duration::from_secs(3600),
            log_bytes_max: 512 << 20,
        }
    }
}

/// A node's credentials for the peer port. Each connection uses the ones that are current when it opens.
#[derive(Debug, Clone, Default)]
pub struct PeerCredentials {
    /// A node dials with the first secret and accepts any of them. An empty list acts as one empty secret.
    pub secrets: Vec<Secret>,
    /// `None` disables encryption.
    pub tls: Option<PeerTls>,
}

/// TLS configuration for connections between nodes.
#[derive(Debug, Clone)]
pub struct PeerTls {
    /// The configuration for outbound connections.
    pub client: Arc<ClientConfig>,
    /// The configuration for inbound connections.
    pub server: Arc<ServerConfig>,
    /// If `true`, certificates authenticate both ends and TLS starts with the first byte. If `false`, the
    /// secret authenticates them and TLS starts after the handshake.
    pub mutual: bool,
}

impl PeerCredentials {
    /// Returns a fixed secret without TLS. Intended for simulations, which cannot reproduce the randomness in
    /// TLS.
    #[must_use]
    pub fn unencrypted(secret: &[u8]) -> Arc<ArcSwap<Self>> {
        Arc::new(ArcSwap::from_pointee(Self { secrets: vec![Secret::new(secret)], tls: None }))
    }

    pub(crate) fn own_secret(&self) -> &[u8] {
        self.secrets.first().map_or(&[], Secret::expose)
    }

    pub(crate) fn accepted_secrets(&self) -> Vec<&[u8]> {
        std::iter::once(self.own_secret()).chain(self.secrets.iter().skip(1).map(Secret::expose)).collect()
    }

    pub(crate) fn mutual_tls(&self) -> Option<&PeerTls> {
        self.tls.as_ref().filter(|tls| tls.mutual)
    }

    pub(crate) fn tls_after_proof(&self) -> Option<&PeerTls> {
        self.tls.as_ref().filter(|tls| !tls.mutual)
    }
}

/// An error from starting a node.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The data directory or the settings are invalid. Exit code 1.
    #[error("{0}")]
    Refused(String),
    /// Binding the peer port failed. Exit code 3.
    #[error("cannot listen for peers on {address}: {source}")]
    Listen {
        /// The listen address.
        address: String,
        /// The underlying error.
        source: std::io::Error,
    },
    /// Raft or the disk failed. Exit code 4.
    #[error("{0}")]
    Failed(String),
}
