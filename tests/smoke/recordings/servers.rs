//! The `serve` processes that recordings are replayed against.
//!
//! With `RECORDINGS_SERVERS=host:port,…` the recordings are replayed against those servers instead, such as a
//! build on another machine, or Java. They must be freshly started with default settings; pass
//! `--test-threads=1`.

use crate::binary;
use crate::process::{Node, leader, status};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Weak};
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
    /// sets `BIN` to the release build, which uses all of them. `RECORDINGS_ONE_NODE` is for an emulated binary, which
    /// takes seconds to start.
    pub(super) fn all() -> Vec<Self> {
        match std::env::var("RECORDINGS_SERVERS") {
            Ok(list) => vec![Self::External(list.split(',').map(|server| server.parse().unwrap()).collect())],
            Err(_) if std::env::var_os("RECORDINGS_ONE_NODE").is_some() => vec![Self::OneNode],
            Err(_) if std::env::var_os("BIN").is_some() => vec![Self::OneNode, Self::Follower, Self::Spread],
            Err(_) => vec![Self::Spread],
        }
    }
}

/// Running servers, killed on drop.
pub(super) struct Servers {
    /// Connections are assigned to these round-robin.
    pub(super) addresses: Vec<SocketAddr>,
    nodes: Vec<Node>,
    _dir: TempDir,
}

impl Servers {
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
        Self { addresses, nodes, _dir: dir }
    }
}

/// Clusters that are empty again after a replay, for the next one in the same folder. Starting a cluster costs more
/// than most replays.
#[derive(Default)]
pub(super) struct Spares(Mutex<Vec<(String, Servers)>>);

impl Spares {
    /// A static value is never dropped, so the running replays own the spares, and the last one stops them.
    pub(super) fn shared() -> Arc<Self> {
        static SHARED: Mutex<Weak<Spares>> = Mutex::new(Weak::new());
        let mut shared = SHARED.lock().unwrap();
        let spares = shared.upgrade().unwrap_or_default();
        *shared = Arc::downgrade(&spares);
        spares
    }

    pub(super) fn take(&self, folder: &str) -> Option<Servers> {
        self.0.lock().unwrap().extract_if(.., |(own, _)| own == folder).next().map(|(_, servers)| servers)
    }

    pub(super) fn keep_if_empty(&self, folder: &str, servers: Servers) {
        let is_empty =
            |node| status(node)["counts"].as_object().is_some_and(|all| all.values().all(|count| count == 0));
        if servers.nodes.iter().all(is_empty) {
            self.0.lock().unwrap().push((folder.to_owned(), servers));
        }
    }
}
