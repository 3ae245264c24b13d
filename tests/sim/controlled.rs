//! Simulated brokers in controller mode, called replicas as in the controller.
//!
//! - `state`, `store`, `sets`, `topics`: what a replica knows and stores.
//! - `sends`, `buffer`, `replication`: how messages are accepted, committed, copied and acknowledged.
//! - `migration`: groups that come from another controller.
//! - `replacement`: replicas that return with a new id.
//! - `link`, `protocol`: its connections to the nodes, and its requests to the controller.
//! - `questions`: its answers to the controller.
//! - `faults`: what happens to replicas during the fault phase.

mod buffer;
mod faults;
mod link;
mod migration;
mod protocol;
mod questions;
mod replacement;
mod replication;
mod sends;
mod sets;
mod state;
mod store;
mod topics;

pub(crate) use faults::{ReplicaFault, ReplicaFaults};
pub(crate) use questions::Questions;
pub(crate) use state::{State, View};

use crate::dice::Dice;
use crate::host::{Clock, Host, Moment};
use crate::network::{HostId, Network};
use crate::record::Record;
use crate::world::World;
use raft::NodeId;
use raft_namesrv::test_kit::wire::RemotingCommand;
use std::collections::{BTreeMap, BTreeSet};
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::Duration;
use storage::command::Name;
use tokio::task::JoinHandle;

const CLUSTER: &str = "C";
/// The first replica's host. The others follow.
const FIRST_HOST_ID: HostId = 110;
/// Range of heartbeat timeouts. Java's default is 10 s, with half as many heartbeats.
const TIMEOUT_MS: (u64, u64) = (4_000, 5_000);
const REPLICATION_INTERVAL: Duration = Duration::from_millis(100);

/// Whether a seed runs with the controller.
pub(crate) fn has_controller(seed: u64) -> bool {
    seed % 3 == 2
}

fn address_of(host_id: HostId) -> Name {
    format!("10.2.0.{host_id}:10911").into()
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Release {
    V533,
    #[default]
    V551,
}

/// What all replicas of a run have in common.
#[derive(Debug, Clone, Copy, Default)]
struct Settings {
    release: Release,
    /// `allAckInSyncStateSet`.
    awaits_whole_set: bool,
    /// `minInSyncReplicas`.
    min_in_sync: usize,
    /// `inSyncReplicas`.
    in_sync_replicas: usize,
    /// Registrations have `stateVersion` 0, as with a RocksDB store.
    hides_epoch: bool,
    /// `transientStorePoolEnable`.
    buffers_log: bool,
    /// `enableSlaveActingMaster`.
    may_act_as_master: bool,
    /// `forceRegister=false`.
    asks_before_registering: bool,
}

/// The settings that decide how a master is stopped for a switchover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Profile {
    Defaults,
    Buffered,
    Acting,
    AllAck,
}

/// A notice (code 1008) as a node issued it.
pub(crate) struct RoleNotice {
    pub(crate) node: NodeId,
    pub(crate) address: Name,
    pub(crate) command: RemotingCommand,
}

/// All controlled groups of a run. There are none if the controller is off.
pub(crate) struct Groups {
    dice: Dice,
    pub(crate) names: Vec<Name>,
    pub(crate) replicas: Vec<Replica>,
    pub(crate) timeout: Duration,
    /// No producer sends.
    pub(crate) is_idle: bool,
    lost_notices_percent: u64,
    is_imported: bool,
    next_replication: Moment,
}

/// A replica across all of its restarts.
pub(crate) struct Replica {
    pub(crate) shared: Arc<Shared>,
    /// It never starts again, and only keeps its index in use.
    is_replaced: bool,
    seed: u64,
    processes: u64,
    nodes: BTreeSet<NodeId>,
    tasks: Vec<JoinHandle<()>>,
    /// Notices on their way to the current process, with their arrival times.
    inbox: Vec<(Moment, View)>,
    /// Until this time, it copies nothing from its master.
    stalled_until: Moment,
    /// When the latest partition from each node ends.
    pub(crate) cut_until: BTreeMap<NodeId, Moment>,
}

/// The part of a replica that its tasks use.
pub(crate) struct Shared {
    pub(crate) group: Name,
    pub(crate) address: Name,
    pub(crate) host_id: HostId,
    timeout: Duration,
    state: Mutex<State>,
    clock: Clock,
    network: Arc<Network>,
    record: Arc<Record>,
}

impl Groups {
    pub(crate) fn new(seed: u64, clock: Clock, network: &Arc<Network>, record: &Arc<Record>) -> Self {
        let mut dice = Dice::of(seed, "groups", 0);
        let sizes: &[usize] = dice.pick(&[&[2][..], &[3], &[3], &[2, 3]]).unwrap();
        let sizes = if has_controller(seed) { sizes } else { &[] };
        let timeout = dice.ms(TIMEOUT_MS.0, TIMEOUT_MS.1);
        let mut settings = Settings {
            release: dice.pick(&[Release::V533, Release::V551]).unwrap(),
            awaits_whole_set: dice.chance(85),
            min_in_sync: dice.pick(&[1, 1, 2]).unwrap(),
            in_sync_replicas: dice.pick(&[1, 2]).unwrap(),
            hides_epoch: dice.chance(20),
            ..Settings::default()
        };
        let mut rare = Dice::of(seed, "rare settings", 0);
        settings.buffers_log = rare.chance(40) && !settings.awaits_whole_set;
        settings.may_act_as_master = rare.chance(20);
        settings.asks_before_registering = rare.chance(25);
        let lost_notices_percent = dice.pick(&[0, 0, 30, 90, 100]).unwrap();
        let is_imported = dice.chance(25);
        let groups = Self::of(seed, sizes, (settings, timeout), clock, network, record);
        Self { dice, lost_notices_percent, is_imported, ..groups }
    }

    /// Returns one new group, whose notices all arrive.
    pub(crate) fn one(seed: u64, size: usize, profile: Profile, world: &World) -> Self {
        let settings = Settings {
            awaits_whole_set: profile == Profile::AllAck,
            buffers_log: profile == Profile::Buffered,
            may_act_as_master: profile == Profile::Acting,
            min_in_sync: 1,
            in_sync_replicas: 1,
            ..Settings::default()
        };
        let timeout = Duration::from_millis(TIMEOUT_MS.1);
        Self::of(seed, &[size], (settings, timeout), world.outside.clock, &world.network, &world.record)
    }

    fn of(
        seed: u64,
        sizes: &[usize],
        (settings, timeout): (Settings, Duration),
        clock: Clock,
        network: &Arc<Network>,
        record: &Arc<Record>,
    ) -> Self {
        let names: Vec<Name> = (0..sizes.len()).map(|number| format!("g{number}").into()).collect();
        record.lock().log(Moment::ZERO, || format!("the groups {names:?} have {settings:?}"));
        let replica = |(group, host_id): (&Name, HostId)| {
            let shared = Shared {
                group: group.clone(),
                address: address_of(host_id),
                host_id,
                timeout,
                state: Mutex::new(State { settings, ..State::default() }),
                clock,
                network: Arc::clone(network),
                record: Arc::clone(record),
            };
            Replica::new(shared, seed)
        };
        let members = names.iter().zip(sizes).flat_map(|(name, size)| std::iter::repeat_n(name, *size));
        let replicas: Vec<_> = members.zip(FIRST_HOST_ID..).map(replica).collect();
        record.lock().replicas = replicas.iter().map(|replica| Arc::downgrade(&replica.shared)).collect();
        let (dice, next_replication) = (Dice::of(seed, "groups", 0), Moment::ZERO);
        Self {
            dice,
            names,
            replicas,
            timeout,
            is_idle: false,
            lost_notices_percent: 0,
            is_imported: false,
            next_replication,
        }
    }

    /// Returns the replicas that have not been replaced.
    pub(crate) fn current(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(|replica| !replica.is_replaced)
    }

    pub(crate) fn members<'a>(&'a self, group: &'a Name) -> impl Iterator<Item = &'a Replica> {
        self.current().filter(move |replica| replica.shared.group == *group)
    }

    /// Returns the index of the replica that has this id in a group.
    pub(crate) fn position(&self, group: &Name, id: i64) -> Option<usize> {
        self.replicas
            .iter()
            .position(|r| !r.is_replaced && r.shared.group == *group && r.state().id == Some(id))
    }

    pub(crate) fn kill_slaves(&mut self, group: &Name) {
        let members = self.replicas.iter_mut().filter(|replica| replica.shared.group == *group);
        members.filter(|replica| replica.state().is_slave()).for_each(|slave| slave.die(true));
    }

    /// Delivers notices, and replicates topics and messages.
    pub(crate) fn step(&mut self, now: Moment, record: &Record) {
        self.copy_topics(now, record);
        let notices = std::mem::take(&mut record.lock().role_notices);
        for notice in notices {
            self.send(now, &notice, record);
        }
        for replica in &mut self.replicas {
            replica.receive_notices(now);
        }
        if now >= self.next_replication {
            self.next_replication = now + REPLICATION_INTERVAL;
            self.replicate(now, record);
        }
    }

    fn send(&mut self, now: Moment, notice: &RoleNotice, record: &Record) {
        let target = self.replicas.iter_mut().rfind(|replica| replica.shared.address == notice.address);
        let (Some(target), Some(view)) = (target, View::parse(&notice.command, &notice.command)) else {
            return record.violation(format!("invalid notice to {}: {:?}", notice.address, notice.command));
        };
        let mut observed = record.lock();
        observed.noise.made(now, || format!("a role notice to {}", notice.address));
        let verdict = observed.epochs.announced(&target.shared.group, &view);
        observed.record_verdict(verdict);
        let arrives = !self.dice.chance(self.lost_notices_percent)
            && target.state().process.is_listening
            && target.state().id.is_some()
            && target.shared.network.linked(notice.node, target.shared.host_id);
        observed.log(now, || format!("notice to {} (arrives: {arrives}): {view:?}", notice.address));
        if arrives {
            let delay = if self.dice.chance(90) { self.dice.ms(0, 50) } else { self.dice.ms(200, 3_000) };
            target.inbox.push((now + delay, view));
        }
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn log(&self, text: impl FnOnce() -> String) {
        let observed = self.record.lock();
        observed.log(observed.now, || format!("replica {} of {} {}", self.address, self.group, text()));
    }

    fn ha_address(&self) -> String {
        self.address.replace(":10911", ":10912")
    }

    fn learn(&self, now: Moment, view: &View) {
        if self.state().change_role(now, view) {
            self.log(|| format!("takes its role from {view:?}"));
        }
    }

    /// Runs a task except while the process hangs. Its timers then fire late, as after SIGSTOP.
    async fn unless_hung(self: Arc<Self>, task: impl Future<Output = ()>) {
        let mut task = pin!(task);
        poll_fn(|cx| if self.state().parks(cx.waker()) { Poll::Pending } else { task.as_mut().poll(cx) })
            .await;
    }
}

impl Replica {
    fn new(shared: Shared, seed: u64) -> Self {
        Self {
            shared: Arc::new(shared),
            is_replaced: false,
            seed,
            processes: 0,
            nodes: BTreeSet::new(),
            tasks: Vec::new(),
            inbox: Vec::new(),
            stalled_until: Moment::ZERO,
            cut_until: BTreeMap::new(),
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state()
    }

    /// Starts a process, unless there is one.
    pub(crate) fn start(&mut self, host: &Host) {
        if !self.tasks.is_empty() || self.is_replaced {
            return;
        }
        self.processes += 1;
        let shared = &self.shared;
        shared.log(|| "starts".into());
        shared.state().has_vanished = false;
        shared.network.power_on(shared.host_id);
        let requests = protocol::run(Arc::clone(shared), self.dice(0));
        self.tasks.push(host.spawn(Arc::clone(shared).unless_hung(requests)));
        self.nodes.clear();
        for node in shared.record.nodes() {
            self.connect_to(node, host);
        }
    }

    /// Adds a node to the running process's address list.
    pub(crate) fn connect_to(&mut self, node: NodeId, host: &Host) {
        if !self.tasks.is_empty() && self.nodes.insert(node) {
            let link = Arc::clone(&self.shared).keep_connected(node, self.dice(node));
            self.tasks.push(host.spawn(Arc::clone(&self.shared).unless_hung(link)));
        }
    }

    fn dice(&self, task: u64) -> Dice {
        Dice::of(self.seed, "replica", self.shared.host_id << 32 | self.processes << 8 | task)
    }

    /// Kills the process. Unless `closes_connections` is set, its host vanishes with it.
    pub(crate) fn die(&mut self, closes_connections: bool) {
        self.shared.log(|| format!("dies (closes its connections: {closes_connections})"));
        if !closes_connections {
            self.shared.network.power_off(self.shared.host_id);
        }
        self.tasks.drain(..).for_each(|task| task.abort());
        self.inbox.clear();
        self.state().lose_buffer();
        self.state().process = state::Process::default();
        self.state().has_vanished |= !closes_connections;
        self.shared.record.lock().healthy.failed(&self.shared.address);
    }

    /// Unregisters for good and refuses messages. The caller ends the process a few seconds later.
    fn begin_shutdown(&self) {
        self.state().process.is_stopping = true;
        self.state().order_all(|| link::Order::Unregister);
        self.shared.record.lock().healthy.failed(&self.shared.address);
    }

    pub(crate) fn hang(&self) {
        self.shared.log(|| "hangs".into());
        self.state().hang();
        self.shared.record.lock().healthy.failed(&self.shared.address);
    }

    pub(crate) fn wake(&self) {
        self.state().wake();
    }

    /// Stops copying from the master, but keeps sending heartbeats.
    pub(crate) fn stall_until(&mut self, until: Moment) {
        self.shared.log(|| format!("copies nothing until {until:?}"));
        self.stalled_until = until;
    }

    /// Closes its connections to the nodes, as a proxy does that stops.
    pub(crate) fn close_connections(&self, until: Moment) {
        self.shared.log(|| format!("loses its proxy until {until:?}"));
        self.state().process.refused_until = until;
        self.state().order_all(|| link::Order::Close);
    }

    /// Cuts the link to a node, and the reverse direction if `both` is set. The caller heals it by `until`.
    pub(crate) fn cut_from(&mut self, node: NodeId, both: bool, until: Moment) {
        self.shared.log(|| format!("is cut off from node {node} until {until:?} (both ways: {both})"));
        self.shared.network.cut(self.shared.host_id, node);
        if both {
            self.shared.network.cut(node, self.shared.host_id);
        }
        self.cut_until.insert(node, until);
    }

    fn receive_notices(&mut self, now: Moment) {
        if self.inbox.is_empty() || !self.state().is_responsive() {
            return;
        }
        for (_, view) in self.inbox.extract_if(.., |(at, _)| *at <= now) {
            self.shared.learn(now, &view);
        }
    }
}
