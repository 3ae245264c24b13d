//! The real node on a simulated host, started and stopped as in the program.

use crate::controlled::{Questions, RoleNotice, has_controller};
use crate::dice::{Dice, SeededRuntime};
use crate::disk::Disk;
use crate::host::{Clock, Host, Moment, STEP};
use crate::invariants::progress::NAMESPACE;
use crate::invariants::routes::Readiness;
use crate::network::{Network, PEER_USER_TIMEOUT, SimPeers, SimPort, peer_address};
use crate::record::Record;
use raft::{Member, NodeId, SnapshotPolicy, Timing};
use raft_namesrv::test_kit::service::{ReadinessOptions, Ready};
use raft_namesrv::test_kit::{self, Assembled, Outbox, Parts, assemble};
use raft_namesrv::test_kit::{NodeConfig, RunningNode};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use storage::ClusterVersion;
use storage::command::{Cause, Removal, RemoveBrokers};
use storage::command::{Change, Command, Origin, PutKv, UpdateSettings};
use storage::files::MemoryFiles;
use storage::marker::Outdated;
use storage::outcome::Event;
use storage::route_info::ChangeRecord;
use storage::runtime::Runtime;
use storage::snapshots::MemorySnapshots;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Time limit for a leadership transfer.
const TRANSFER_WITHIN: Duration = Duration::from_secs(2);
const RESTART_DELAY: Duration = Duration::from_millis(500);
const PUT_WITHIN: Duration = Duration::from_secs(2);
/// How long the guard keeps brokers past their timeout. Short enough to fit into a run.
pub(crate) const GUARD_HOLD: Duration = Duration::from_secs(4);

/// A node's configuration. Only an upgrade makes it differ between the nodes of a run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setup {
    pub(crate) seed: u64,
    /// The highest cluster version of the installed build, or the one that it holds.
    pub(crate) known_version: ClusterVersion,
    pub(crate) timing: Timing,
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
    pub(crate) id: NodeId,
    pub(crate) setup: Setup,
    pub(crate) disk: Arc<Disk>,
    network: Arc<Network>,
    record: Arc<Record>,
    process: Option<Process>,
    processes: u64,
    pub(crate) paused_until: Moment,
    /// When the supervisor restarts a process that has failed.
    restart_at: Option<Moment>,
}

struct Process {
    host: Host,
    node: RunningSlot,
    /// The process exits when this task ends.
    main: JoinHandle<()>,
    /// SIGTERM.
    stop: CancellationToken,
    /// Follows `stop`, and a failure too.
    ending: CancellationToken,
    /// Ends the drain, if there is one.
    undrain: Option<CancellationToken>,
}

/// Filled once the process has opened its Raft node.
type RunningSlot = Arc<Mutex<Option<RunningNode>>>;

impl SimNode {
    pub(crate) fn new(id: NodeId, setup: Setup, network: &Arc<Network>, record: &Arc<Record>) -> Self {
        Self {
            id,
            setup,
            disk: Arc::new(Disk::new(MemoryFiles::new(), MemorySnapshots::new())),
            restart_at: None,
            network: Arc::clone(network),
            record: Arc::clone(record),
            process: None,
            processes: 0,
            paused_until: Moment::ZERO,
        }
    }

    pub(crate) fn is_up(&self) -> bool {
        self.process.is_some()
    }

    pub(crate) fn is_running(&self, now: Moment) -> bool {
        self.is_up() && self.paused_until <= now
    }

    /// Whether a shutdown has begun, after which the node may stop applying entries at any time.
    pub(crate) fn is_stopping(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.ending.is_cancelled())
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

    /// Like [`Self::alerts`], with those about brokers.
    pub(crate) fn all_alerts(&self) -> Vec<raft::Alert> {
        let (Some(process), Some(running)) = (&self.process, self.running()) else { return Vec::new() };
        process.host.on(|| test_kit::peek_alerts(&running))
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

    fn running(&self) -> Option<RunningNode> {
        self.process.as_ref()?.node.lock().unwrap().clone()
    }

    /// Runs an operator's request in the node's process, if there is one.
    pub(crate) fn ask<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        request: impl FnOnce(RunningNode) -> F,
    ) -> Option<oneshot::Receiver<T>> {
        let request = request(self.running()?);
        let (report, reply) = oneshot::channel();
        self.process.as_ref()?.host.spawn(async move { drop(report.send(request.await)) });
        Some(reply)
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
        let removal = |record: &ChangeRecord| match record.event.clone() {
            Event::BrokerRemoved { cluster, broker, address, incarnation, .. } => Some(Removal {
                cluster,
                broker,
                address,
                incarnation: Some(incarnation),
                cause: Cause::Asked,
            }),
            _ => None,
        };
        let brokers = node.table().changes_after(0).filter_map(removal).collect();
        let change = Change::RemoveBrokers(RemoveBrokers { brokers, decided_in_term: None });
        let command = Command { origin: Origin::default(), change };
        process.host.spawn(async move { drop(node.propose(command, Instant::now() + PUT_WITHIN).await) });
    }

    /// Drains the node until [`Self::undrain`]. The receiver yields the operator's result.
    pub(crate) fn drain(&mut self, force: bool) -> Option<oneshot::Receiver<Result<(), String>>> {
        let running = self.running()?;
        let process = self.process.as_mut().filter(|process| process.undrain.is_none())?;
        let undo = process.undrain.insert(CancellationToken::new()).clone();
        let (report, outcome) = oneshot::channel();
        process.host.spawn(async move {
            if let Some(result) = undo.run_until_cancelled(test_kit::drain(&running, force)).await {
                drop(report.send(result));
            }
            undo.cancelled().await;
            test_kit::undrain(&running).await;
        });
        Some(outcome)
    }

    pub(crate) fn undrain(&mut self) {
        if let Some(undo) = self.process.as_mut().and_then(|process| process.undrain.take()) {
            undo.cancel();
        }
    }

    /// Starts a graceful shutdown.
    pub(crate) fn stop(&self) {
        self.process.iter().for_each(|process| process.stop.cancel());
    }

    pub(crate) fn start(&mut self, now: Moment) {
        self.processes += 1;
        self.restart_at = None;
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
            runtime: Arc::new(SeededRuntime::new(
                Dice::of(dice.next(), "runtime", 0),
                &self.record.lock().wall_clock,
            )),
            dice,
        };
        let stop = CancellationToken::new();
        let ending = stop.child_token();
        let main = host.spawn(starting.run(Arc::clone(&slot), ending.clone()));
        self.paused_until = now;
        self.record.process_started(now, self.id);
        self.process = Some(Process { host, node: slot, main, stop, ending, undrain: None });
    }

    pub(crate) fn run_until(&mut self, at: Moment) {
        if self.restart_at.is_some_and(|due| due < at) {
            self.start(at - STEP);
        }
        if self.paused_until >= at {
            return;
        }
        if let Some(process) = &mut self.process {
            process.host.run_until(at);
            if process.main.is_finished() {
                self.restart_at = (!process.stop.is_cancelled()).then_some(at + RESTART_DELAY);
                self.kill();
            }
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
        self.disk.process_ended();
        self.record.process_ended(self.id);
    }

    /// Cuts the power. Unsynced writes may be lost, and peers do not see the connections close.
    pub(crate) fn power_cut(&mut self, seed: u64) {
        self.network.power_off(self.id);
        self.disk.files.power_cut(seed);
        drop(self.process.take());
        self.disk.process_ended();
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
    async fn run(mut self, slot: RunningSlot, ending: CancellationToken) {
        let mut assembled = match self.start().await {
            Ok(assembled) => assembled,
            Err(error) => return self.failed("failed start", error),
        };
        let node = assembled.running.node.clone();
        *slot.lock().unwrap() = Some(assembled.running.clone());
        let (id, clock, network) = (self.id, self.clock, Arc::clone(&self.network));
        let (following, followed) = (Arc::clone(&self.record), node.clone());
        tokio::spawn(async move { following.follow(id, followed, clock, &network).await });
        let failure = ending.run_until_cancelled(node.died()).await;
        if let Some(why) = &failure {
            self.failed("exit after a disk error", format!("node {id} died: {why}"));
            ending.cancel();
        }
        assembled.end(failure.is_some()).await;
    }

    fn failed(&self, event: &'static str, why: String) {
        if self.disk.may_fail() {
            self.record.lock().log(self.clock.now(), || why);
            self.record.occurred(event);
        } else {
            self.record.violation(why);
        }
    }

    async fn start(&mut self) -> Result<Assembled, String> {
        let disk = self.disk.open(self.id, Arc::clone(&self.runtime), &self.record)?;
        let (log, clock) = (Arc::clone(&disk.log), self.clock);
        let (dice, stall_one_in) = (Dice::of(self.dice.next(), "disk", 0), self.setup.disk_stall_one_in);
        tokio::spawn(async move { log.write(clock, dice, stall_one_in).await });
        self.network.listen(self.id, &peer_address(self.id), Some(PEER_USER_TIMEOUT));
        let (network, host_id) = (Arc::clone(&self.network), self.id);
        let port = SimPort { network: Arc::clone(&network), host_id, clock };
        let parts = Parts {
            log: disk.log,
            snapshots: Arc::new(self.disk.snapshots.clone()),
            directory: disk.directory,
            directory_id: disk.directory_id,
            network: Arc::new(SimPeers { network, host_id, clock }),
            peer_address: ([0, 0, 0, 0], 9_976).into(),
            clients: port.clone(),
            runtime: Arc::clone(&self.runtime),
            outbox: Some(self.outbox()),
            brokers: Some(Arc::new(Questions::new(port, &self.record, self.setup.seed))),
        };
        assemble(&self.config(), parts)
            .await
            .map_err(|error| format!("node {host_id} failed to start: {error}"))
    }

    fn config(&self) -> NodeConfig {
        let Setup { seed, guard, snapshot_entries: entries, readiness, sessions_max, .. } = self.setup;
        let mut config = NodeConfig::new(self.id, PathBuf::new());
        config.members = self.record.nodes().into_iter().map(member).collect();
        config.known_version = self.setup.known_version.max(ClusterVersion::OLDEST_PEER);
        config.version_max = Some(self.setup.known_version);
        config.timing = self.setup.timing;
        config.bootstrap = vec![initial_settings(seed)];
        config.snapshots = SnapshotPolicy { entries, log_bytes_max: 32 << 10, ..SnapshotPolicy::default() };
        config.liveness.guard = guard;
        config.liveness.guard_hold = GUARD_HOLD;
        config.liveness.sessions_max = sessions_max.unwrap_or(config.liveness.sessions_max);
        let Readiness { recovery_wait, staleness_max } = readiness;
        config.service.readiness = ReadinessOptions { recovery_wait, staleness_max };
        config
    }

    fn outbox(&self) -> Outbox {
        let (node, clock, record) = (self.id, self.clock, Arc::clone(&self.record));
        Box::new(move |mut min_broker_ids, mut roles| {
            Box::pin(async move {
                loop {
                    tokio::select! {
                        biased;
                        Some(notice) = min_broker_ids.recv() => record.lock().notice_issued(clock.now(), node, notice),
                        Some((address, command)) = roles.recv() => {
                            record.lock().role_notices.push(RoleNotice { node, address, command });
                        }
                        else => return,
                    }
                }
            })
        })
    }
}

pub(crate) fn member(id: NodeId) -> Member {
    Member { id, address: peer_address(id) }
}

/// The cluster's initial command.
fn initial_settings(seed: u64) -> Command {
    let mut properties = vec![("notifyMinBrokerIdChanged".into(), "true".into())];
    if has_controller(seed) {
        properties.push(("enableControllerInNamesrv".into(), "true".into()));
    }
    Command { origin: Origin::default(), change: Change::UpdateSettings(UpdateSettings { properties }) }
}
