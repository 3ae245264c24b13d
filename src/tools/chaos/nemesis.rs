//! Injects faults one after another, and heals each of them.

use super::cluster::{Action, Link, Links, Target};
use super::display::Display;
use super::history::{Effect, Fault, Impact, Micros, Record, Slot};
use super::monitor::Monitor;
use super::recorder::Recorder;
use clap::ValueEnum;
use raft::util::join_all;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::ops::Range;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// How long a fault lasts: from about one election to more than 3 s, the point at which brokers time out and
/// nodes count as lagging.
const FAULT_MILLIS: Range<u64> = 1500..4500;
/// One fault in eight lasts longer than the brokers' timeout, so that a lease that is not renewed expires.
const LONG_FAULT_MILLIS: Range<u64> = 11_000..13_000;
const QUIET_MILLIS: Range<u64> = 700..1500;
const DELAY_MILLIS: Range<u64> = 50..400;
/// How long a node may still answer after the command that stops or pauses it has exited.
const EFFECT_WAIT: Duration = Duration::from_secs(15);
const POLL_PERIOD: Duration = Duration::from_millis(50);
const RECOVERY_WAIT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Kind {
    /// Every fault that the cluster allows, in random order
    Mix,
    /// Only the workload
    None,
    /// kill -9 a random node
    KillRandom,
    /// kill -9 the leader
    KillLeader,
    /// End the leader without closing its connections, as when its host fails
    KillLeaderSilently,
    /// kill -9 a majority
    KillMajority,
    /// kill -9 all nodes
    KillAll,
    /// Pause a random node
    Pause,
    /// Cut a random minority off
    Partition,
    /// Hold the bytes to or from a random node
    PartitionOneWay,
    /// Cut the leader off
    PartitionLeader,
    /// Delay the bytes to and from a random node
    SlowLink,
    /// Restart each node gracefully
    RollingRestart,
    /// Replace a member with an empty node
    Replace,
    /// Two overlapping faults at different nodes
    TwoAtOnce,
}

impl Kind {
    pub(super) fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

pub(super) struct Nemesis<'a> {
    pub(super) target: &'a Target,
    pub(super) monitor: &'a Monitor,
    pub(super) recorder: &'a Recorder,
    pub(super) display: &'a Display,
    /// Ends the current fault early and stops the nemesis.
    pub(super) stop: &'a CancellationToken,
}

impl Nemesis<'_> {
    /// Injects each kind once per round, in random order. All faults are healed when it returns.
    /// `first_round` is cancelled once each kind was injected.
    pub(super) async fn run(
        &self,
        kinds: &[Kind],
        rounds: Option<u32>,
        seed: u64,
        first_round: &CancellationToken,
    ) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut remaining = Vec::new();
        let mut started = 0;
        loop {
            if remaining.is_empty() {
                if started > 0 || kinds.is_empty() {
                    first_round.cancel();
                }
                if rounds == Some(started) {
                    return;
                }
                started += 1;
                remaining = kinds.to_vec();
                remaining.shuffle(&mut random);
            }
            let Some(kind) = remaining.pop() else { return self.stop.cancelled().await };
            let injected = match self.rest(millis(&mut random, QUIET_MILLIS)).await {
                Ok(Some(leader)) => self.inject(kind, leader, &mut random).await,
                Ok(None) => return,
                Err(why) => Err(why),
            };
            if let Err(why) = injected {
                self.display.event(&format!("no more faults: {why}"));
                return self.recorder.problem(why);
            }
        }
    }

    async fn wait(&self, duration: Duration) {
        self.stop.run_until_cancelled(sleep(duration)).await;
    }

    /// Lets the recovered cluster run for a while, then returns its leader.
    async fn rest(&self, duration: Duration) -> Result<Option<Slot>, String> {
        self.recovered().await?;
        self.wait(duration).await;
        self.recovered().await
    }

    /// Waits until all nodes are ready, and returns the leader; `None` if the run ends first.
    async fn recovered(&self) -> Result<Option<Slot>, String> {
        let (since, deadline) = (self.recorder.now(), Instant::now() + RECOVERY_WAIT);
        while !self.stop.is_cancelled() {
            if self.target.reap() {
                return Err("a node has exited".to_owned());
            }
            if let Some(leader) = self.monitor.healthy_leader(since) {
                return Ok(Some(leader));
            }
            if Instant::now() > deadline {
                return Err(format!("the cluster did not recover within {} s", RECOVERY_WAIT.as_secs()));
            }
            self.wait(POLL_PERIOD).await;
        }
        Ok(None)
    }

    /// Waits until each node has failed to respond. A user's command can succeed but affect the wrong node,
    /// or none.
    async fn silenced(&self, nodes: &[Slot], since: Micros) -> Result<(), String> {
        let deadline = Instant::now() + EFFECT_WAIT;
        for &node in nodes {
            while !self.stop.is_cancelled() && !self.monitor.was_unreachable(node, since) {
                if Instant::now() > deadline {
                    return Err(format!(
                        "node {node} still answers {} s after the command to stop or pause it; check that command and the order of --addr",
                        EFFECT_WAIT.as_secs()
                    ));
                }
                self.wait(POLL_PERIOD).await;
            }
        }
        Ok(())
    }

    async fn inject(&self, kind: Kind, leader: Slot, random: &mut StdRng) -> Result<(), String> {
        // Draw the same random numbers regardless of what the cluster does, so that a seed reproduces the
        // schedule.
        let mut nodes = self.target.nodes().slots;
        nodes.shuffle(random);
        let lengths = if random.random_ratio(1, 8) { LONG_FAULT_MILLIS } else { FAULT_MILLIS };
        let (length, delay) = (millis(random, lengths), millis(random, DELAY_MILLIS));
        let (coin, other_coin): (bool, bool) = (random.random(), random.random());
        let (one, minority) = (&nodes[..1], &nodes[..((nodes.len() - 1) / 2).max(1)]);
        let round = Round { nemesis: self, kind: kind.name(), length, impacts: Default::default() };
        let both_ways = |side: &[Slot], link| links(side, &nodes, link, [true, true]);
        let start = self.recorder.now();
        let result = match kind {
            Kind::Mix | Kind::None => Ok(()),
            Kind::KillRandom => round.kill(one).await,
            Kind::KillLeader => round.kill(&[leader]).await,
            Kind::KillLeaderSilently => round.kill_silently(&[leader]).await,
            Kind::KillMajority => round.kill(&nodes[..=nodes.len() / 2]).await,
            Kind::KillAll => round.kill(&nodes).await,
            Kind::Pause => round.pause(one).await,
            Kind::Partition => {
                round.disturb(minority, Effect::CutOff, both_ways(minority, Link::Stalled)).await
            }
            Kind::PartitionLeader => {
                round.disturb(&[leader], Effect::CutOff, both_ways(&[leader], Link::Stalled)).await
            }
            Kind::PartitionOneWay => {
                round.disturb(one, Effect::CutOff, links(one, &nodes, Link::Stalled, [coin, !coin])).await
            }
            Kind::SlowLink => round.disturb(one, Effect::Slow, both_ways(one, Link::Delayed(delay))).await,
            Kind::RollingRestart => round.restart_each(&nodes).await,
            Kind::Replace => round.replace(nodes[0]).await,
            Kind::TwoAtOnce => {
                let (effect, link) =
                    if coin { (Effect::CutOff, Link::Stalled) } else { (Effect::Slow, Link::Delayed(delay)) };
                let second = async {
                    self.wait(length / 3).await;
                    if other_coin { round.kill(&nodes[1..2]).await } else { round.pause(&nodes[1..2]).await }
                };
                let (first, second) = tokio::join!(round.disturb(one, effect, both_ways(one, link)), second);
                first.and(second)
            }
        };
        let Round { kind, impacts, .. } = round;
        let fault = Fault { kind, start, end: self.recorder.now(), impacts: impacts.into_inner() };
        self.recorder.record(&Record::Fault(fault));
        result
    }
}

fn millis(random: &mut StdRng, range: Range<u64>) -> Duration {
    Duration::from_millis(random.random_range(range))
}

/// The links between one side and all other nodes, in the given directions.
fn links(side: &[Slot], all: &[Slot], link: Link, [outbound, inbound]: [bool; 2]) -> Links {
    let mut links = Links::new();
    for inside in side {
        for outside in all.iter().filter(|node| !side.contains(node)) {
            links.extend(outbound.then_some(((*inside, *outside), link)));
            links.extend(inbound.then_some(((*outside, *inside), link)));
        }
    }
    links
}

/// One fault in progress.
struct Round<'a> {
    nemesis: &'a Nemesis<'a>,
    kind: String,
    length: Duration,
    impacts: RefCell<Vec<Impact>>,
}

impl Round<'_> {
    /// Shows and records an effect on some nodes for as long as `fault` runs.
    async fn during(
        &self,
        nodes: &[Slot],
        effect: Effect,
        fault: impl Future<Output = Result<(), String>>,
    ) -> Result<(), String> {
        let Nemesis { recorder, display, .. } = self.nemesis;
        let mut names: Vec<_> = nodes.iter().map(ToString::to_string).collect();
        names.sort();
        let names = format!("node{} {}", if nodes.len() > 1 { "s" } else { "" }, names.join(", "));
        display.event(&format!("{}: {names} {}", self.kind, effect.name()));
        nodes.iter().for_each(|node| display.injected(*node, effect, &self.kind));
        let start = recorder.now();
        let result = fault.await;
        let end = recorder.now();
        nodes.iter().for_each(|node| display.healed(*node));
        if result.is_ok() {
            display.event(&format!("{}: {names} healed", self.kind));
        }
        self.impacts.borrow_mut().extend(nodes.iter().map(|&node| Impact { node, effect, start, end }));
        result
    }

    async fn apply(&self, action: Action, nodes: &[Slot]) -> Result<(), String> {
        join_all(nodes.iter().map(|node| self.nemesis.target.apply(action, *node)))
            .await
            .into_iter()
            .collect()
    }

    /// Heals the fault even if injecting it failed, since it may have been partially applied.
    async fn hold(
        &self,
        nodes: &[Slot],
        [inject, heal]: [Action; 2],
        length: Duration,
    ) -> Result<(), String> {
        let since = self.nemesis.recorder.now();
        let mut injected = self.apply(inject, nodes).await;
        if injected.is_ok() {
            (injected, ()) = tokio::join!(self.nemesis.silenced(nodes, since), self.nemesis.wait(length));
        }
        injected.and(self.apply(heal, nodes).await)
    }

    async fn kill(&self, nodes: &[Slot]) -> Result<(), String> {
        self.during(nodes, Effect::Down, self.hold(nodes, [Action::Kill, Action::Start], self.length)).await
    }

    /// A paused process is as silent as a dead host. It never runs again, and its connections break at the "reboot".
    async fn kill_silently(&self, nodes: &[Slot]) -> Result<(), String> {
        let fault = async {
            let killed = self.hold(nodes, [Action::Pause, Action::Kill], self.length).await;
            killed.and(self.apply(Action::Start, nodes).await)
        };
        self.during(nodes, Effect::Down, fault).await
    }

    async fn pause(&self, nodes: &[Slot]) -> Result<(), String> {
        self.during(nodes, Effect::Paused, self.hold(nodes, [Action::Pause, Action::Resume], self.length))
            .await
    }

    async fn disturb(&self, nodes: &[Slot], effect: Effect, links: Links) -> Result<(), String> {
        let fault = async {
            self.nemesis.target.set_links(links);
            self.nemesis.wait(self.length).await;
            self.nemesis.target.set_links(Links::new());
            Ok(())
        };
        self.during(nodes, effect, fault).await
    }

    async fn restart_each(&self, nodes: &[Slot]) -> Result<(), String> {
        for node in nodes.chunks(1) {
            self.during(node, Effect::Down, self.hold(node, [Action::Stop, Action::Start], self.length / 4))
                .await?;
            if self.nemesis.recovered().await?.is_none() {
                break;
            }
        }
        Ok(())
    }

    async fn replace(&self, node: Slot) -> Result<(), String> {
        let fault = async {
            self.apply(Action::Kill, &[node]).await?;
            self.nemesis.wait(self.length / 2).await;
            self.nemesis.target.replace(node).await
        };
        self.during(&[node], Effect::Down, fault).await
    }
}
