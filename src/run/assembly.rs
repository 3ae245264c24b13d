//! Builds a node from its storage and networks, and stops it. The program, embedders and tests all use this, so
//! nothing here may touch the operating system.

use super::background::{BackgroundTasks, Outbox};
use super::consensus_runtime::ConsensusRuntime;
use super::tcp_brokers::TcpBrokers;
use crate::client::upstream::UpstreamClient;
use crate::config::NodeConfig;
use crate::controller::Brokers;
use crate::limits::BACKUPS_MAX;
use crate::liveness::{self, Liveness};
use crate::namesrv::health::LastScans;
use crate::namesrv::service::{Service, ServiceOptions};
use crate::node::replacing::Replacing;
use crate::node::{Reported, RunError, RunningNode, peer_queries};
use crate::rocketmq_port::{ClientPort, Server};
use crate::security::credentials::Credentials;
use raft::{Member, PeerNetwork};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use storage::deliberate_bug::Bug;
use storage::log::Log;
use storage::runtime::Runtime;
use storage::snapshots::Snapshots;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

/// How long a stopping leader tries to transfer its leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a stopping node waits for its clients to pause between requests.
const CLIENTS_TIMEOUT: Duration = Duration::from_millis(700);

/// What a node runs on.
pub struct Parts<P> {
    /// The Raft log.
    pub log: Arc<dyn Log>,
    /// The snapshot store.
    pub snapshots: Arc<dyn Snapshots>,
    /// The rest of the data directory.
    pub directory: Arc<dyn raft::Directory>,
    /// The data directory's id.
    pub directory_id: u128,
    /// The network between the nodes.
    pub network: Arc<dyn PeerNetwork>,
    /// The address that `network` listens on.
    pub peer_address: SocketAddr,
    /// The RocketMQ port.
    pub clients: P,
    /// The wall clock and randomness.
    pub runtime: Arc<dyn Runtime>,
    /// Takes the notices for brokers. `None` sends them over TCP.
    pub outbox: Option<Outbox>,
    /// Takes the probes and the controller's questions to brokers. `None` sends them over TCP.
    pub brokers: Option<Arc<dyn Brokers>>,
}

/// The resources of a real machine. Simulated nodes use defaults instead.
pub(crate) struct Machine<'a> {
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) http_address: Option<SocketAddr>,
    pub(crate) disk_free_bytes: watch::Receiver<Option<u64>>,
    /// How many files the probes of brokers may open.
    pub(crate) spare_files: usize,
    pub(crate) consensus: &'a ConsensusRuntime,
}

/// A node's components and their tasks, which are aborted on drop.
pub struct Assembled {
    serving: BackgroundTasks,
    background: BackgroundTasks,
    /// The components.
    pub running: RunningNode,
}

impl Drop for Assembled {
    fn drop(&mut self) {
        self.running.node.supervisor().expect_ends();
        // Liveness and the Raft node refer to each other, which would keep the log and the peer port open.
        self.running.liveness.stop();
    }
}

pub(crate) async fn assemble(
    config: &NodeConfig,
    parts: Parts<impl ClientPort>,
    machine: Machine<'_>,
) -> Result<Assembled, RunError> {
    let Parts {
        log,
        snapshots,
        directory,
        directory_id,
        network,
        peer_address,
        clients,
        runtime,
        outbox,
        brokers,
    } = parts;
    let starts_empty = log.state().last.is_none() && snapshots.latest().is_none();
    let liveness::Parts { liveness, messages, expired } =
        Liveness::new(config.liveness.clone(), Arc::clone(&runtime));
    let (messages, questions) = peer_queries::dispatcher(messages);
    let parts = raft::Parts {
        log,
        snapshots: Arc::clone(&snapshots),
        runtime,
        network,
        directory_id,
        directory,
        messages,
    };
    let opening = raft::Node::open(raft_options(config, &machine.credentials, peer_address), parts);
    let node = machine.consensus.run(opening).await??;
    liveness.start(node.clone());
    let runtime = node.runtime();

    let service = Arc::new(Service::new(
        node.clone(),
        liveness.clone(),
        Arc::clone(&runtime),
        config.settings.clone(),
        ServiceOptions { starts_empty, ..config.service.clone() },
    ));
    service.controller.is_advertised.store(!config.advertised.client.is_empty(), Ordering::Relaxed);
    let upstream = config.upstream.clone().map(|source| {
        let (client, limits) = (UpstreamClient::new(Arc::clone(&machine.credentials)), &config.server.limits);
        service.forwarding().attach(client.clone(), limits.in_flight, limits.in_flight_per_connection);
        client.follow(source, node.clone())
    });
    let over_tcp = TcpBrokers::new(Arc::clone(&service), Arc::clone(&machine.credentials));
    let running = RunningNode {
        brokers: brokers.unwrap_or_else(|| Arc::new(over_tcp)),
        address: clients.address(),
        credentials: machine.credentials,
        peer_address,
        http_address: machine.http_address,
        advertised: Arc::new(config.advertised.clone()),
        snapshots,
        runtime,
        backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
        resigning: Arc::default(),
        server: Server::new(Arc::clone(&service), config.server.clone()),
        service,
        liveness,
        is_pod: !config.pod_name.is_empty(),
        counters: Arc::default(),
        token_file: match config.credentials.http_token_file.as_str() {
            "" => config.data.join(storage::directory::TOKENS_FILE).display().to_string().into(),
            path => path.into(),
        },
        trusts_loopback: config.credentials.http_trust_loopback,
        reported: Arc::new(Reported {
            disk_free_bytes: machine.disk_free_bytes,
            shown_settings: config.shown_settings.clone(),
            scans: LastScans::default(),
            lost_topics: Arc::default(),
            replacing: Replacing::new(!config.pod_name.is_empty() || config.has_replaced_a_voter),
        }),
        node,
    };
    let background =
        BackgroundTasks::of_node(&running, config, questions, outbox, machine.spare_files, upstream);
    let server = running.server.clone();
    let mut serving = BackgroundTasks::new(&running.node);
    serving.spawn("RocketMQ port", async move { server.run_on(clients, expired).await });
    Ok(Assembled { serving, background, running })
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
        upgrade: raft::Upgrade { version_max: config.version_max, access: config.server.access.own.clone() },
    }
}

impl Assembled {
    /// Stops the node. Unless Raft or the disk `has_failed`, it first hands over its leadership and its clients, and
    /// keeps serving meanwhile.
    pub async fn end(&mut self, has_failed: bool) {
        let running = &self.running;
        running.node.supervisor().expect_ends();
        if Bug::RaftStopsFirst.is_on() {
            running.node.shutdown().await;
        }
        running.server.set_drained(true);
        if !has_failed {
            // If this fails, Raft tries again with any voter during shutdown.
            if let Err(why) = running.resign(TRANSFER_TIMEOUT).await {
                tracing::warn!("leadership could not be transferred before stopping: {why}");
            }
            let _ = timeout(CLIENTS_TIMEOUT, running.server.disconnect_clients()).await;
        }
        self.serving.abort();
        running.service.stop();
        running.server.stop().await;
        running.liveness.stop();
        running.node.shutdown().await;
        // An aborted task still holds its port until the runtime drops it.
        self.serving.stop().await;
        self.background.stop().await;
    }
}
