//! Simulated brokers. They register and send heartbeats, change topics and roles, move, shut down, die and
//! restart.

mod speak;

use crate::dice::Dice;
use crate::host::{Clock, Host, Moment};
use crate::identity::{Identity, Version};
use crate::invariants::dead_leave::{Death, DeathKind};
use crate::network::{HostId, Network};
use crate::record::Record;
use raft::NodeId;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use storage::route_info::BrokerKey;
use tokio::task::JoinHandle;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(1_000);
/// How long a broker waits for a connection or a heartbeat response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The first broker's host. The other brokers follow, then the hosts that they may restart on.
const FIRST_HOST_ID: HostId = 10;
const BROKERS_MAX: u64 = 10;
const HOSTS_PER_BROKER: u64 = 9;
/// Percentage of restarts that move to another host and connect to only some of the nodes.
const OTHER_HOST_PERCENT: u64 = 40;
const CLUSTER: &str = "C";
/// The port of a process's first broker. A second one uses [`SECOND_PORT`].
const PORT: u16 = 10_911;
const SECOND_PORT: u16 = 10_921;
/// Time for the nodes to detect a vanished host: the TCP user timeout plus a margin.
const VANISH_DETECTED_WITHIN: Duration = Duration::from_secs(12);

/// Returns the broker name, which a master shares with its slave.
pub(crate) fn name_of(number: u64) -> String {
    format!("b{}", number / 2)
}

/// A broker across all of its restarts.
pub(crate) struct Broker {
    seed: u64,
    number: u64,
    pub(crate) host_id: HostId,
    /// The brokers in this process. A second one shares the connections of the first.
    brokers: Vec<Identity>,
    /// The nodes that the broker connects to.
    nodes: Vec<NodeId>,
    /// If set, the next process connects only to this node.
    only_node: Option<NodeId>,
    /// Number of address changes.
    moves: u64,
    pub(crate) timeout: Duration,
    process: Option<Process>,
    processes: u64,
    /// Survives restarts, like a controller's epoch.
    state_version: u64,
    /// Until this time, sessions from an earlier process whose host vanished may keep the broker registered.
    vanished_until: Moment,
    /// The tasks of a process that is shutting down or hung.
    leaving: Vec<JoinHandle<()>>,
}

struct Process {
    state: Arc<ProcessState>,
    tasks: Vec<JoinHandle<()>>,
}

/// The settings of a broker that decide how it registers.
#[derive(Debug, Clone, Copy)]
struct Settings {
    /// `forceRegister`. Without it, a broker sends all topics only when it starts, changes its role, or is told to.
    forces: bool,
    /// `enableSplitRegistration`.
    splits: bool,
    /// `enableSingleTopicRegister`.
    sends_single_topics: bool,
}

/// State shared by the tasks of a broker process.
struct ProcessState {
    /// The brokers in this process. Every connection carries requests for all of them.
    brokers: Vec<Identity>,
    host_id: HostId,
    /// The process should unregister and exit.
    leaving: AtomicBool,
    /// The process sends nothing but keeps its connections open.
    hung: AtomicBool,
    fits_one_part: AtomicBool,
    version: Mutex<Version>,
    slow_round: Mutex<Option<SlowRound>>,
    settings: Settings,
    /// The nodes to reconnect to, and whether to open the new connection before closing the old one.
    reconnects: Mutex<BTreeMap<NodeId, bool>>,
    connections: AtomicU64,
    clock: Clock,
    network: Arc<Network>,
    record: Arc<Record>,
}

/// A full registration whose topics were copied before a change, and whose version is read after it.
#[derive(Debug, Clone, Copy)]
struct SlowRound {
    copied_at: Moment,
    copied: Version,
    encoded: Version,
}

impl SlowRound {
    /// All connections send it at this time. The change waits until then.
    fn sent_at(self) -> Moment {
        self.copied_at + HEARTBEAT_INTERVAL
    }
}

fn key_of(number: u64, moves: u64, port: u16) -> BrokerKey {
    BrokerKey { cluster: CLUSTER.into(), address: format!("10.1.{moves}.{number}:{port}").into() }
}

impl Broker {
    /// If `pair` is set, the process hosts two brokers.
    pub(crate) fn new(seed: u64, number: u64, timeout: Duration, pair: bool) -> Self {
        let acting = |name: u64| Dice::of(seed, "acting", name).chance(60);
        let first = Identity {
            key: key_of(number, 0, PORT),
            name: name_of(number),
            id: if number.is_multiple_of(2) { "0" } else { "1" },
            acting: acting(number / 2),
            timeout_ms: timeout.as_millis(),
        };
        let second = Identity {
            key: key_of(number, 0, SECOND_PORT),
            name: format!("p{number}"),
            id: "0",
            ..first.clone()
        };
        Self {
            seed,
            number,
            host_id: FIRST_HOST_ID + number,
            brokers: if pair { vec![first, second] } else { vec![first] },
            nodes: Vec::new(),
            only_node: None,
            moves: 0,
            timeout,
            process: None,
            processes: 0,
            state_version: 0,
            vanished_until: Moment::ZERO,
            leaving: Vec::new(),
        }
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.process.is_some()
    }

    pub(crate) fn start(&mut self, now: Moment, host: &Host, network: &Arc<Network>, record: &Arc<Record>) {
        self.processes += 1;
        for task in self.leaving.drain(..) {
            task.abort();
        }
        self.choose_host_and_nodes(record.nodes());
        network.power_on(self.host_id);
        let mut dice = Dice::of(self.seed, "broker settings", self.number);
        let forces = dice.chance(60);
        // On a shared connection, a node cannot tell which request is late (`docs/guarantees.md`).
        let splits = dice.chance(12) && self.brokers.len() == 1;
        // A real broker that splits its registration ignores `forceRegister=false`.
        let settings = Settings { forces: forces || splits, splits, sends_single_topics: dice.chance(25) };
        let mut observed = record.lock();
        for broker in &self.brokers {
            observed.dead.deaths.remove(&broker.key);
            observed.living.started(now, broker.key.clone(), self.host_id, self.timeout);
            observed.log(now, || {
                format!(
                    "broker {} starts on host {} and connects to {:?}: {settings:?}",
                    broker.key.address, self.host_id, self.nodes
                )
            });
        }
        drop(observed);
        let state = Arc::new(ProcessState {
            brokers: self.brokers.clone(),
            host_id: self.host_id,
            leaving: AtomicBool::new(false),
            hung: AtomicBool::new(false),
            fits_one_part: AtomicBool::new(false),
            version: Mutex::new(Version {
                counter: self.processes * 1_000,
                state: self.state_version,
                serial: 0,
                own_topic: Some(self.processes),
            }),
            slow_round: Mutex::default(),
            settings,
            reconnects: Mutex::default(),
            connections: AtomicU64::new(0),
            clock: host.clock,
            network: Arc::clone(network),
            record: Arc::clone(record),
        });
        self.process = Some(Process { state, tasks: Vec::new() });
        for node in std::mem::take(&mut self.nodes) {
            self.connect_to(node, host);
        }
    }

    /// Adds a node to the running process's address list.
    pub(crate) fn connect_to(&mut self, node: NodeId, host: &Host) {
        let Some(process) = self.process.as_mut().filter(|_| !self.nodes.contains(&node)) else { return };
        self.nodes.push(node);
        let dice = Dice::of(self.seed, "broker", self.number << 32 | self.processes << 8 | node);
        process.tasks.push(host.spawn(Arc::clone(&process.state).connect_loop(node, dice)));
    }

    /// Chooses the host for the next process and the nodes that it connects to.
    fn choose_host_and_nodes(&mut self, all: Vec<NodeId>) {
        let mut dice = Dice::of(self.seed, "place", self.number << 32 | self.processes);
        let only_node = self.only_node.take().filter(|node| all.contains(node));
        self.nodes = all;
        if self.processes > 1 && dice.chance(OTHER_HOST_PERCENT) {
            self.host_id =
                FIRST_HOST_ID + self.number + BROKERS_MAX * (1 + self.processes % (HOSTS_PER_BROKER - 1));
            let node_count = if dice.chance(60) { 1 } else { 2 };
            while self.nodes.len() > node_count {
                self.nodes.remove(usize::try_from(dice.within(0, self.nodes.len() as u64)).unwrap());
            }
        }
        if let Some(only_node) = only_node {
            self.nodes = vec![only_node];
        }
    }

    pub(crate) fn restrict_next_process_to(&mut self, only_node: NodeId) {
        self.only_node = Some(only_node);
    }

    /// Kills the process. Unless `closes_connections` is set, its host vanishes with it.
    pub(crate) fn die(&mut self, now: Moment, closes_connections: bool) {
        let Some(Process { state, tasks }) = self.process.take() else { return };
        if !closes_connections {
            state.network.power_off(self.host_id);
        }
        tasks.iter().for_each(JoinHandle::abort);
        let previously_vanished_until = self.vanished_until;
        if !closes_connections {
            self.vanished_until = now + VANISH_DETECTED_WITHIN;
        }
        let noticed = state.network.closes_are_seen_promptly(self.host_id);
        let mut record = state.record.lock();
        let noticed = noticed && record.reachability.disconnects_are_trusted(now);
        for broker in &self.brokers {
            let strong = record.living.died(&broker.key).is_some_and(|broker| broker.has_strong_session());
            let kind = match (noticed && strong, closes_connections) {
                (true, true) if now >= previously_vanished_until => DeathKind::Closed,
                (true, true) => DeathKind::Vanished,
                (true, false) => DeathKind::Vanished,
                (false, _) => DeathKind::Silent,
            };
            record.log(now, || format!("broker {} dies: {kind:?}", broker.key.address));
            record.dead.deaths.insert(broker.key.clone(), self.death(now, kind, &state.network));
        }
    }

    fn death(&self, at: Moment, kind: DeathKind, network: &Network) -> Death {
        Death {
            at,
            timeout: self.timeout,
            kind,
            host_id: self.host_id,
            last_connection: network.last_connection(),
        }
    }

    /// Stops sending but keeps the connections open.
    pub(crate) fn hang(&mut self, now: Moment) {
        let Some(Process { state, tasks }) = self.process.take() else { return };
        state.hung.store(true, Ordering::Relaxed);
        self.leaving = tasks;
        let mut record = state.record.lock();
        for broker in &self.brokers {
            record.log(now, || format!("broker {} hangs", broker.key.address));
            record.living.died(&broker.key);
            record.dead.deaths.insert(broker.key.clone(), self.death(now, DeathKind::Silent, &state.network));
        }
    }

    /// Unregisters from all reachable nodes and exits.
    pub(crate) fn shut_down(&mut self, now: Moment) {
        let Some(Process { state, tasks }) = self.process.take() else { return };
        state.leaving.store(true, Ordering::Relaxed);
        self.leaving = tasks;
        let mut record = state.record.lock();
        // The broker may keep sending until this time.
        let at = now + HEARTBEAT_INTERVAL + REQUEST_TIMEOUT;
        for broker in &self.brokers {
            record.log(now, || format!("broker {} shuts down", broker.key.address));
            record.living.died(&broker.key);
            record.dead.deaths.insert(broker.key.clone(), self.death(at, DeathKind::Silent, &state.network));
        }
    }

    /// The broker must not be running.
    pub(crate) fn change_address(&mut self) {
        self.moves += 1;
        for (broker, port) in self.brokers.iter_mut().zip([PORT, SECOND_PORT]) {
            broker.key = key_of(self.number, self.moves, port);
        }
    }

    /// Each part of a split registration has a new data version, so such a broker never stops making changes.
    pub(crate) fn stop_splitting(&self) {
        self.process.iter().for_each(|process| process.state.fits_one_part.store(true, Ordering::Relaxed));
    }

    pub(crate) fn change_topic(&self) {
        if let Some(process) = &self.process {
            process.state.version.lock().unwrap().counter += 1;
        }
    }

    /// Returns the running masters of this process, with their version.
    pub(crate) fn masters(&self) -> impl Iterator<Item = (&Identity, Version)> {
        let version = self.process.as_ref().map(|process| *process.state.version.lock().unwrap());
        self.brokers
            .iter()
            .filter(|broker| broker.is_master())
            .filter_map(move |broker| Some((broker, version?)))
    }

    /// Deletes the process's own topic as `mqadmin deleteTopic` does: at the broker, and then at the nodes.
    pub(crate) fn delete_topic(&self, host: &Host) {
        let Some(Process { state, .. }) = &self.process else { return };
        for (master, version) in self.masters() {
            let Some(topic) = master.own_topic(version) else { continue };
            state.record.lock().deletions.deleted(&topic, master, version);
            host.spawn(Arc::clone(state).delete_at_nodes(topic));
        }
        let mut version = state.version.lock().unwrap();
        *version = Version { serial: version.serial + 1, own_topic: None, ..*version };
    }

    /// Changes or deletes a topic while a 5.x broker waits for a slow node, between copying its topics and encoding them.
    pub(crate) fn change_during_registration(&self, now: Moment, deletes: bool, host: &Host) {
        // Each part of a split registration takes its version with its topics.
        let Some(Process { state, .. }) = self.process.as_ref().filter(|p| !p.state.settings.splits) else {
            return;
        };
        let copied = *state.version.lock().unwrap();
        if deletes {
            self.delete_topic(host);
        } else {
            self.change_topic();
        }
        let encoded = *state.version.lock().unwrap();
        for topic in self.masters().filter_map(|(master, _)| master.own_topic(copied)).filter(|_| deletes) {
            state.record.lock().deletions.listed(&topic, encoded);
        }
        *state.slow_round.lock().unwrap() = Some(SlowRound { copied_at: now, copied, encoded });
    }

    /// Changes a slave's broker id and increments its state version. Does nothing for a master.
    pub(crate) fn change_role(&mut self) {
        let Some(Process { state, .. }) = self.process.as_ref().filter(|_| !self.brokers[0].is_master())
        else {
            return;
        };
        self.change_topic();
        self.state_version += 1;
        state.version.lock().unwrap().state = self.state_version;
        state.record.lock().living.changed_role(&self.brokers[0].key);
    }

    /// Replaces the connection to `node`. If `overlaps` is set, the new one is in use before the old one
    /// closes.
    pub(crate) fn reconnect(&self, node: NodeId, overlaps: bool) {
        if let Some(process) = &self.process {
            process.state.reconnects.lock().unwrap().insert(node, overlaps);
        }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = BrokerKey> {
        self.brokers.iter().map(|broker| broker.key.clone())
    }

    /// Returns the number of brokers in this process.
    pub(crate) fn count(&self) -> usize {
        self.brokers.len()
    }
}
