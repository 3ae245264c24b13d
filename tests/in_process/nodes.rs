//! In-process nodes, each with its own ports and data directory, started and stopped as in the binary.
//!
//! Use them in tests that inspect a node's internals, kill it, need exclusive control of the revision, or
//! make writes so large that a busy machine would miss the default deadlines. Other tests use
//! [`raft_namesrv::LocalCluster`].

pub(crate) mod simulated;

use crate::ports::free_address;
use raft::Timing;
use raft_namesrv::NodeBuilder;
use raft_namesrv::test_kit::service::Ready;
use raft_namesrv::test_kit::{Listeners, NodeConfig, RunError, RunningNode, run};
use raft_namesrv::test_kit::{Listening, Port};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use storage::ClusterVersion;
use storage::command::ClusterEvent;
use storage::outcome::Event;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// A timeout that only guards against hangs. Waits are instant on an idle machine, but can be long on a busy
/// one.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// Real-time election timeouts that do not expire on a busy machine. Only multi-node clusters need them.
const PATIENT_TIMING: Timing = Timing { heartbeat_ms: 100, election_min_ms: 1_000, election_max_ms: 2_000 };

pub(crate) struct Node {
    pub(crate) running: RunningNode,
    /// Dropping this sender stops the node.
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), RunError>>,
    host: Host,
    pub(crate) config: NodeConfig,
}

/// Where a node runs.
enum Host {
    /// The data directory is removed on drop.
    Real(Machine, TempDir),
    Simulated(simulated::Host),
}

/// Real-time settings with deadlines long enough for writes to succeed on a busy machine.
fn patient_config(id: u64, dir: &TempDir) -> NodeConfig {
    let mut config = NodeConfig::new(id, dir.path().join("data"));
    config.service.request_deadline = PATIENCE / 2;
    config.service.registration_deadline = PATIENCE / 2;
    config.server.limits.drain = PATIENCE / 2;
    config
}

/// A dedicated runtime per node, so that all its tasks can be aborted at once, as in a killed process.
struct Machine(Option<Runtime>);

impl Machine {
    fn new() -> Self {
        Self(Some(Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()))
    }

    fn spawn<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.0.as_ref().unwrap().spawn(work)
    }

    /// Aborts all tasks and waits for them to finish.
    async fn halt(mut self) {
        let runtime = self.0.take().unwrap();
        raft::util::on_thread(move || runtime.shutdown_timeout(PATIENCE)).await.unwrap();
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // Must not block, because this runs in an async context.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl Node {
    /// Starts a single-node cluster and waits until it is ready.
    pub(crate) async fn alone() -> Self {
        Self::alone_with(|_| {}).await
    }

    /// Like [`Self::alone`], with modified settings.
    pub(crate) async fn alone_with(change: impl FnOnce(&mut NodeConfig)) -> Self {
        let dir = TempDir::new().unwrap();
        let mut config = patient_config(1, &dir);
        change(&mut config);
        let node = Self::start(config, dir, client_port(), free_port().await).await;
        node.settled().await;
        node
    }

    /// Like [`Self::alone`], on the existing `data` directory in `dir`.
    pub(crate) async fn on(dir: TempDir) -> Self {
        let config = patient_config(1, &dir);
        let node = Self::start(config, dir, client_port(), free_port().await).await;
        node.settled().await;
        node
    }

    /// Starts an empty node that knows one cluster member and waits to be added.
    pub(crate) async fn joining(id: u64, contact: &Self) -> Self {
        let dir = TempDir::new().unwrap();
        let mut config = patient_config(id, &dir);
        config.members = vec![raft::Member { id: 1, address: contact.running.peer_address.to_string() }];
        Self::start(config, dir, client_port(), free_port().await).await
    }

    async fn start(config: NodeConfig, dir: TempDir, clients: Port, peers: TcpListener) -> Self {
        let started = Self::try_start(config, dir, clients, peers).await;
        started.unwrap_or_else(|ended| panic!("the node failed to start: {ended:?}"))
    }

    /// If the node fails to start, returns the result of `run` as the error.
    async fn try_start(
        config: NodeConfig,
        dir: TempDir,
        clients: Port,
        peers: TcpListener,
    ) -> Result<Self, Result<(), RunError>> {
        let (stop, stopped) = oneshot::channel::<()>();
        let (started, starting) = oneshot::channel();
        let mut run_config = config.clone();
        // The HTTP port differs on every boot. Publishing it would change the tables that tests compare.
        run_config.advertised.http = "http.test:1".to_owned();
        let http = free_port().await;
        let machine = Machine::new();
        let task = machine.spawn(async move {
            let shutdown = async {
                let _ = stopped.await;
            };
            let listeners = Listeners { clients, peers, http: Some(http) };
            run(run_config, listeners, shutdown, |running| drop(started.send(running.clone()))).await
        });
        let Ok(running) = starting.await else { return Err(task.await.unwrap()) };
        Ok(Self { running, stop, task, host: Host::Real(machine, dir), config })
    }

    /// The address for brokers and clients.
    pub(crate) fn address(&self) -> SocketAddr {
        self.running.address
    }

    /// Waits until the node serves lookups and knows who the leader is.
    pub(crate) async fn ready(&self) {
        self.becomes(Ready::Yes).await;
        self.listens(true).await;
    }

    /// Waits until the node is ready and has finished its startup writes, so that every later entry comes
    /// from the test.
    pub(crate) async fn settled(&self) {
        self.ready().await;
        let table = || self.running.node.table();
        let address = self.address().to_string();
        let is_published =
            || table().addresses_of(self.config.node_id).is_some_and(|at| *at.client == address);
        let has_version = || table().cluster_version() == self.config.known_version;
        until("the node has settled", async || has_version() && is_published()).await;
        until("the leader has recorded its term and members", async || {
            let term = self.running.node.status().leadership.term;
            let (table, elected) = (table(), ClusterEvent::LeaderElected { node: 0, term });
            let has_members = table.history().iter().any(|record| {
                matches!(&record.event, Event::Cluster(event) if matches!(**event, ClusterEvent::MembersChanged { .. }))
            });
            has_members && !table.is_new_cluster_event(&elected)
        })
        .await;
    }

    /// Waits for a readiness state, whether or not the client port is open yet.
    pub(crate) async fn becomes(&self, wanted: Ready) {
        let mut ready = self.running.service.ready();
        let waiting = ready.wait_for(|ready| *ready == wanted);
        let in_time = tokio::time::timeout(PATIENCE, waiting).await;
        in_time.unwrap_or_else(|_| panic!("timed out waiting for readiness {wanted:?}")).unwrap();
    }

    /// Waits until the client port is open (`true`) or closed (`false`).
    pub(crate) async fn listens(&self, wanted: bool) {
        let mut listening = self.running.server.listening();
        let waiting = listening.wait_for(|now| (*now == Listening::Yes) == wanted);
        let in_time = tokio::time::timeout(PATIENCE, waiting).await;
        in_time.unwrap_or_else(|_| panic!("timed out waiting for listening = {wanted}")).unwrap();
    }

    /// Stalls (`true`) or resumes (`false`) all disk writes. Only for simulated nodes.
    pub(crate) fn hang_disk(&self, hang: bool) {
        let Host::Simulated(host) = &self.host else { panic!("a real disk cannot hang") };
        host.log.hang(hang);
    }

    /// Cuts the node off from its peers until it restarts. Only for simulated nodes.
    pub(crate) fn cut_off(&self) {
        let Host::Simulated(host) = &self.host else { panic!("a real node cannot be cut off") };
        host.unplugged.cancel();
    }

    /// Returns the index of the last applied entry.
    pub(crate) fn revision(&self) -> u64 {
        self.running.node.table().applied_index()
    }

    /// Stops the node gracefully, like SIGTERM.
    pub(crate) async fn stop(self) -> Stopped {
        let Self { running, stop, task, host, config } = self;
        drop(stop);
        tokio::time::timeout(PATIENCE, task).await.expect("the node did not stop").unwrap().unwrap();
        let state = match host {
            Host::Real(_, dir) => DurableState::Real(dir),
            Host::Simulated(host) => DurableState::Simulated { host, dying: None },
        };
        Stopped { config, state, addresses: (running.address, running.peer_address) }
    }

    /// Kills the node, like `kill -9`: its connections close without a last message or a leadership transfer.
    pub(crate) async fn kill(self) -> Stopped {
        // Keep `stop` alive, because dropping it would start a graceful shutdown.
        let Self { running, stop: _stop, task, host, config } = self;
        let state = match host {
            Host::Real(machine, dir) => {
                machine.halt().await;
                DurableState::Real(dir)
            }
            Host::Simulated(host) => {
                host.unplugged.cancel();
                DurableState::Simulated { host, dying: Some(task) }
            }
        };
        // Break the reference cycle between liveness and the node, which would keep files and ports open.
        running.liveness.stop();
        Stopped { config, state, addresses: (running.address, running.peer_address) }
    }
}

/// A stopped node that can be restarted.
pub(crate) struct Stopped {
    config: NodeConfig,
    state: DurableState,
    addresses: (SocketAddr, SocketAddr),
}

/// The state that survives a restart.
enum DurableState {
    Real(TempDir),
    /// A killed node stops in the background, cut off from the others.
    Simulated {
        host: simulated::Host,
        dying: Option<JoinHandle<Result<(), RunError>>>,
    },
}

impl Stopped {
    /// Returns the data directory.
    pub(crate) fn data(&self) -> &Path {
        &self.config.data
    }

    /// Makes the node restart as a build that supports cluster versions up to `known`.
    pub(crate) fn with_known_version(mut self, known: ClusterVersion) -> Self {
        self.config.known_version = known;
        self
    }

    /// Asserts that the node refuses to restart, and returns the reason. The data directory is kept.
    pub(crate) async fn refusal(&self) -> String {
        let config = self.config.clone();
        let unused_dir = TempDir::new().unwrap();
        match Node::try_start(config, unused_dir, client_port(), free_port().await).await {
            Err(Err(RunError::Refused(why))) => why,
            Err(ended) => panic!("expected a refusal, got {ended:?}"),
            Ok(_) => panic!("expected a refusal, but the node started"),
        }
    }

    /// Restarts the node on the same ports, without waiting for readiness.
    pub(crate) async fn start(self) -> Node {
        let (clients, peers) = self.addresses;
        match self.state {
            DurableState::Real(dir) => {
                let peers = TcpListener::bind(peers).await.unwrap();
                Node::start(self.config, dir, Port::bind(clients).unwrap(), peers).await
            }
            DurableState::Simulated { host, dying } => {
                if let Some(dying) = dying {
                    dying.await.unwrap().unwrap();
                }
                host.start(self.config, Port::bind(clients).unwrap()).await
            }
        }
    }
}

/// Starts three nodes for a test that needs no failover. Not even a large write on a busy machine causes an election.
pub(crate) async fn stable_cluster() -> Vec<Node> {
    let timing = Timing { election_min_ms: 10_000, election_max_ms: 15_000, ..PATIENT_TIMING };
    cluster_with(3, |config| config.timing = timing).await
}

pub(crate) fn patient(node: NodeBuilder) -> NodeBuilder {
    node.set("electionTimeoutMinMillis", PATIENT_TIMING.election_min_ms)
        .set("electionTimeoutMaxMillis", PATIENT_TIMING.election_max_ms)
}

/// Starts a cluster and waits until all nodes are ready.
pub(crate) async fn cluster(nodes: u64) -> Vec<Node> {
    cluster_with(nodes, |_| {}).await
}

/// Like [`cluster`], with modified settings.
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

/// Waits for a leader and returns its index in `nodes`.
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
    tokio::time::timeout(PATIENCE, found).await.expect("timed out waiting for a leader")
}

/// Transfers leadership to `node` and returns its term.
pub(crate) async fn make_leader(node: &Node) -> u64 {
    let leads = async {
        loop {
            if let Some(term) = node.running.node.is_leader_with_lease() {
                return term;
            }
            // Fails while there is no leader.
            let deadline = Instant::now() + Duration::from_secs(1);
            let _ = node.running.node.transfer(Some(node.config.node_id), deadline).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, leads).await.expect("timed out waiting for the leadership transfer")
}

/// Makes `node` the leader and kills it. The returned task measures how long the others have no leader.
pub(crate) async fn kill_leader(node: Node, others: &[Node]) -> (Stopped, JoinHandle<Duration>) {
    let term = make_leader(&node).await;
    let others: Vec<_> = others.iter().map(|node| node.running.node.clone()).collect();
    let killed = Instant::now();
    let watching = tokio::spawn(async move {
        while others.iter().filter_map(raft::Node::is_leader_with_lease).all(|newer| newer <= term) {
            assert!(killed.elapsed() < PATIENCE, "timed out waiting for a leader");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        killed.elapsed()
    });
    (node.kill().await, watching)
}

/// Asserts that the new leader won an election. A leadership transfer would take only milliseconds.
pub(crate) async fn assert_elected(leaderless: JoinHandle<Duration>) {
    /// The old leader's last heartbeat is at most one interval old, and no election starts before it times
    /// out.
    const ELECTION_MIN: Duration = Duration::from_millis(100);
    let took = leaderless.await.unwrap();
    assert!(took >= ELECTION_MIN, "a new leader after only {took:?} implies a transfer, not an election");
}

/// Waits until all nodes have applied the highest current revision, and returns it.
pub(crate) async fn same_revision(nodes: &[Node]) -> u64 {
    let highest = nodes.iter().map(Node::revision).max().unwrap();
    until("all nodes have caught up", async || nodes.iter().all(|node| node.revision() >= highest)).await;
    highest
}

/// Waits until all nodes are at one revision, and asserts that their state hashes are equal.
pub(crate) async fn assert_hashes_agree(nodes: &[Node]) {
    until("all nodes are at one revision", async || {
        nodes.iter().all(|node| node.revision() == nodes[0].revision())
    })
    .await;
    let hashes: Vec<_> = nodes.iter().map(|node| node.running.node.table().state_hash()).collect();
    assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
}

/// Polls until a condition holds.
pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let begun = Instant::now();
    while !holds().await {
        assert!(begun.elapsed() < PATIENCE, "timed out waiting until {what}");
        // Back off during long waits.
        let pause = (begun.elapsed() / 10).clamp(Duration::from_millis(5), Duration::from_millis(100));
        tokio::time::sleep(pause).await;
    }
}

fn client_port() -> Port {
    Port::bind(free_address().parse().unwrap()).unwrap()
}

async fn free_port() -> TcpListener {
    TcpListener::bind(free_address()).await.unwrap()
}
