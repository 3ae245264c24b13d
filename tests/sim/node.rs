//! A simulated node: the real consensus, tables, liveness, service and server on a simulated host.

use crate::controlled::{RoleNotice, has_controller};
use crate::dice::{Dice, SeededRuntime};
use crate::disk::{Disk, OpenDisk};
use crate::host::{Clock, Host, Moment};
use crate::invariants::progress::NAMESPACE;
use crate::invariants::routes::Readiness;
use crate::network::{HostId, Network, PEER_USER_TIMEOUT, SimPeers, client_address, peer_address};
use crate::record::Record;
use raft::{Member, NodeId, Options, Parts, SnapshotPolicy, Timing};
use raft_namesrv::handlers::NodeSettings;
use raft_namesrv::liveness::{self, Liveness, LivenessOptions, SessionId};
use raft_namesrv::min_broker_id;
use raft_namesrv::server::{Server, ServerOptions};
use raft_namesrv::service::{ReadinessOptions, Ready, Service, ServiceOptions};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use storage::command::{Cause, Removal, RemoveBrokers};
use storage::command::{Change, Command, Origin, PutKv, UpdateSettings};
use storage::marker::Outdated;
use storage::outcome::Event;
use storage::route_info::AuditRecord;
use storage::runtime::Runtime;
use storage::snapshots::Snapshots;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

pub(crate) const NODES: [NodeId; 3] = [1, 2, 3];
/// Time limit for a leadership transfer.
const TRANSFER_WITHIN: Duration = Duration::from_secs(2);
const PUT_WITHIN: Duration = Duration::from_secs(2);
/// How long the guard keeps brokers past their timeout. Short enough to fit into a run.
pub(crate) const GUARD_HOLD: Duration = Duration::from_secs(4);

/// The configuration that all nodes of a run share.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setup {
    pub(crate) seed: u64,
    pub(crate) guard: bool,
    /// Number of entries between snapshots.
    pub(crate) snapshot_entries: u64,
    /// One in this many disk writes stalls.
    pub(crate) disk_stall_one_in: u64,
    pub(crate) readiness: Readiness,
    /// A session limit, in runs that test a full session table.
    pub(crate) sessions_max: Option<usize>,
}

pub(crate) struct SimNode {
    id: NodeId,
    setup: Setup,
    disk: Arc<Disk>,
    network: Arc<Network>,
    record: Arc<Record>,
    process: Option<Process>,
    processes: u64,
    pub(crate) paused_until: Moment,
    stopping: bool,
}

struct Process {
    host: Host,
    node: RunningSlot,
}

/// Filled once the process has opened its Raft node.
type RunningSlot = Arc<Mutex<Option<Running>>>;

/// Handles to the components of a running process.
#[derive(Clone)]
struct Running {
    node: raft::Node,
    liveness: Liveness,
    service: Arc<Service>,
    server: Server,
}

impl SimNode {
    pub(crate) fn new(id: NodeId, setup: Setup, network: &Arc<Network>, record: &Arc<Record>) -> Self {
        Self {
            id,
            setup,
            disk: Arc::default(),
            network: Arc::clone(network),
            record: Arc::clone(record),
            process: None,
            processes: 0,
            paused_until: Moment::ZERO,
            stopping: false,
        }
    }

    pub(crate) fn is_up(&self) -> bool {
        self.process.is_some()
    }

    pub(crate) fn is_running(&self, now: Moment) -> bool {
        self.is_up() && self.paused_until <= now
    }

    /// Whether a graceful shutdown has begun, after which the node may stop applying entries at any time.
    pub(crate) fn is_stopping(&self) -> bool {
        self.is_up() && self.stopping
    }

    /// Returns the Raft node, once it is open.
    pub(crate) fn node(&self) -> Option<raft::Node> {
        Some(self.running()?.node)
    }

    pub(crate) fn alerts(&self) -> Vec<raft::Alert> {
        // Alerts expire by this host's clock.
        let (Some(process), Some(running)) = (&self.process, self.running()) else { return Vec::new() };
        process.host.on(|| running.node.alerts())
    }

    /// Returns the Raft status, measured with this host's clock.
    pub(crate) fn status(&self) -> Option<raft::Status> {
        let node = self.node()?;
        Some(self.process.as_ref()?.host.on(|| node.status()))
    }

    /// Whether the node serves lookups from current data.
    pub(crate) fn is_ready(&self) -> bool {
        self.running().is_some_and(|running| *running.service.ready().borrow() == Ready::Yes)
    }

    fn running(&self) -> Option<Running> {
        self.process.as_ref()?.node.lock().unwrap().clone()
    }

    pub(crate) fn transfer_leadership_to(&self, to: NodeId) {
        let (Some(process), Some(running)) = (&self.process, self.running()) else { return };
        process.host.spawn(async move {
            // Fails harmlessly if this node is not the leader.
            let _ = running.node.transfer(Some(to), Instant::now() + TRANSFER_WITHIN).await;
        });
    }

    /// Puts a KV entry through this node. The receiver yields whether the write was acknowledged.
    pub(crate) fn put(&self, key: &str, value: &str) -> oneshot::Receiver<bool> {
        let (acknowledged, outcome) = oneshot::channel();
        let put = PutKv { namespace: NAMESPACE.into(), key: key.into(), value: Some(value.into()) };
        let command = Command { origin: Origin::default(), change: Change::PutKv(put) };
        if let (Some(process), Some(node)) = (&self.process, self.node()) {
            process.host.spawn(async move {
                let _ = acknowledged.send(node.propose(command, Instant::now() + PUT_WITHIN).await.is_ok());
            });
        }
        outcome
    }

    /// Proposes all past removals again, as if they had been delayed on their way to the leader.
    pub(crate) fn repeat_old_removals(&self) {
        let (Some(process), Some(node)) = (&self.process, self.node()) else { return };
        let removal = |record: &AuditRecord| match record.event.clone() {
            Event::BrokerRemoved { cluster, broker, address, incarnation, .. } => Some(Removal {
                cluster,
                broker,
                address,
                incarnation: Some(incarnation),
                cause: Cause::Asked,
            }),
            _ => None,
        };
        let brokers = node.table().audit_after(0).filter_map(removal).collect();
        let change = Change::RemoveBrokers(RemoveBrokers { brokers, decided_in_term: None });
        let command = Command { origin: Origin::default(), change };
        process.host.spawn(async move { drop(node.propose(command, Instant::now() + PUT_WITHIN).await) });
    }

    /// Starts a graceful shutdown, in the same order as the real program. The caller must kill the process
    /// later.
    pub(crate) fn stop(&mut self) {
        self.stopping = true;
        let (Some(process), Some(running)) = (&self.process, self.running()) else { return };
        process.host.spawn(async move {
            running.service.stop();
            if running.node.is_leader_with_lease().is_some() {
                let _ = running.node.transfer(None, Instant::now() + TRANSFER_WITHIN).await;
            }
            running.server.stop().await;
            running.liveness.stop();
            running.node.shutdown().await;
        });
    }

    pub(crate) fn start(&mut self, now: Moment) {
        self.processes += 1;
        let mut dice = Dice::of(self.setup.seed, "process", self.id << 32 | self.processes);
        self.network.power_on(self.id);
        let host = Host::new(now, dice.next());
        let slot = Arc::new(Mutex::new(None));
        let starting = Starting {
            id: self.id,
            setup: self.setup,
            clock: host.clock,
            disk: Arc::clone(&self.disk),
            network: Arc::clone(&self.network),
            record: Arc::clone(&self.record),
            runtime: Arc::new(SeededRuntime::new(dice.clone(), dice.within(0, 1 << 40))),
            dice,
        };
        host.spawn(starting.run(Arc::clone(&slot)));
        self.paused_until = now;
        self.stopping = false;
        self.record.process_started(now, self.id);
        self.process = Some(Process { host, node: slot });
    }

    pub(crate) fn run_until(&mut self, at: Moment) {
        if self.paused_until >= at {
            return;
        }
        if let Some(process) = &mut self.process {
            process.host.run_until(at);
        }
    }

    /// Copies the data directory. The node must be down.
    pub(crate) fn copy_disk(&self) -> Disk {
        self.disk.copy()
    }

    /// Replaces the data directory with a copy.
    pub(crate) fn restore_disk(&mut self, copied: &Disk) {
        self.disk = Arc::new(copied.copy());
    }

    /// Returns why the data directory is fenced, if it is.
    pub(crate) fn fenced_reason(&self) -> Option<Outdated> {
        Some(self.disk.marker()?.outdated?.why)
    }

    pub(crate) fn slow_down_disk_until(&self, until: Moment) {
        self.disk.slow_down_until(until);
    }

    /// Formats the node's Raft and liveness status.
    pub(crate) fn describe(&self) -> String {
        let Some(process) = &self.process else { return format!("node {} is down", self.id) };
        let Some(running) = self.running() else { return "still starting".into() };
        process.host.on(|| {
            format!(
                "{:?}\n{:#?}",
                running.node.status(),
                (running.liveness.nodes(), running.liveness.totals())
            )
        })
    }

    /// Kills the process. Its writes survive, synced or not, and the kernel closes its connections.
    pub(crate) fn kill(&mut self) {
        self.disk.files.kill();
        // Close the connections before dropping the tasks: tokio's drop order depends on process-wide task
        // ids.
        self.network.process_ended(self.id);
        drop(self.process.take());
        self.record.process_ended(self.id);
    }

    /// Cuts the power. Unsynced writes may be lost, and peers do not see the connections close.
    pub(crate) fn power_cut(&mut self, seed: u64) {
        self.network.power_off(self.id);
        self.disk.files.power_cut(seed);
        drop(self.process.take());
        self.record.process_ended(self.id);
    }
}

/// Everything that a process needs to start.
struct Starting {
    id: NodeId,
    setup: Setup,
    clock: Clock,
    disk: Arc<Disk>,
    network: Arc<Network>,
    record: Arc<Record>,
    runtime: Arc<dyn Runtime>,
    dice: Dice,
}

impl Starting {
    async fn run(mut self, slot: RunningSlot) {
        let disk = match self.disk.open(self.id, Arc::clone(&self.runtime), &self.record) {
            Ok(disk) => disk,
            Err(error) => {
                self.record.violation(error);
                return;
            }
        };
        let log = Arc::clone(&disk.log);
        let clock = self.clock;
        let dice = Dice::of(self.dice.next(), "disk", 0);
        let stall_one_in = self.setup.disk_stall_one_in;
        tokio::spawn(async move { log.write(clock, dice, stall_one_in).await });
        let mut options = LivenessOptions {
            guard: self.setup.guard,
            guard_hold: GUARD_HOLD,
            ..LivenessOptions::new(self.id)
        };
        options.sessions_max = self.setup.sessions_max.unwrap_or(options.sessions_max);
        let liveness::Parts { liveness, messages, expired } =
            Liveness::new(options, Arc::clone(&self.runtime));
        self.network.listen(self.id, &peer_address(self.id), Some(PEER_USER_TIMEOUT));
        let node = match raft::Node::open(self.options(), self.parts(disk, messages)).await {
            Ok(node) => node,
            Err(error) => {
                self.record.violation(format!("node {} failed to start: {error}", self.id));
                return;
            }
        };
        liveness.start(node.clone());
        let (mut notices, following) = min_broker_id::follow(&node, Arc::default());
        tokio::spawn(following);
        let record = Arc::clone(&self.record);
        let id = self.id;
        tokio::spawn(async move {
            while let Some(notice) = notices.recv().await {
                record.lock().notice_issued(clock.now(), id, notice);
            }
        });
        let record = Arc::clone(&self.record);
        let id = self.id;
        let followed = node.clone();
        let network = Arc::clone(&self.network);
        tokio::spawn(async move { record.follow(id, followed, clock, &network).await });
        self.serve(slot, node, liveness, expired).await;
    }

    fn options(&self) -> Options {
        let members = NODES.map(|id| Member { id, address: peer_address(id) });
        let entries = self.setup.snapshot_entries;
        Options {
            node_id: self.id,
            members: members.to_vec(),
            listen_address: None,
            timing: Timing::default(),
            credentials: raft::PeerCredentials::unencrypted(b"secret"),
            initial_commands: vec![initial_settings(self.setup.seed)],
            snapshots: SnapshotPolicy { entries, log_bytes_max: 32 << 10, ..SnapshotPolicy::default() },
            batch_commands_max: Options::BATCH_COMMANDS_MAX,
            state_bytes_max: Options::STATE_BYTES_MAX,
            known_version: storage::ClusterVersion::KNOWN,
        }
    }

    fn parts(&self, disk: OpenDisk, messages: Arc<dyn raft::PeerMessages>) -> Parts {
        let network = SimPeers { network: Arc::clone(&self.network), host_id: self.id, clock: self.clock };
        Parts {
            log: disk.log,
            snapshots: Arc::new(self.disk.snapshots.clone()) as Arc<dyn Snapshots>,
            runtime: Arc::clone(&self.runtime),
            network: Arc::new(network),
            directory_id: disk.directory_id,
            directory: disk.directory,
            messages,
        }
    }

    /// Serves brokers and clients.
    async fn serve(
        self,
        slot: RunningSlot,
        node: raft::Node,
        liveness: Liveness,
        mut expired: mpsc::UnboundedReceiver<SessionId>,
    ) {
        let settings = NodeSettings::default();
        let mut options = ServiceOptions::new(self.id);
        let Readiness { recovery_wait, staleness_max } = self.setup.readiness;
        options.readiness = ReadinessOptions { recovery_wait, staleness_max };
        let service = Arc::new(Service::new(node.clone(), liveness.clone(), self.runtime, settings, options));
        let following = Arc::clone(&service);
        tokio::spawn(async move { following.follow().await });
        if has_controller(self.setup.seed) {
            tokio::spawn(collect_role_notices(self.id, Arc::clone(&service), Arc::clone(&self.record)));
        }
        let server = Server::new(Arc::clone(&service), ServerOptions::default());
        *slot.lock().unwrap() =
            Some(Running { node: node.clone(), liveness, service, server: server.clone() });
        let expiry_server = server.clone();
        tokio::spawn(async move {
            while let Some(session) = expired.recv().await {
                expiry_server.expired(session);
            }
        });
        let record = self.record;
        let id = self.id;
        tokio::spawn(async move {
            let why = node.died().await;
            record.violation(format!("node {id} died: {why}"));
        });
        let address = client_address(self.id);
        // A connection has no user timeout until a broker sends a request on it.
        self.network.listen(self.id, &address, None);
        loop {
            let (stream, from) = self.network.accept(&address, self.clock).await;
            server.take(stream, socket_address(from));
        }
    }
}

async fn collect_role_notices(node: NodeId, service: Arc<Service>, record: Arc<Record>) {
    let mut notices = service.take_role_notices().unwrap();
    while let Some((address, command)) = notices.recv().await {
        record.lock().role_notices.push(RoleNotice { node, address, command });
    }
}

/// The cluster's initial command.
fn initial_settings(seed: u64) -> Command {
    let mut properties = vec![("notifyMinBrokerIdChanged".into(), "true".into())];
    if has_controller(seed) {
        properties.push(("enableControllerInNamesrv".into(), "true".into()));
    }
    Command { origin: Origin::default(), change: Change::UpdateSettings(UpdateSettings { properties }) }
}

/// Returns the remote address that a node sees for a host.
fn socket_address(from: HostId) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, u8::try_from(from).unwrap_or(255)], 4_000))
}
