//! Starts and stops a node, for both the binary and tests.

mod adoption;
mod background;
pub(crate) mod consensus_runtime;
mod launch;
mod pod;
mod publication;
mod settings_mismatch;

pub(crate) use launch::Launch;

use crate::admin::{drain, member_status};
use crate::limits::BACKUPS_MAX;
use crate::liveness::{self, Liveness};
use crate::namesrv::service::Service;
use crate::node::config::POD_NAME_KEY;
use crate::node::data_directory::{self, DataDirectory};
use crate::node::{DIRECTORY_ID_KEY, Listeners, NodeConfig, RunError, RunningNode};
use crate::security::credentials::{Credentials, TlsMode};
use crate::server::{Server, dual_stack};
use background::BackgroundTasks;
use consensus_runtime::{ConsensusRuntime, adopt};
use futures_util::future::BoxFuture;
use raft::{Member, PeerNetwork, TcpPeers};
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use storage::log::LogOptions;
use storage::runtime::{Runtime, SystemRuntime};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

/// How long a stopping leader tries to transfer its leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a stopping node waits for its clients to pause between requests.
const CLIENTS_TIMEOUT: Duration = Duration::from_millis(700);

/// Runs a node until `shutdown` resolves, or Raft or the disk fails. Calls `started` once all components are
/// running. Brokers and clients can connect while the node is ready; see [`Server::listening`].
///
/// # Errors
/// The node failed to start or had to stop; see [`RunError`].
pub async fn run(
    config: NodeConfig,
    listeners: Listeners,
    shutdown: impl Future<Output = ()>,
    started: impl FnOnce(&RunningNode),
) -> Result<(), RunError> {
    run_on(Host::default(), config, listeners, shutdown, started).await
}

/// What an embedder provides in place of the node's defaults.
#[derive(Default)]
pub(crate) struct Host {
    /// The runtime for Raft, from [`consensus_runtime::build`].
    pub(crate) consensus: Option<Handle>,
    /// Wraps the network between the nodes, to inject faults.
    pub(crate) wrap_network: Option<WrapNetwork>,
}

type WrapNetwork = Box<dyn FnOnce(Arc<dyn PeerNetwork>) -> Arc<dyn PeerNetwork> + Send + Sync>;

async fn run_on(
    host: Host,
    config: NodeConfig,
    listeners: Listeners,
    shutdown: impl Future<Output = ()>,
    started: impl FnOnce(&RunningNode),
) -> Result<(), RunError> {
    let node = Started::new(host, config, listeners).await?;
    started(&node.running);
    let failure = tokio::select! {
        biased;
        () = shutdown => None,
        why = node.running.node.died() => Some(why),
    };
    node.end(failure).await
}

/// A running node and its resources. When `run` is cancelled, the fields are dropped in this order: tasks
/// before the runtime they use, the directory lock last.
struct Started {
    serving: AbortOnDropHandle<()>,
    background: BackgroundTasks,
    running: RunningNode,
    peers: Arc<TcpPeers>,
    _consensus: ConsensusRuntime,
    directory: DataDirectory,
}

impl Drop for Started {
    fn drop(&mut self) {
        // Liveness and the Raft node refer to each other, which would keep the log and the peer port open.
        self.running.liveness.stop();
    }
}

// `run` is generic, so each calling crate compiles it. Boxed futures keep the rest of the server in this
// crate.
impl Started {
    #[inline(never)]
    fn new(
        host: Host,
        config: NodeConfig,
        listeners: Listeners,
    ) -> BoxFuture<'static, Result<Self, RunError>> {
        Box::pin(start(host, config, listeners))
    }

    /// Stops the node: gracefully, unless Raft or the disk has failed.
    #[inline(never)]
    fn end(self, failure: Option<String>) -> BoxFuture<'static, Result<(), RunError>> {
        Box::pin(async move {
            // Moved as a whole, so that a cancelled stop keeps the drop order.
            let mut node = self;
            node.running.server.set_drained(true);
            if failure.is_none() {
                leave(&node.running).await;
            }
            node.serving.abort();
            stop(&node.running, &node.directory).await;
            node.peers.close();
            // An aborted task still holds its port until the runtime drops it.
            drop((&mut node.serving).await);
            node.background.stop().await;
            failure.map_or(Ok(()), |why| Err(RunError::Failed(why)))
        })
    }
}

async fn start(host: Host, mut config: NodeConfig, listeners: Listeners) -> Result<Started, RunError> {
    let runtime: Arc<dyn Runtime> = Arc::new(SystemRuntime);
    let credentials = load_credentials(&mut config)?;
    let peer_address = local(&listeners.peers)?;
    let http_address = listeners.http.as_ref().map(local).transpose()?;
    let log = LogOptions { cache_bytes: config.recent_log_bytes, ..LogOptions::default() };
    let directory =
        data_directory::open(&config.data, config.node_id, config.known_version, Arc::clone(&runtime), log)
            .await?;
    config.settings.show(DIRECTORY_ID_KEY, &format!("{:032x}", directory.id));
    let parts = Liveness::new(config.liveness.clone(), Arc::clone(&runtime));
    let liveness::Parts { liveness, messages, expired } = parts;
    let (messages, questions) = member_status::dispatcher(messages);
    let consensus = ConsensusRuntime::start(host.consensus)?;
    let peers = consensus.run(async { adopt(listeners.peers).map(TcpPeers::new).map(Arc::new) }).await??;
    let network = match host.wrap_network {
        Some(wrap) => wrap(peers.clone()),
        None => peers.clone(),
    };
    let parts = raft_parts(&directory, Arc::clone(&runtime), network, messages);
    let opening = raft::Node::open(raft_options(&config, &credentials, peer_address), parts);
    let node = consensus.run(opening).await??;
    liveness.start(node.clone());

    let service = Arc::new(Service::new(
        node.clone(),
        liveness.clone(),
        runtime,
        config.settings.clone(),
        config.service.clone(),
    ));
    service.controller.is_advertised.store(!config.advertised.client.is_empty(), Ordering::Relaxed);
    let running = RunningNode {
        address: listeners.clients.address(),
        credentials,
        peer_address,
        http_address,
        advertised: Arc::new(config.advertised.clone()),
        disk_free_bytes: directory.free_bytes.clone(),
        snapshots: Arc::clone(&directory.snapshots),
        backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
        resigning: Arc::default(),
        server: Server::new(Arc::clone(&service), config.server.clone()),
        service,
        liveness,
        is_pod: config.shown_settings.get(POD_NAME_KEY).is_some_and(|name| !name.is_empty()),
        shown_settings: Arc::new(config.shown_settings.clone()),
        notices: Arc::default(),
        role_notices: Arc::default(),
        conflicts: Arc::default(),
        node,
    };
    let background = BackgroundTasks::start(&running, &config, listeners.http, questions);
    let server = running.server.clone();
    let clients = listeners.clients;
    let serving = AbortOnDropHandle::new(tokio::spawn(async move { server.run(clients, expired).await }));
    Ok(Started { serving, background, running, peers, _consensus: consensus, directory })
}

/// Loads the credentials, and sets the TLS options of the RocketMQ port.
fn load_credentials(config: &mut NodeConfig) -> Result<Arc<Credentials>, RunError> {
    let credentials = Credentials::load(&config.credentials).map_err(RunError::Refused)?;
    config.server.tls.clone_from(&credentials.server);
    config.server.tls_only = config.credentials.java.mode == TlsMode::Enforcing;
    Ok(Arc::new(credentials))
}

fn local(listener: &TcpListener) -> Result<SocketAddr, RunError> {
    dual_stack::local_address(listener).map_err(|error| RunError::Listen(error.to_string()))
}

fn raft_parts(
    directory: &DataDirectory,
    runtime: Arc<dyn Runtime>,
    network: Arc<dyn PeerNetwork>,
    messages: Arc<dyn raft::PeerMessages>,
) -> raft::Parts {
    raft::Parts {
        log: Arc::clone(&directory.log),
        snapshots: Arc::clone(&directory.snapshots),
        runtime,
        network,
        directory_id: directory.id,
        directory: Arc::clone(&directory.state),
        messages,
    }
}

fn raft_options(config: &NodeConfig, credentials: &Credentials, peer_address: SocketAddr) -> raft::Options {
    let alone = || vec![Member { id: config.node_id, address: peer_address.to_string() }];
    raft::Options {
        node_id: config.node_id,
        members: if config.members.is_empty() { alone() } else { config.members.clone() },
        listen_address: Some(peer_address.to_string()),
        timing: config.timing,
        credentials: Arc::clone(&credentials.peers),
        initial_commands: config.bootstrap.clone(),
        snapshots: config.snapshots,
        batch_commands_max: config.batch_commands_max,
        state_bytes_max: config.state_bytes_max,
        known_version: config.known_version,
    }
}

/// Transfers leadership and disconnects the clients. The node keeps serving meanwhile.
async fn leave(running: &RunningNode) {
    // If this fails, Raft tries again with any voter during shutdown.
    if let Err(why) = drain::resign(running, TRANSFER_TIMEOUT).await {
        tracing::warn!("leadership could not be transferred before stopping: {why}");
    }
    let _ = timeout(CLIENTS_TIMEOUT, running.server.disconnect_clients()).await;
}

/// Refuses new writes, finishes the requests in flight, and shuts down.
async fn stop(running: &RunningNode, directory: &DataDirectory) {
    running.service.stop();
    running.server.stop().await;
    running.liveness.stop();
    running.node.shutdown().await;
    directory.close().await;
}
