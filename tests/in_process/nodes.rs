//! Nodes in this process, each on free ports with a directory of its own, started and stopped as the program does.
//!
//! They are for tests that read a node's internals, kill it, need a revision that only they change, or make writes so large
//! that a busy machine would miss the default deadlines. Other tests use [`LocalCluster`].

pub(crate) mod simulated;

use raft::Timing;
use raft_namesrv::liveness::Liveness;
use raft_namesrv::min_broker_id::NoticeCounters;
use raft_namesrv::server::{Listening, Port, Server};
use raft_namesrv::service::{Ready, Service};
use raft_namesrv::{Listeners, LocalCluster, NodeConfig, RunError, RunningNode, run};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use storage::ClusterVersion;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Guards against hangs only: such waits end at once on an idle machine, and may take long on a busy one.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// Election timeouts for real time, which a busy machine does not reach. Only clusters need them.
const PATIENT_TIMING: Timing = Timing { heartbeat_ms: 100, election_min_ms: 1_000, election_max_ms: 2_000 };

/// A running node.
pub(crate) struct Node {
    pub(crate) running: Running,
    /// Dropping it stops the node.
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), RunError>>,
    host: Host,
    pub(crate) config: NodeConfig,
}

/// The parts of a [`RunningNode`] that simulated nodes have too.
#[derive(Clone)]
pub(crate) struct Running {
    pub(crate) address: SocketAddr,
    pub(crate) peer_address: SocketAddr,
    pub(crate) http_address: Option<SocketAddr>,
    pub(crate) node: raft::Node,
    pub(crate) service: Arc<Service>,
    pub(crate) server: Server,
    pub(crate) liveness: Liveness,
    pub(crate) notices: Arc<NoticeCounters>,
}

impl From<RunningNode> for Running {
    fn from(running: RunningNode) -> Self {
        let RunningNode {
            address, peer_address, http_address, node, service, server, liveness, notices, ..
        } = running;
        Self { address, peer_address, http_address, node, service, server, liveness, notices }
    }
}

/// Where a node runs.
enum Host {
    /// With its data, which is removed when this is dropped.
    Real(Machine, TempDir),
    Simulated(simulated::Host),
}

/// Settings for real time: a write succeeds however slow a busy machine makes it.
fn patient_config(id: u64, dir: &TempDir) -> NodeConfig {
    let mut config = NodeConfig::new(id, dir.path().join("data"));
    config.service.request_deadline = PATIENCE / 2;
    config.service.registration_deadline = PATIENCE / 2;
    config.server.limits.drain = PATIENCE / 2;
    config
}

/// The runtime of a node's tasks, so that all can end at once as those of a killed process do.
struct Machine(Option<Runtime>);

impl Machine {
    fn new() -> Self {
        Self(Some(Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()))
    }

    fn spawn<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.0.as_ref().unwrap().spawn(work)
    }

    /// Ends every task where it is, and waits for their ends.
    async fn halt(mut self) {
        let runtime = self.0.take().unwrap();
        tokio::task::spawn_blocking(move || runtime.shutdown_timeout(PATIENCE)).await.unwrap();
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // Waiting is not allowed here.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl Node {
    /// A cluster of one, ready.
    pub(crate) async fn alone() -> Self {
        Self::alone_with(|_| {}).await
    }

    /// A cluster of one with other settings, ready.
    pub(crate) async fn alone_with(change: impl FnOnce(&mut NodeConfig)) -> Self {
        let dir = TempDir::new().unwrap();
        let mut config = patient_config(1, &dir);
        change(&mut config);
        let node = Self::start(config, dir, client_port(), free_port().await).await;
        node.settled().await;
        node
    }

    /// A cluster of one on the directory `data` that is in `dir` already, ready.
    pub(crate) async fn on(dir: TempDir) -> Self {
        let config = patient_config(1, &dir);
        let node = Self::start(config, dir, client_port(), free_port().await).await;
        node.settled().await;
        node
    }

    /// A node with an empty directory that knows one node of a cluster, and waits to be added.
    pub(crate) async fn joining(id: u64, contact: &Self) -> Self {
        let dir = TempDir::new().unwrap();
        let mut config = patient_config(id, &dir);
        config.members = vec![raft::Member { id: 1, address: contact.running.peer_address.to_string() }];
        Self::start(config, dir, client_port(), free_port().await).await
    }

    async fn start(config: NodeConfig, dir: TempDir, clients: Port, peers: TcpListener) -> Self {
        let started = Self::try_start(config, dir, clients, peers).await;
        started.unwrap_or_else(|ended| panic!("the node did not start: {ended:?}"))
    }

    /// Gives how it ended when it did not start.
    async fn try_start(
        config: NodeConfig,
        dir: TempDir,
        clients: Port,
        peers: TcpListener,
    ) -> Result<Self, Result<(), RunError>> {
        let (stop, stopped) = oneshot::channel::<()>();
        let (started, starting) = oneshot::channel();
        let mut with = config.clone();
        // Each start has another HTTP port: to publish that would change the tables that tests compare.
        with.advertised.http = "http.test:1".to_owned();
        let http = free_port().await;
        let machine = Machine::new();
        let task = machine.spawn(async move {
            let shutdown = async {
                let _ = stopped.await;
            };
            let listeners = Listeners { clients, peers, http: Some(http) };
            run(with, listeners, shutdown, |running| drop(started.send(running.clone()))).await
        });
        let Ok(running) = starting.await else { return Err(task.await.unwrap()) };
        Ok(Self { running: running.into(), stop, task, host: Host::Real(machine, dir), config })
    }

    /// Where brokers and clients connect to.
    pub(crate) fn address(&self) -> SocketAddr {
        self.running.address
    }

    /// Waits until it answers look-ups with a leader known.
    pub(crate) async fn ready(&self) {
        self.becomes(Ready::Yes).await;
        self.listens(true).await;
    }

    /// Waits until it is ready and has written what it writes by itself: from then on each entry is the
    /// test's own.
    pub(crate) async fn settled(&self) {
        self.ready().await;
        let (table, address) = (|| self.running.node.table(), self.address().to_string());
        let is_published =
            || table().addresses_of(self.config.node_id).is_some_and(|at| *at.client == address);
        until("it has settled", async || match self.host {
            Host::Real(..) => self.config.known_version == ClusterVersion::FIRST || is_published(),
            Host::Simulated(_) => table().cluster_version() == self.config.known_version,
        })
        .await;
    }

    /// Waits until it is this, whether clients can connect already or not.
    pub(crate) async fn becomes(&self, wanted: Ready) {
        let mut ready = self.running.service.ready();
        let waiting = ready.wait_for(|ready| *ready == wanted);
        let in_time = tokio::time::timeout(PATIENCE, waiting).await;
        in_time.unwrap_or_else(|_| panic!("not {wanted:?} in time")).unwrap();
    }

    /// Waits until clients can connect to it, or cannot.
    pub(crate) async fn listens(&self, wanted: bool) {
        let mut listening = self.running.server.listening();
        let waiting = listening.wait_for(|now| (*now == Listening::Yes) == wanted);
        let in_time = tokio::time::timeout(PATIENCE, waiting).await;
        in_time.unwrap_or_else(|_| panic!("not in time: that it listens is {wanted}")).unwrap();
    }

    /// From now on its disk completes no write (`true`), or all of them (`false`). Only for simulated nodes.
    pub(crate) fn hang_disk(&self, hang: bool) {
        let Host::Simulated(host) = &self.host else { panic!("a real disk cannot hang") };
        host.log.hang(hang);
    }

    /// The last entry that it applied.
    pub(crate) fn revision(&self) -> u64 {
        self.running.node.table().revision().map_or(0, |id| id.index)
    }

    /// Stops it as SIGTERM does; gives what a later start needs.
    pub(crate) async fn stop(self) -> Stopped {
        let Self { running, stop, task, host, config } = self;
        drop(stop);
        tokio::time::timeout(PATIENCE, task).await.expect("it did not stop").unwrap().unwrap();
        let remains = match host {
            Host::Real(_, dir) => Remains::Real(dir),
            Host::Simulated(host) => Remains::Simulated { host, dying: None },
        };
        Stopped { config, remains, addresses: (running.address, running.peer_address) }
    }

    /// Ends it as kill -9 does: it sends nothing, transfers no leadership, and its connections are closed.
    pub(crate) async fn kill(self) -> Stopped {
        // If it were dropped before, `stop` would end the node gracefully.
        let Self { running, stop: _stop, task, host, config } = self;
        let remains = match host {
            Host::Real(machine, dir) => {
                machine.halt().await;
                Remains::Real(dir)
            }
            Host::Simulated(host) => {
                host.unplugged.cancel();
                Remains::Simulated { host, dying: Some(task) }
            }
        };
        // Liveness and the node hold each other, and so files and ports would stay open.
        running.liveness.stop();
        Stopped { config, remains, addresses: (running.address, running.peer_address) }
    }
}

/// A node that was stopped.
pub(crate) struct Stopped {
    config: NodeConfig,
    remains: Remains,
    addresses: (SocketAddr, SocketAddr),
}

/// What it starts again from.
enum Remains {
    Real(TempDir),
    /// A killed node stops in the background, cut off from the others.
    Simulated {
        host: simulated::Host,
        dying: Option<JoinHandle<Result<(), RunError>>>,
    },
}

impl Stopped {
    /// Its data directory.
    pub(crate) fn data(&self) -> &Path {
        &self.config.data
    }

    /// The same, to be started as a build that knows these cluster versions.
    pub(crate) fn knowing(mut self, known: ClusterVersion) -> Self {
        self.config.known_version = known;
        self
    }

    /// Why it does not start again. Its data stay.
    pub(crate) async fn refusal(&self) -> String {
        let (config, nothing) = (self.config.clone(), TempDir::new().unwrap());
        match Node::try_start(config, nothing, client_port(), free_port().await).await {
            Err(Err(RunError::Refused(why))) => why,
            Err(ended) => panic!("it ended otherwise: {ended:?}"),
            Ok(_) => panic!("it started"),
        }
    }

    /// Starts it again on its ports. Does not wait until it is ready.
    pub(crate) async fn start(self) -> Node {
        let (clients, peers) = self.addresses;
        match self.remains {
            Remains::Real(dir) => {
                let peers = TcpListener::bind(peers).await.unwrap();
                Node::start(self.config, dir, Port::bind(clients).unwrap(), peers).await
            }
            Remains::Simulated { host, dying } => {
                if let Some(dying) = dying {
                    dying.await.unwrap().unwrap();
                }
                host.start(self.config, Port::bind(clients).unwrap()).await
            }
        }
    }
}

/// Three nodes behind the public API, with election timeouts that a busy machine does not reach.
pub(crate) async fn stable_local_cluster() -> LocalCluster {
    let cluster = LocalCluster::start_with(3, |node| {
        node.set("electionTimeoutMinMillis", PATIENT_TIMING.election_min_ms)
            .set("electionTimeoutMaxMillis", PATIENT_TIMING.election_max_ms)
    });
    cluster.await.unwrap()
}

/// Several nodes of one cluster, ready.
pub(crate) async fn cluster(nodes: u64) -> Vec<Node> {
    cluster_with(nodes, |_| {}).await
}

/// Several nodes of one cluster with other settings, ready.
pub(crate) async fn cluster_with(nodes: u64, change: impl Fn(&mut NodeConfig)) -> Vec<Node> {
    let nodes = start(nodes, change).await;
    for node in &nodes {
        node.settled().await;
    }
    same_revision(&nodes).await;
    nodes
}

async fn start(nodes: u64, change: impl Fn(&mut NodeConfig)) -> Vec<Node> {
    let mut ports = Vec::new();
    for id in 1..=nodes {
        ports.push((id, client_port(), free_port().await));
    }
    let members: Vec<raft::Member> = ports
        .iter()
        .map(|(id, _, peers)| raft::Member { id: *id, address: peers.local_addr().unwrap().to_string() })
        .collect();
    let mut starting = Vec::new();
    for (id, clients, peers) in ports {
        let dir = TempDir::new().unwrap();
        let mut config = patient_config(id, &dir);
        config.members = members.clone();
        config.timing = PATIENT_TIMING;
        change(&mut config);
        starting.push(Node::start(config, dir, clients, peers));
    }
    futures_util::future::join_all(starting).await
}

/// The place of the node that leads.
pub(crate) async fn leader(nodes: &[Node]) -> usize {
    let found = async {
        loop {
            if let Some(at) = nodes.iter().position(|node| node.running.node.is_leader_with_lease().is_some())
            {
                return at;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(PATIENCE, found).await.expect("no leader in time")
}

/// Transfers the leadership to this node, and gives its term.
pub(crate) async fn let_lead(node: &Node) -> u64 {
    let leads = async {
        loop {
            if let Some(term) = node.running.node.is_leader_with_lease() {
                return term;
            }
            // Refused while there is no leader.
            let deadline = Instant::now() + Duration::from_secs(1);
            let _ = node.running.node.transfer(Some(node.config.node_id), deadline).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, leads).await.expect("it does not lead in time")
}

/// Kills a node while it leads. Gives how long the others were without a leader, once they have one.
pub(crate) async fn kill_leader(node: Node, others: &[Node]) -> (Stopped, JoinHandle<Duration>) {
    let term = let_lead(&node).await;
    let others: Vec<_> = others.iter().map(|node| node.running.node.clone()).collect();
    let killed = Instant::now();
    let watching = tokio::spawn(async move {
        while others.iter().filter_map(raft::Node::is_leader_with_lease).all(|newer| newer <= term) {
            assert!(killed.elapsed() < PATIENCE, "no leader in time");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        killed.elapsed()
    });
    (node.kill().await, watching)
}

/// Asserts that the leader was elected and got no transfer, which takes some milliseconds.
pub(crate) async fn was_elected(leaderless: JoinHandle<Duration>) {
    /// The last heartbeat of the former leader is at most an interval old, and no election begins before its timeout.
    const ELECTION_MIN: Duration = Duration::from_millis(100);
    let took = leaderless.await.unwrap();
    assert!(took >= ELECTION_MIN, "the next one led after {took:?}: the leadership was transferred");
}

/// Waits until all nodes have applied the highest revision of all.
pub(crate) async fn same_revision(nodes: &[Node]) -> u64 {
    let furthest = nodes.iter().map(Node::revision).max().unwrap();
    until("all have that revision", async || nodes.iter().all(|node| node.revision() >= furthest)).await;
    furthest
}

/// Waits for a condition that other tasks bring about.
pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let begun = Instant::now();
    while !holds().await {
        assert!(begun.elapsed() < PATIENCE, "not in time: {what}");
        // A long wait polls less often.
        let pause = (begun.elapsed() / 10).clamp(Duration::from_millis(5), Duration::from_millis(100));
        tokio::time::sleep(pause).await;
    }
}

/// Any port of a loopback address that nothing else in this process uses, so that no other test takes the
/// port while its node is down.
fn own_address() -> SocketAddr {
    static NEXT: AtomicU32 = AtomicU32::new(Ipv4Addr::new(127, 1, 0, 1).to_bits());
    SocketAddr::from((Ipv4Addr::from_bits(NEXT.fetch_add(1, Ordering::Relaxed)), 0))
}

fn client_port() -> Port {
    Port::bind(own_address()).unwrap()
}

async fn free_port() -> TcpListener {
    TcpListener::bind(own_address()).await.unwrap()
}
