//! Simulated brokers. Like real ones, each sends to every node, whatever state that node is in.

use super::session::{RunContext, Session};
use crate::client::rhythm::{Due, Rhythm};
use crate::tools::chaos::history::{Broker, BrokerEvent, Record, Request, Route, route_of};
use rand::RngExt;
use rand::rngs::StdRng;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The number of master/slave pairs. With this many, one death every three seconds stays below the mass
/// eviction guard's threshold.
const GROUPS: usize = 5;
/// A broker alternates between registrations and heartbeats at this interval.
const BEAT: Duration = Duration::from_millis(400);
const STEP: Duration = Duration::from_millis(300);
/// The number of steps between broker deaths.
const STEPS_PER_DEATH: u32 = 10;
/// The number of steps between the slaves that die without a successor, and the step at which each does.
const STEPS_PER_VISITOR: u32 = 50;
const VISITOR_DIES_AT: u32 = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Alive,
    Killed,
    Hung,
}

struct Process {
    state: watch::Sender<Broker>,
    /// One task per node. Aborting them closes the connections.
    connections: JoinSet<Session>,
    /// Stops the process from sending, but leaves its connections open.
    hang: CancellationToken,
}

pub(super) struct Brokers {
    context: Arc<RunContext>,
    random: StdRng,
    /// The master and the slave of each group, by broker id.
    groups: Vec<[Process; 2]>,
    /// An extra slave in group 0, with an id that no other process ever has.
    visitor: Option<Process>,
    /// The last visitor that hangs.
    hung: Option<Process>,
    /// Every address that was used, for the cleanup.
    pub(super) started: Vec<Broker>,
    epoch: u64,
    silence: CancellationToken,
}

impl Brokers {
    pub(super) fn start(context: Arc<RunContext>, random: StdRng) -> Self {
        let mut brokers = Self {
            context,
            random,
            groups: Vec::new(),
            visitor: None,
            hung: None,
            started: Vec::new(),
            epoch: 0,
            silence: CancellationToken::new(),
        };
        for group in 0..GROUPS {
            let group = format!("{}-{group}", brokers.context.name);
            let pair = [0, 1].map(|id| {
                let address = brokers.new_address();
                brokers.spawn(Broker { group: group.clone(), address, id, epoch: 0, queues: 1 })
            });
            brokers.groups.push(pair);
        }
        brokers
    }

    /// Returns the expected route for the live brokers.
    pub(super) fn model(&self) -> Route {
        let brokers: Vec<_> = self
            .groups
            .iter()
            .flatten()
            .chain(&self.visitor)
            .map(|process| process.state.borrow().clone())
            .collect();
        route_of(&brokers)
    }

    /// Stops registering, and returns the connections, which are still open.
    pub(super) async fn silence(&mut self) -> Vec<Session> {
        self.silence.cancel();
        let mut sessions = Vec::new();
        for process in self.groups.iter_mut().flatten().chain(&mut self.visitor) {
            sessions.extend(std::mem::take(&mut process.connections).join_all().await);
        }
        sessions
    }

    /// An address that no real broker has: `.invalid` never resolves.
    fn new_address(&self) -> String {
        format!("{}.invalid:{}", self.context.name, self.started.len() + 1)
    }

    fn record(&self, broker: &Broker, state: State) {
        let recorder = &self.context.recorder;
        let (alive, hangs) = (state == State::Alive, state == State::Hung);
        recorder.record(&Record::Broker(BrokerEvent {
            at: recorder.now(),
            broker: broker.clone(),
            alive,
            hangs,
        }));
    }

    fn spawn(&mut self, broker: Broker) -> Process {
        self.epoch += 1;
        let broker = Broker { epoch: self.epoch, ..broker };
        self.record(&broker, State::Alive);
        if self.started.iter().all(|known| known.address != broker.address) {
            self.started.push(broker.clone());
        }
        let state = watch::Sender::new(broker);
        let sessions = self.context.nodes.slots.iter().map(|&node| Session::new(self.context.clone(), node));
        let hang = self.silence.child_token();
        Process {
            connections: sessions.map(|session| register(session, state.subscribe(), hang.clone())).collect(),
            state,
            hang,
        }
    }

    /// Changes the brokers until `stop` is cancelled. All pairs are alive when it returns.
    pub(super) async fn churn(&mut self, stop: &CancellationToken) {
        for step in 0.. {
            if stop.run_until_cancelled(self.next_step()).await.is_none() {
                return;
            }
            self.visit(step).await;
            // The pair of group 0 only changes its topic, so that the topic always has a route.
            let group = self.random.random_range(1..GROUPS);
            if step % STEPS_PER_DEATH == 1 {
                self.restart(group, stop).await;
            } else if self.random.random_ratio(1, 5) {
                self.swap(group);
            } else {
                let group = self.random.random_range(0..GROUPS);
                self.change(group, 0, |master| master.queues += 1);
            }
        }
    }

    async fn next_step(&self) {
        sleep(STEP).await;
        while !self.context.broker_steps.take(self.context.recorder.now()) {
            sleep(STEP).await;
        }
    }

    /// Starts a visitor, or ends it. Every other one hangs, so that only its timeout removes it.
    async fn visit(&mut self, step: u32) {
        let number = step / STEPS_PER_VISITOR;
        if step.is_multiple_of(STEPS_PER_VISITOR) {
            let slave = self.groups[0][1].state.borrow().clone();
            let visitor = Broker { id: 2 + u64::from(number), address: self.new_address(), ..slave };
            self.visitor = Some(self.spawn(visitor));
        } else if let Some(mut visitor) =
            self.visitor.take_if(|_| step % STEPS_PER_VISITOR == VISITOR_DIES_AT)
        {
            if number.is_multiple_of(2) {
                self.record(&visitor.state.borrow(), State::Killed);
                visitor.connections.shutdown().await;
            } else {
                self.record(&visitor.state.borrow(), State::Hung);
                visitor.hang.cancel();
                self.hung = Some(visitor);
            }
        }
    }

    fn change(&self, group: usize, id: usize, change: impl FnOnce(&mut Broker)) {
        let state = &self.groups[group][id].state;
        let mut broker = state.borrow().clone();
        change(&mut broker);
        self.record(&broker, State::Alive);
        state.send_replace(broker);
    }

    fn swap(&mut self, group: usize) {
        let queues = self.groups[group][0].state.borrow().queues;
        self.groups[group].swap(0, 1);
        self.epoch += 1;
        for (index, id) in [(1, 1), (0, 0)] {
            self.change(group, index, |broker| {
                (broker.id, broker.epoch, broker.queues) = (id, self.epoch, queues)
            });
        }
    }

    /// Kills a broker, and starts another one at the same address or a new one.
    async fn restart(&mut self, group: usize, stop: &CancellationToken) {
        let id = self.random.random_range(0..2);
        let mut broker = self.groups[group][id].state.borrow().clone();
        self.record(&broker, State::Killed);
        self.groups[group][id].connections.shutdown().await;
        // An immediate restart races with the disconnect of the old process.
        let is_immediate = self.random.random_ratio(1, 4);
        let downtime = Duration::from_millis(self.random.random_range(500..2500));
        if !is_immediate {
            stop.run_until_cancelled(sleep(downtime)).await;
        }
        if self.random.random() {
            broker.address = self.new_address();
        }
        self.groups[group][id] = self.spawn(broker);
    }
}

/// Keeps a broker registered with one node.
async fn register(
    mut session: Session,
    state: watch::Receiver<Broker>,
    silence: CancellationToken,
) -> Session {
    let mut rhythm = Rhythm::new(state, 2 * BEAT, BEAT);
    let mut acknowledged: Option<Broker> = None;
    while let Some((due, broker)) = silence.run_until_cancelled(rhythm.next()).await {
        if due == Due::Heartbeat {
            session.heartbeat(&broker).await;
            continue;
        }
        let incremental =
            acknowledged.is_some_and(|last| last.epoch == broker.epoch && last.queues < broker.queues);
        let op = session.call(Request::Register { broker: broker.clone(), incremental }).await;
        acknowledged = op.is_ok().then_some(broker);
    }
    session
}
