//! Broker groups in controller mode, whose replicas are killed and hung.

use super::session::{RunContext, parse_route};
use crate::cli::Failure;
use crate::cli::client::Client;
use crate::remoting::wire::codes::request;
use crate::tools::chaos::history::{
    ControlledRoute, ControllerReply, Micros, Record, ReplicaEvent, Route, Slot,
};
use crate::tools::replicas::{Group, GroupOptions, GroupState, Observation, QUEUES};
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

const GROUPS: usize = 2;
const REPLICAS: usize = 3;
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(4);
/// The time between one replica's return and the next fault.
const REST: Duration = Duration::from_millis(2_500);
const LOOKUP_PERIOD: Duration = Duration::from_millis(300);
const POLL_PERIOD: Duration = Duration::from_millis(100);
/// If this process is not scheduled for this long, its replicas do not count as healthy.
const STALL: Duration = Duration::from_secs(1);

pub(super) struct ControlledGroups {
    context: Arc<RunContext>,
    random: StdRng,
    /// Each group, with the newest state that a reply has shown.
    groups: Vec<(Group, Arc<Mutex<GroupState>>)>,
    lookups: JoinSet<()>,
}

impl ControlledGroups {
    pub(super) async fn start(context: Arc<RunContext>, random: StdRng) -> Result<Self, Failure> {
        let mut groups = Vec::new();
        let mut lookups = JoinSet::new();
        for number in 0..GROUPS {
            let broker = format!("{}-controlled-{number}", context.name);
            let newest = Arc::<Mutex<GroupState>>::default();
            let options = GroupOptions {
                cluster: context.name.clone(),
                topics: vec![broker.clone(), format!("{broker}-constant")],
                nodes: context.nodes.addresses.clone(),
                heartbeat_timeout: HEARTBEAT_TIMEOUT,
                observer: recording(Arc::clone(&context), broker.clone(), Arc::clone(&newest)),
                broker,
            };
            let mut group = Group::new(options, REPLICAS).await?;
            (0..REPLICAS).for_each(|index| group.start(index));
            for &node in &context.nodes.slots {
                lookups.spawn(record_routes(
                    Arc::clone(&context),
                    node,
                    group.name().to_owned(),
                    group.directory(),
                ));
            }
            groups.push((group, newest));
        }
        Ok(Self { context, random, groups, lookups })
    }

    fn record(&self, number: usize, index: usize, running: bool, at: Micros) {
        let group = &self.groups[number].0;
        if let Some(id) = group.id(index) {
            let event = ReplicaEvent { at, group: group.name().to_owned(), id, running };
            self.context.recorder.record(&Record::Replica(event));
        }
    }

    /// Sleeps, and records any stall of this process as an outage of the replicas that are running.
    async fn wait(&self, duration: Duration, stop: &CancellationToken, except: Option<(usize, usize)>) {
        let end = Instant::now() + duration;
        while Instant::now() < end && !stop.is_cancelled() {
            let (before, started) = (self.context.recorder.now(), Instant::now());
            sleep(POLL_PERIOD).await;
            if started.elapsed() < STALL {
                continue;
            }
            let all = (0..GROUPS).flat_map(|number| (0..REPLICAS).map(move |index| (number, index)));
            for (number, index) in all.filter(|replica| Some(*replica) != except) {
                self.record(number, index, false, before);
                self.record(number, index, true, self.context.recorder.now());
            }
        }
    }

    /// Kills and hangs one replica at a time until `stop` is cancelled. All of them run when it returns.
    pub(super) async fn churn(&mut self, stop: &CancellationToken) {
        loop {
            self.wait(REST, stop, None).await;
            if stop.is_cancelled() {
                return;
            }
            if !self.context.replica_faults.take(self.context.recorder.now()) {
                continue;
            }
            let number = self.random.random_range(0..GROUPS);
            let any = self.random.random_range(0..REPLICAS);
            let master = self.groups[number].0.master().filter(|_| self.random.random_ratio(2, 3));
            let index = master.map_or(any, |(index, _)| index);
            self.record(number, index, false, self.context.recorder.now());
            let downtime = if self.random.random_ratio(1, 4) {
                self.groups[number].0.hang(index);
                HEARTBEAT_TIMEOUT + Duration::from_secs(2)
            } else {
                self.groups[number].0.kill(index).await;
                Duration::from_millis(self.random.random_range(0..2_500))
            };
            self.wait(downtime, stop, Some((number, index))).await;
            self.restart(number, index);
        }
    }

    fn restart(&mut self, number: usize, index: usize) {
        self.groups[number].0.start(index);
        self.record(number, index, true, self.context.recorder.now());
    }

    /// After the faults: waits until the groups are complete, then until a last failover has succeeded.
    pub(super) async fn settle(&mut self) {
        let mut master = 0;
        for number in (0..GROUPS).rev() {
            master = self.await_master(number, REPLICAS).await;
        }
        self.record(0, master, false, self.context.recorder.now());
        self.groups[0].0.kill(master).await;
        self.await_master(0, REPLICAS - 1).await;
        self.restart(0, master);
    }

    /// Waits until a group has this many replicas in sync, and a master that every node routes to.
    async fn await_master(&self, number: usize, in_sync: usize) -> usize {
        let (group, newest) = &self.groups[number];
        loop {
            let state = newest.lock().clone();
            let master = group
                .master()
                .filter(|(_, epoch)| *epoch == state.master_epoch && state.set.len() == in_sync);
            if let Some((index, _)) = master
                && self.is_routed(group, index).await
            {
                return index;
            }
            self.wait(POLL_PERIOD, &CancellationToken::new(), None).await;
        }
    }

    async fn is_routed(&self, group: &Group, index: usize) -> bool {
        for node in &self.context.nodes.addresses {
            if routed_master(node, group.name()).await.as_deref() != Some(group.address(index)) {
                return false;
            }
        }
        true
    }

    /// Stops the replicas, and removes their groups. Returns whether that succeeded.
    pub(super) async fn remove(&mut self) -> bool {
        self.lookups.shutdown().await;
        let mut is_removed = true;
        for number in 0..GROUPS {
            (0..REPLICAS).for_each(|index| self.record(number, index, false, self.context.recorder.now()));
            is_removed &= self.groups[number].0.remove().await;
        }
        is_removed
    }
}

fn recording(
    context: Arc<RunContext>,
    group: String,
    newest: Arc<Mutex<GroupState>>,
) -> Box<dyn Fn(Observation) + Send + Sync> {
    Box::new(move |observation| {
        let Observation::State { sent, state } = observation else { return };
        let end = context.recorder.now();
        let start = end.saturating_sub(Micros::try_from(sent.elapsed().as_micros()).unwrap_or(Micros::MAX));
        let mut newest = newest.lock();
        if (state.master_epoch, state.set_epoch) > (newest.master_epoch, newest.set_epoch) {
            newest.clone_from(&state);
        }
        context.recorder.record(&Record::Controller(ControllerReply {
            start,
            end,
            group: group.clone(),
            state,
        }));
    })
}

async fn look_up(client: &mut Client, topic: &str) -> Option<Route> {
    let command = client.request(request::GET_ROUTEINFO_BY_TOPIC).with("topic", topic);
    let command = command.with("acceptStandardJsonOnly", "true").with("__READ_MODE", "linearizable");
    parse_route(&client.must(&command).await.ok()?.body).ok()
}

async fn routed_master(node: &str, group: &str) -> Option<String> {
    let mut client = Client::connect(node, HEARTBEAT_TIMEOUT).await.ok()?;
    look_up(&mut client, group).await?.remove(group)?.brokers.remove(&0)
}

async fn record_routes(
    context: Arc<RunContext>,
    node: Slot,
    group: String,
    directory: impl Fn() -> BTreeMap<u64, String>,
) {
    let recorder = &context.recorder;
    loop {
        sleep(LOOKUP_PERIOD).await;
        let Ok(mut client) = Client::connect(context.nodes.address(node), HEARTBEAT_TIMEOUT).await else {
            continue;
        };
        loop {
            let start = recorder.now();
            let Some(route) = look_up(&mut client, &group).await else { break };
            let (end, group, replicas) = (recorder.now(), group.clone(), directory());
            let found = ControlledRoute { start, end, node, group, route, replicas, queues: QUEUES };
            recorder.record(&Record::ControlledRoute(found));
            sleep(LOOKUP_PERIOD).await;
        }
    }
}
