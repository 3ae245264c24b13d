//! The `serve` processes that recordings are replayed against.
//!
//! With `RECORDINGS_SERVERS=host:port,…` the recordings are replayed against those servers instead, such as a
//! build on another machine, or Java. They must be freshly started with default settings; pass
//! `--test-threads=1`.

use crate::binary;
use crate::process::{Node, leader};
use std::net::SocketAddr;
use tempfile::TempDir;

/// Which servers accept the connections in a recording.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Topology {
    /// A single-node cluster.
    OneNode,
    /// A follower in a three-node cluster.
    Follower,
    /// All three nodes, in turn.
    Spread,
    /// Servers that are already running.
    External(Vec<SocketAddr>),
}

impl Topology {
    /// The topologies that each recording is replayed in. The unoptimized build uses only the strictest. CI
    /// sets `BIN` to the release build, which uses all of them.
    pub(super) fn all() -> Vec<Self> {
        match std::env::var("RECORDINGS_SERVERS") {
            Ok(list) => vec![Self::External(list.split(',').map(|server| server.parse().unwrap()).collect())],
            Err(_) if std::env::var_os("BIN").is_some() => vec![Self::OneNode, Self::Follower, Self::Spread],
            Err(_) => vec![Self::Spread],
        }
    }
}

/// Running servers, killed on drop.
pub(super) struct Servers {
    /// Connections are assigned to these round-robin.
    pub(super) addresses: Vec<SocketAddr>,
    _nodes: Vec<Node>,
    _dir: TempDir,
}

impl Servers {
    /// Starts a new cluster, because a recording leaves state behind.
    pub(super) fn start(flags: &[&str], topology: &Topology) -> Self {
        let dir = TempDir::new().unwrap();
        let cluster = |size| binary::cluster(dir.path(), size, flags);
        let nodes = match topology {
            Topology::OneNode => cluster(1),
            Topology::Follower | Topology::Spread => cluster(3),
            Topology::External(_) => Vec::new(),
        };
        let addresses = match topology {
            Topology::OneNode | Topology::Spread => nodes.iter().map(|node| node.address).collect(),
            Topology::Follower => vec![nodes[(leader(&nodes) + 1) % nodes.len()].address],
            Topology::External(addresses) => addresses.clone(),
        };
        Self { addresses, _nodes: nodes, _dir: dir }
    }
}
