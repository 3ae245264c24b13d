//! Nodes for tests on paused time (`start_paused`), where a timeout costs no real time and a busy machine
//! cannot make one expire. The nodes share the test's thread. Their disks and peer network are in memory,
//! their client port is a real socket, and they have no HTTP port.

#[path = "../../../raft/tests/in_process/common/cable.rs"]
mod cable;

use super::{Node, Running, client_port, same_revision};
use crate::controller::broker::Connection;
use raft::{BoxedStream, Directory, Member, NetworkFuture, PeerNetwork};
use raft_namesrv::NodeConfig;
use raft_namesrv::liveness::{self, Liveness};
use raft_namesrv::min_broker_id::{self, NoticeCounters};
use raft_namesrv::server::{Port, Server};
use raft_namesrv::service::Service;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use storage::checks::memory_log::MemoryLog;
use storage::checks::seeded_runtime::SeededRuntime;
use storage::snapshots::MemorySnapshots;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// How long a stopping leader tries to transfer its leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(1500);

/// Starts a cluster and waits until all nodes are ready.
pub(crate) async fn cluster(nodes: u16) -> Vec<Node> {
    cluster_with(nodes, |_| {}).await
}

/// Like [`cluster_with`], for a single node.
pub(crate) async fn alone_with(change: impl Fn(&mut NodeConfig)) -> Node {
    cluster_with(1, change).await.remove(0)
}

/// Like [`cluster`], with modified settings.
pub(crate) async fn cluster_with(nodes: u16, change: impl Fn(&mut NodeConfig)) -> Vec<Node> {
    // While a task waits on a socket, the paused clock jumps to the next timer. Keep those jumps short.
    tokio::spawn(async {
        loop {
            sleep(Duration::from_millis(1)).await;
        }
    });
    let member = |id| Member { id: u64::from(id), address: peer_address(id).to_string() };
    let (ports, mut started) = (Arc::new(Ports::default()), Vec::new());
    for id in 1..=nodes {
        let mut config = NodeConfig::new(u64::from(id), PathBuf::new());
        config.members = (1..=nodes).map(member).collect();
        change(&mut config);
        let host = Host {
            ports: Arc::clone(&ports),
            peer_address: peer_address(id),
            log: Arc::default(),
            snapshots: MemorySnapshots::new(),
            directory: Arc::default(),
            runtime: Arc::new(SeededRuntime::new(id.into())),
            unplugged: CancellationToken::new(),
        };
        started.push(host.start(config, client_port()).await);
    }
    for node in &started {
        node.settled().await;
    }
    same_revision(&started).await;
    started
}

/// A node's address on the in-memory network.
fn peer_address(id: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], id))
}

/// The state that survives a node's restarts.
pub(super) struct Host {
    ports: Arc<Ports>,
    peer_address: SocketAddr,
    pub(super) log: Arc<MemoryLog>,
    snapshots: MemorySnapshots,
    directory: Arc<MemoryDirectory>,
    runtime: Arc<SeededRuntime>,
    /// Closes the peer connections opened since the last boot.
    pub(super) unplugged: CancellationToken,
}

impl Host {
    /// Assembles the same components as [`raft_namesrv::run`].
    pub(super) async fn start(mut self, config: NodeConfig, clients: Port) -> Node {
        self.unplugged = CancellationToken::new();
        let liveness::Parts { liveness, messages, expired } =
            Liveness::new(config.liveness.clone(), self.runtime.clone());
        let node = raft::Node::open(raft_options(&config), self.parts(&config, messages)).await.unwrap();
        liveness.start(node.clone());
        let service = Arc::new(Service::new(
            node.clone(),
            liveness.clone(),
            self.runtime.clone(),
            config.settings.clone(),
            config.service.clone(),
        ));
        let running = Running {
            address: clients.address(),
            peer_address: self.peer_address,
            http_address: None,
            server: Server::new(Arc::clone(&service), config.server.clone()),
            notices: Arc::new(NoticeCounters::default()),
            node,
            service,
            liveness,
        };
        let background = background_tasks(&running, &config);
        let (stop, stopped) = oneshot::channel();
        let (parts, unplugged) = (running.clone(), self.unplugged.clone());
        let task = tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = stopped => {}
                () = parts.server.run(clients, expired) => {}
            }
            if parts.node.is_leader_with_lease().is_some() && !unplugged.is_cancelled() {
                // There may be no successor.
                let _ = parts.node.transfer(None, Instant::now() + TRANSFER_TIMEOUT).await;
            }
            parts.service.stop();
            parts.server.stop().await;
            parts.liveness.stop();
            drop(background);
            parts.node.shutdown().await;
            unplugged.cancel();
            Ok(())
        });
        Node { running, stop, task, host: super::Host::Simulated(self), config }
    }

    fn parts(&self, config: &NodeConfig, messages: Arc<dyn raft::PeerMessages>) -> raft::Parts {
        let (incoming, accepted) = mpsc::unbounded_channel();
        self.ports.lock().unwrap().insert(self.peer_address.to_string(), (incoming, self.unplugged.clone()));
        let ports = Arc::clone(&self.ports);
        let unplugged = self.unplugged.clone();
        raft::Parts {
            log: self.log.clone(),
            snapshots: Arc::new(self.snapshots.clone()),
            runtime: self.runtime.clone(),
            network: Arc::new(MemoryPeers { ports, accepted: accepted.into(), unplugged }),
            directory_id: u128::from(config.node_id),
            directory: self.directory.clone(),
            messages,
        }
    }
}

fn raft_options(config: &NodeConfig) -> raft::Options {
    raft::Options {
        node_id: config.node_id,
        members: config.members.clone(),
        listen_address: None,
        timing: config.timing,
        credentials: raft::PeerCredentials::unencrypted(b"secret"),
        initial_commands: config.bootstrap.clone(),
        snapshots: config.snapshots,
        batch_commands_max: config.batch_commands_max,
        state_bytes_max: config.state_bytes_max,
        known_version: config.known_version,
    }
}

/// Spawns the readiness and broker notification tasks.
fn background_tasks(running: &Running, config: &NodeConfig) -> JoinSet<()> {
    let service = Arc::clone(&running.service);
    let counters = Arc::clone(&running.notices);
    let (notices, following) = min_broker_id::follow(&running.node, Arc::clone(&counters));
    let serialization = config.server.serialization;
    let connections_max = config.notice_connections_max;
    let mut tasks = JoinSet::new();
    tasks.spawn(async move { service.follow().await });
    tasks.spawn(following);
    tasks.spawn(min_broker_id::send_all(notices, serialization, None, connections_max, counters));
    let mut role_notices = running.service.take_role_notices().unwrap();
    tasks.spawn(async move {
        while let Some((target, notice)) = role_notices.recv().await {
            // The broker may be gone.
            let _ = async { Connection::open(target.parse().unwrap()).await?.send(&notice).await }.await;
        }
    });
    tasks
}

/// Maps each peer address to its accept queue and the token that closes its connections.
type Ports = Mutex<BTreeMap<String, (mpsc::UnboundedSender<BoxedStream>, CancellationToken)>>;

struct MemoryPeers {
    ports: Arc<Ports>,
    accepted: tokio::sync::Mutex<mpsc::UnboundedReceiver<BoxedStream>>,
    unplugged: CancellationToken,
}

impl PeerNetwork for MemoryPeers {
    fn connect<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, BoxedStream> {
        Box::pin(async move {
            let port = self.ports.lock().unwrap().get(address).cloned();
            let (incoming, unplugged) = port.ok_or(io::ErrorKind::ConnectionRefused)?;
            let (near, far) = cable::connect([self.unplugged.clone(), unplugged]);
            incoming.send(Box::new(far)).map_err(|_| io::ErrorKind::ConnectionRefused)?;
            Ok(Box::new(near) as BoxedStream)
        })
    }

    fn accept(&self) -> NetworkFuture<'_, (BoxedStream, String)> {
        Box::pin(async move {
            let stream = self.accepted.lock().await.recv().await.ok_or(io::ErrorKind::NotConnected)?;
            Ok((stream, "127.0.0.1:0".to_owned()))
        })
    }
}

#[derive(Default)]
struct MemoryDirectory {
    cluster_id: OnceLock<u128>,
}

impl Directory for MemoryDirectory {
    fn cluster_id(&self) -> Option<u128> {
        self.cluster_id.get().copied()
    }

    fn save_cluster_id(&self, cluster_id: u128) -> io::Result<()> {
        assert_eq!(*self.cluster_id.get_or_init(|| cluster_id), cluster_id);
        Ok(())
    }
}
