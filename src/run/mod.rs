//! Runs a node on this machine: opens its files, sockets and threads, and hands them to [`assembly`]. The work that
//! goes on beside the ports is in [`jobs`].

pub(crate) mod assembly;
pub(crate) mod background;
pub(crate) mod consensus_runtime;
pub(crate) mod jobs;
mod launch;
pub(crate) mod open_files;
mod tcp_brokers;

pub(crate) use launch::Launch;

use crate::config::kv_file::JavaKvFile;
use crate::config::{DIRECTORY_ID_KEY, NodeConfig};
use crate::http_port;
use crate::node::data_directory::{self, DataDirectory};
use crate::node::{Listeners, RunError, RunningNode};
use crate::rocketmq_port::{ClientPort, dual_stack};
use crate::security::credentials::{Credentials, TlsMode};
use assembly::{Assembled, Machine, Parts, assemble};
use background::BackgroundTasks;
use consensus_runtime::{ConsensusRuntime, adopt};
use futures_util::future::{BoxFuture, OptionFuture, join};
use jobs::{acl_modes, given_settings, host_limits, kv_differences, kv_import};
use raft::{PeerNetwork, TcpPeers};
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use storage::disk::SpaceLimits;
use storage::log::LogOptions;
use storage::runtime::{Runtime, SystemRuntime};
use tokio::net::TcpListener;
use tokio::runtime::Handle;

/// Runs a node until `shutdown` resolves, or a task or the disk fails. Calls `started` once all components are
/// running. Brokers and clients can connect while the node is ready; see [`Server::listening`](crate::rocketmq_port::Server::listening).
///
/// # Errors
/// The node failed to start or had to stop; see [`RunError`].
pub async fn run(
    config: NodeConfig,
    listeners: Listeners,
    shutdown: impl Future<Output = ()>,
    started: impl FnOnce(&RunningNode),
) -> Result<(), RunError> {
    let mut warnings = Vec::new();
    let credentials = Credentials::load(&config.credentials, &mut warnings).map_err(RunError::Refused)?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    run_on(Host::default(), config, Arc::new(credentials), listeners, shutdown, started).await
}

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

async fn run_on(
    host: Host,
    config: NodeConfig,
    credentials: Arc<Credentials>,
    listeners: Listeners,
    shutdown: impl Future<Output = ()>,
    started: impl FnOnce(&RunningNode),
) -> Result<(), RunError> {
    let node = Started::new(host, config, credentials, listeners).await?;
    started(&node.assembled.running);
    let failure = tokio::select! {
        biased;
        () = shutdown => None,
        why = node.assembled.running.node.died() => Some(why),
    };
    node.end(failure).await
}

/// A running node and its resources. When `run` is cancelled, the fields are dropped in this order: tasks
/// before the runtime they use, the directory lock last.
struct Started {
    tasks: BackgroundTasks,
    assembled: Assembled,
    peers: Arc<TcpPeers>,
    _consensus: ConsensusRuntime,
    directory: DataDirectory,
}

// `run` is generic, so each calling crate compiles it. Boxed futures keep the rest of the server in this
// crate.
impl Started {
    #[inline(never)]
    fn new(
        host: Host,
        config: NodeConfig,
        credentials: Arc<Credentials>,
        listeners: Listeners,
    ) -> BoxFuture<'static, Result<Self, RunError>> {
        Box::pin(start(host, config, credentials, listeners))
    }

    /// Stops the node: gracefully, unless it has failed.
    #[inline(never)]
    fn end(self, failure: Option<String>) -> BoxFuture<'static, Result<(), RunError>> {
        Box::pin(async move {
            // Moved as a whole, so that a cancelled stop keeps the drop order.
            let mut node = self;
            node.assembled.end(failure.is_some()).await;
            node.directory.close().await;
            node.peers.close();
            node.tasks.stop().await;
            failure.map_or(Ok(()), |why| Err(RunError::Failed(why)))
        })
    }
}

async fn start(
    host: Host,
    mut config: NodeConfig,
    credentials: Arc<Credentials>,
    mut listeners: Listeners,
) -> Result<Started, RunError> {
    listeners.clients.keep();
    config.data = crate::util::paths::absolute(&config.data);
    let runtime: Arc<dyn Runtime> = Arc::new(SystemRuntime);
    config.server.tls.clone_from(&credentials.server);
    config.server.tls_only = config.credentials.java.mode == TlsMode::Enforcing;
    let peer_address = local(&listeners.peers)?;
    let http_address = listeners.http.as_ref().map(local).transpose()?;
    let log = LogOptions { cache_bytes: config.recent_log_bytes, ..LogOptions::default() };
    let mut space = SpaceLimits::default();
    if host.is_temporary {
        space.reserve_bytes = 0;
    }
    let (directory, watches) = data_directory::open(
        &config.data,
        config.node_id,
        config.known_version,
        Arc::clone(&runtime),
        log,
        space,
    )
    .await?;
    config.settings.show(DIRECTORY_ID_KEY, &format!("{:032x}", directory.id));
    let kv_file = config.java_kv_file.take();
    let may_import = kv_file.as_ref().is_some_and(|file| file.import.is_some());
    if may_import {
        kv_import::begin(&config.data).await?;
    }
    let given = config.given_settings.take();
    config.service.is_preparing = may_import || given.is_some();
    let consensus = ConsensusRuntime::start(host.consensus)?;
    let peers = consensus.run(async { adopt(listeners.peers).map(TcpPeers::new).map(Arc::new) }).await??;
    let network = match host.wrap_network {
        Some(wrap) => wrap(peers.clone()),
        None => peers.clone(),
    };
    let parts = Parts {
        log: Arc::clone(&directory.log),
        snapshots: Arc::clone(&directory.snapshots),
        directory: Arc::clone(&directory.state),
        directory_id: directory.id,
        network,
        peer_address,
        clients: listeners.clients,
        runtime,
        outbox: None,
        brokers: None,
    };
    let disk_free_bytes = directory.free_bytes.clone();
    let spare_files = crate::run::open_files::spare_files(&config);
    let machine = Machine { credentials, http_address, disk_free_bytes, spare_files, consensus: &consensus };
    let assembled = assemble(&config, parts, machine).await?;
    let running = &assembled.running;
    let table = running.node.table();
    if let Some((given, earlier)) = given.as_ref().zip(table.given_to(config.node_id)) {
        given.check_edits(earlier).map_err(RunError::Refused)?;
    }
    let version = table.cluster_version();
    if let Some(max) = config.version_max.filter(|max| *max < version) {
        tracing::warn!(
            "clusterVersionMax={max} has no effect, because the cluster has version {version}; delete it"
        );
    }
    let mut tasks = BackgroundTasks::new(&running.node);
    let lines = given.as_ref().map(|given| given.lines.clone()).unwrap_or_default();
    tasks.spawn("ACL modes", acl_modes::watch(running.clone(), lines));
    tasks.spawn("host limits", host_limits::watch(running.clone(), config.data.clone()));
    let (node, data) = (running.clone(), config.data.clone());
    tasks.spawn_finite("first writes", async move {
        let mut founding = None;
        if let Some(JavaKvFile { path, import: Some(import) }) = kv_file.as_deref()
            && kv_import::run(&node, path, import, &data).await
        {
            founding = Some(kv_differences::Founding::new(&node, import.entries.clone()));
        }
        let kv_path = kv_file.map(|file| file.path.clone());
        let settings = async {
            match given {
                Some(given) => given_settings::bring_in(&node, Some(&data), given).await,
                None => node.service.end_preparation(),
            }
        };
        let kv = kv_path.as_deref().map(|path| kv_differences::watch(&node, path, &data, founding));
        join(settings, OptionFuture::from(kv)).await;
    });
    tasks.spawn("disk space", watches.space);
    tasks.spawn_finite("data files", watches.files);
    tasks.spawn_finite(
        "credentials",
        Arc::clone(&running.credentials).follow(own_peer_address(running, &config)),
    );
    if let Some(http) = listeners.http {
        tasks.spawn("HTTP port", http_port::serve(http, running.clone(), config));
    }
    Ok(Started { tasks, assembled, peers, _consensus: consensus, directory })
}

fn local(listener: &TcpListener) -> Result<SocketAddr, RunError> {
    dual_stack::local_address(listener).map_err(|error| RunError::Listen(error.to_string()))
}

/// This node's address in `members`, falling back to the cluster's membership.
fn own_peer_address(running: &RunningNode, config: &NodeConfig) -> impl Fn() -> Option<String> + use<> {
    let node = running.node.clone();
    let id = config.node_id;
    let listed = config.members.iter().find(|member| member.id == id).cloned();
    move || {
        let recorded =
            || node.status().members.into_iter().map(|known| known.member).find(|member| member.id == id);
        listed.clone().or_else(recorded).map(|member| member.address)
    }
}
