//! Runs a node on this machine: opens its files, sockets and threads, and hands them to [`assembly`]. The work that
//! goes on beside the ports is in [`jobs`], and [`background`] starts it.

pub(crate) mod assembly;
pub(crate) mod background;
pub(crate) mod consensus_runtime;
pub(crate) mod jobs;
mod launch;
pub(crate) mod open_files;
mod tcp_brokers;

pub(crate) use launch::Launch;

use crate::config::{DIRECTORY_ID_KEY, NodeConfig};
use crate::node::data_directory::{self, DataDirectory, Watches};
use crate::node::{Listeners, RunError, RunningNode};
use crate::rocketmq_port::{ClientPort, dual_stack};
use crate::security::credentials::{Credentials, TlsMode};
use assembly::{Assembled, Machine, Parts, assemble};
use background::BackgroundTasks;
use consensus_runtime::{ConsensusRuntime, adopt};
use jobs::first_writes::FirstWrites;
use raft::{PeerNetwork, TcpPeers};
use std::net::SocketAddr;
use std::sync::Arc;
use storage::disk::SpaceLimits;
use storage::log::LogOptions;
use storage::runtime::{Runtime, SystemRuntime};
use tokio::net::TcpListener;
use tokio::runtime::Handle;

/// What an embedder provides in place of the node's defaults.
#[derive(Default)]
pub(crate) struct Host {
    /// The runtime for Raft, from [`consensus_runtime::build`].
    pub(crate) consensus: Option<Handle>,
    /// Wraps the network between the nodes, to inject faults.
    pub(crate) wrap_network: Option<WrapNetwork>,
    /// The data is deleted afterward, so it needs no reserve for a full disk.
    pub(crate) is_temporary: bool,
}

type WrapNetwork = Box<dyn FnOnce(Arc<dyn PeerNetwork>) -> Arc<dyn PeerNetwork> + Send + Sync>;

/// A running node and its resources. If it is dropped without [`Started::end`], the fields go in this order: tasks
/// before the runtime they use, the directory lock last.
pub(crate) struct Started {
    tasks: BackgroundTasks,
    assembled: Assembled,
    peers: Arc<TcpPeers>,
    _consensus: ConsensusRuntime,
    directory: DataDirectory,
}

/// Starts a node on ports that are bound. Brokers and clients can connect once it is ready; see
/// [`Server::listening`](crate::rocketmq_port::Server::listening).
pub(crate) async fn start(
    host: Host,
    mut config: NodeConfig,
    credentials: Arc<Credentials>,
    mut listeners: Listeners,
) -> Result<Started, RunError> {
    listeners.clients.keep();
    config.server.tls.clone_from(&credentials.server);
    config.server.tls_only = config.credentials.java.mode == TlsMode::Enforcing;
    let peer_address = local(&listeners.peers)?;
    let http_address = listeners.http.as_ref().map(local).transpose()?;
    let runtime: Arc<dyn Runtime> = Arc::new(SystemRuntime);

    let (directory, watches) = open_directory(&mut config, &runtime, host.is_temporary).await?;
    let first_writes = FirstWrites::prepare(&mut config).await?;
    let consensus = ConsensusRuntime::start(host.consensus)?;
    let peers = open_peer_port(listeners.peers, &consensus).await?;

    let parts = Parts {
        log: Arc::clone(&directory.log),
        snapshots: Arc::clone(&directory.snapshots),
        directory: Arc::clone(&directory.state),
        directory_id: directory.id,
        network: match host.wrap_network {
            Some(wrap) => wrap(peers.clone()),
            None => peers.clone(),
        },
        peer_address,
        clients: listeners.clients,
        runtime,
        outbox: None,
        brokers: None,
    };
    let machine = Machine {
        credentials,
        http_address,
        disk_free_bytes: directory.free_bytes.clone(),
        spare_files: open_files::spare_files(&config),
        consensus: &consensus,
    };
    let assembled = assemble(&config, parts, machine).await?;

    let running = &assembled.running;
    first_writes.check(running)?;
    warn_about_version_max(running, &config);
    let tasks = BackgroundTasks::of_machine(running, config, first_writes, watches, listeners.http);
    Ok(Started { tasks, assembled, peers, _consensus: consensus, directory })
}

impl Started {
    pub(crate) fn running(&self) -> &RunningNode {
        &self.assembled.running
    }

    /// Runs until `shutdown` resolves, or a task or the disk fails.
    pub(crate) async fn run_until(self, shutdown: impl Future<Output = ()>) -> Result<(), RunError> {
        let failure = tokio::select! {
            biased;
            () = shutdown => None,
            why = self.running().node.died() => Some(why),
        };
        Box::pin(self.end(failure)).await
    }

    /// Stops the node: gracefully, unless it has failed.
    async fn end(mut self, failure: Option<String>) -> Result<(), RunError> {
        self.assembled.end(failure.is_some()).await;
        self.directory.close().await;
        self.peers.close();
        self.tasks.stop().await;
        failure.map_or(Ok(()), |why| Err(RunError::Failed(why)))
    }
}

fn local(listener: &TcpListener) -> Result<SocketAddr, RunError> {
    dual_stack::local_address(listener).map_err(|error| RunError::Listen(error.to_string()))
}

async fn open_directory(
    config: &mut NodeConfig,
    runtime: &Arc<dyn Runtime>,
    is_temporary: bool,
) -> Result<(DataDirectory, Watches), RunError> {
    config.data = crate::util::paths::absolute(&config.data);
    let log = LogOptions { cache_bytes: config.recent_log_bytes, ..LogOptions::default() };
    let mut space = SpaceLimits::default();
    if is_temporary {
        space.reserve_bytes = 0;
    }
    let NodeConfig { data, node_id, known_version, .. } = &*config;
    let (directory, watches) =
        data_directory::open(data, *node_id, *known_version, Arc::clone(runtime), log, space).await?;
    config.settings.show(DIRECTORY_ID_KEY, &format!("{:032x}", directory.id));
    Ok((directory, watches))
}

/// Moves the listener to Raft's runtime, so that peers never wait behind clients.
async fn open_peer_port(
    listener: TcpListener,
    consensus: &ConsensusRuntime,
) -> Result<Arc<TcpPeers>, RunError> {
    consensus.run(async { adopt(listener).map(TcpPeers::new).map(Arc::new) }).await?
}

fn warn_about_version_max(running: &RunningNode, config: &NodeConfig) {
    let version = running.node.table().cluster_version();
    if let Some(max) = config.version_max.filter(|max| *max < version) {
        tracing::warn!(
            "clusterVersionMax={max} has no effect, because the cluster has version {version}; delete it"
        );
    }
}
