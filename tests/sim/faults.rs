//! Injects random faults and schedules their recovery.

pub(crate) mod kinds;

use crate::brokers::Broker;
use crate::dice::Dice;
use crate::host::{Host, Moment};
use crate::network::HostId;
use crate::world::World;
use kinds::{BrokerFault, NodeFault, pick};
use raft::NodeId;
use std::time::Duration;
use storage::disk::SpaceLevel;

/// Interval between chances to inject a fault.
const TICK: Duration = Duration::from_millis(100);
/// A process that has not shut down after this time is killed.
const STOPS_WITHIN: Duration = Duration::from_secs(3);

/// Disks become slow this long before a silent broker times out, and stay slow for [`SLOW_FOR`].
const SLOW_BEFORE: Duration = Duration::from_millis(1_200);
const SLOW_FOR: Duration = Duration::from_millis(2_000);

/// Time after a long fault in which its effects must become visible.
const OBSERVE_FOR: Duration = Duration::from_millis(2_500);

/// A scheduled step that continues or ends a fault.
#[derive(Debug, Clone, Copy)]
enum Action {
    Heal(HostId, HostId),
    Start(NodeId),
    Kill(NodeId),
    TransferLeadership(NodeId),
    StartBroker(usize),
    /// Changes a broker while its requests are delayed.
    ChangeBroker(usize, Change),
    Reconnect(usize, NodeId, bool),
    PacketLoss(u64),
    SlowDisks(Duration),
    /// Also says whether the disk is completely full.
    Space(NodeId, SpaceLevel, bool),
    Pause(NodeId, Duration),
    Unplug(NodeId),
    PlugIn(NodeId),
    Undrain(NodeId),
}

/// A change that makes a broker's delayed requests stale.
#[derive(Debug, Clone, Copy)]
enum Change {
    Topic,
    Deletion,
    Role,
    Leaves,
    Dies,
    DiesAndMoves,
}

pub(crate) struct Faults {
    dice: Dice,
    next: Moment,
    /// Faults per 1,000 ticks.
    permille: u64,
    /// Whether faults also affect nodes and the links between them.
    nodes: bool,
    /// How many more faults may be aimed at a change of members.
    interruptions: u8,
    scheduled: Vec<(Moment, Action)>,
    /// The fault phase is extended to this time, so that a long fault can run to completion.
    extends_until: Moment,
}

impl Faults {
    pub(crate) fn new(seed: u64) -> Self {
        let mut dice = Dice::of(seed, "faults", 0);
        let permille = dice.pick(&[20, 60, 120]).unwrap();
        let nodes = dice.chance(80);
        Self {
            dice,
            next: Moment::ZERO,
            permille,
            nodes,
            interruptions: 2,
            scheduled: Vec::new(),
            extends_until: Moment::ZERO,
        }
    }

    pub(crate) fn extends_until(&self) -> Moment {
        self.extends_until
    }

    /// Continues the current faults without injecting new ones.
    pub(crate) fn run_due_actions(&mut self, world: &mut World) {
        let (due, pending): (Vec<_>, Vec<_>) = self.scheduled.iter().partition(|(at, _)| *at <= world.now);
        self.scheduled = pending;
        for (_, action) in due {
            action.apply(world);
        }
    }

    pub(crate) fn step(&mut self, world: &mut World, members_change: bool) {
        if world.now < self.next {
            return;
        }
        self.next = world.now + TICK;
        self.run_due_actions(world);
        // A change takes a fraction of a second, so the usual faults would rarely interrupt one.
        if members_change && self.interruptions > 0 && self.dice.chance(35) {
            self.interruptions -= 1;
            self.inject_node_fault(world);
        }
        if self.dice.within(0, 1_000) < self.permille {
            if self.nodes && self.dice.chance(50) {
                self.inject_node_fault(world);
            } else {
                self.inject_broker_fault(world);
            }
        }
    }

    /// Ends all faults.
    pub(crate) fn end(&mut self, world: &mut World) {
        world.log(|| "no more faults".into());
        self.scheduled.sort_by_key(|(at, _)| *at);
        for (_, action) in std::mem::take(&mut self.scheduled) {
            action.apply(world);
        }
        world.network.heal();
        world.slow_down_disks(Duration::ZERO);
        world.full_disks_until = world.now;
        for node in &mut world.nodes {
            node.paused_until = world.now;
            // An error that is still to come would outlast the faults.
            if node.is_up() && node.disk.may_fail() {
                node.kill();
            }
            if !node.is_up() {
                node.start(world.now);
            }
        }
    }

    fn schedule(&mut self, world: &World, after: Duration, action: Action) {
        self.scheduled.push((world.now + after, action));
    }

    fn inject_node_fault(&mut self, world: &mut World) {
        let leader = self.dice.chance(40).then_some(world.leader());
        let node = leader.unwrap_or_else(|| self.dice.pick(&world.record.nodes()).unwrap());
        let other = self.dice.pick(&world.record.nodes()).unwrap();
        let kind = pick(&mut self.dice, NodeFault::WEIGHTS);
        let duration =
            if self.dice.chance(80) { self.dice.ms(100, 3_000) } else { self.dice.ms(3_000, 12_000) };
        world.log(|| format!("{kind:?} of node {node}, other {other}, for {duration:?}"));
        match kind {
            NodeFault::Pause => world.node(node).paused_until = world.now + duration,
            NodeFault::Kill => self.kill(world, node, duration),
            NodeFault::PowerCut if world.node(node).is_up() => self.cut_power(world, node, duration),
            NodeFault::CutAllPower => {
                world.record.nodes().iter().for_each(|id| self.cut_power(world, *id, duration))
            }
            NodeFault::DiskFillsUp => self.fill_disk(world, node, duration),
            NodeFault::DiskError if world.node(node).is_up() => {
                world.node(node).disk.fail_after(self.dice.within(0, 6));
            }
            NodeFault::Drain if world.node(node).is_up() => {
                world.node(node).drain(self.dice.chance(50));
                self.schedule(world, duration, Action::Undrain(node));
            }
            NodeFault::OneWayCut if node != other => self.cut(world, node, other, duration, false),
            NodeFault::Cut if node != other => self.cut(world, node, other, duration, true),
            NodeFault::CutOff => self.cut_off(world, node, duration),
            NodeFault::Split if node != other => self.split(world, [node, other], duration),
            NodeFault::PacketLoss => {
                let before = world.network.lock().conditions.lost_permille;
                world.network.lock().conditions.lost_permille = self.dice.within(20, 200);
                self.schedule(world, duration, Action::PacketLoss(before.min(10)));
            }
            // Pause all nodes for longer than the broker timeouts. No broker may expire because of it.
            NodeFault::PauseAll => {
                for id in world.record.nodes() {
                    world.node(id).paused_until = world.now + duration + self.dice.ms(2_000, 8_000);
                }
            }
            NodeFault::RestartAll => {
                world.record.nodes().iter().for_each(|id| self.kill(world, *id, duration))
            }
            NodeFault::Transfer => {
                world.record.nodes().iter().for_each(|id| world.node(*id).transfer_leadership_to(node))
            }
            NodeFault::Stop if world.node(node).is_up() => {
                world.node(node).stop();
                self.schedule(world, STOPS_WITHIN, Action::Kill(node));
                self.schedule(world, STOPS_WITHIN + duration, Action::Start(node));
            }
            // Leave the node without a majority for longer than the broker timeouts.
            NodeFault::KillMajority => {
                for other in world.majority_without(node) {
                    let longer = duration + self.dice.ms(2_000, 8_000);
                    self.kill(world, other, longer);
                }
            }
            NodeFault::PauseMajority => {
                for other in world.majority_without(node) {
                    world.node(other).paused_until = world.now + duration + self.dice.ms(2_000, 8_000);
                }
            }
            // At most once per run, because it takes a long time.
            NodeFault::Unplug if self.extends_until.is_zero() => self.unplug(world, node),
            NodeFault::PauseWhileBrokersClose if self.extends_until.is_zero() => {
                self.pause_while_brokers_close(world, node)
            }
            _ => return,
        }
        world.record.occurred(&format!("{kind:?}"));
    }

    fn kill(&mut self, world: &mut World, node: NodeId, duration: Duration) {
        if world.node(node).is_up() {
            world.node(node).kill();
            let longer = self.dice.ms(0, 500);
            self.schedule(world, duration + longer, Action::Start(node));
            if self.dice.chance(40) {
                let after = duration + longer + self.dice.ms(200, 2_000);
                self.schedule(world, after, Action::TransferLeadership(node));
            }
        }
    }

    fn cut_power(&mut self, world: &mut World, node: NodeId, duration: Duration) {
        if world.node(node).is_up() {
            world.node(node).power_cut(self.dice.next());
            self.schedule(world, duration, Action::Start(node));
        }
    }

    /// Another program fills the disk, sometimes to the last byte.
    fn fill_disk(&mut self, world: &mut World, node: NodeId, duration: Duration) {
        world.node(node).disk.set_space(SpaceLevel::Low, false);
        let (after, is_full) = (self.dice.ms(0, 1_500), self.dice.chance(50));
        self.schedule(world, after, Action::Space(node, SpaceLevel::Min, is_full));
        self.schedule(world, after + duration, Action::Space(node, SpaceLevel::Ok, false));
        world.full_disks_until = world.full_disks_until.max(world.now + after + duration + TICK);
    }

    /// Partitions a node from the other nodes, in one or both directions.
    fn cut_off(&mut self, world: &World, node: NodeId, duration: Duration) {
        let both = self.dice.chance(50);
        let can_send = self.dice.chance(50);
        for other in world.others(node) {
            let (from, to) = if can_send { (other, node) } else { (node, other) };
            self.cut(world, from, to, duration, both);
        }
    }

    /// Partitions two nodes from the others. Among five, they are a minority that is not alone.
    fn split(&mut self, world: &World, pair: [NodeId; 2], duration: Duration) {
        for other in world.others(pair[0]).filter(|other| *other != pair[1]) {
            pair.iter().for_each(|node| self.cut(world, *node, other, duration, true));
        }
    }

    /// Disconnects one node, or all nodes, from everything, usually for longer than the TCP user timeout.
    fn unplug(&mut self, world: &mut World, node: NodeId) {
        let duration =
            if self.dice.chance(70) { self.dice.ms(11_000, 15_000) } else { self.dice.ms(5_000, 9_000) };
        let after = self.pin_brokers_to(world, node);
        let nodes = if self.dice.chance(50) { world.record.nodes() } else { vec![node] };
        for node in nodes {
            self.schedule(world, after, Action::Unplug(node));
            self.schedule(world, after + duration, Action::PlugIn(node));
        }
        self.extends_until = world.now + after + duration + OBSERVE_FOR;
    }

    /// Pauses a node while brokers that reach no other node reconnect to it.
    fn pause_while_brokers_close(&mut self, world: &mut World, node: NodeId) {
        let duration = self.dice.ms(2_500, 9_000);
        let after = self.pin_brokers_to(world, node);
        for broker in 0..world.brokers.len() {
            let when = after + self.dice.ms(0, 1_000);
            let overlaps = self.dice.chance(30);
            self.schedule(world, when, Action::Reconnect(broker, node, overlaps));
        }
        self.schedule(world, after, Action::Pause(node, duration));
        self.extends_until = world.now + after + duration + OBSERVE_FOR;
    }

    /// Restarts some brokers so that they connect only to `node`. Returns how long they need to settle.
    fn pin_brokers_to(&mut self, world: &mut World, node: NodeId) -> Duration {
        let now = world.now;
        for broker in 0..world.brokers.len() {
            if self.dice.chance(40) {
                world.brokers[broker].die(now, true);
                world.brokers[broker].restrict_next_process_to(node);
                let after = self.dice.ms(200, 600);
                self.schedule(world, after, Action::StartBroker(broker));
            }
        }
        self.dice.ms(3_000, 4_500)
    }

    /// Delays a broker's requests to one node, while newer requests, possibly from its successor, reach the
    /// other nodes.
    fn delay_and_overtake(&mut self, world: &mut World, broker: usize, node: NodeId) {
        let duration = self.dice.ms(4_000, 9_000);
        if self.nodes && self.dice.chance(50) {
            world.node(node).paused_until = world.now + duration;
        } else {
            self.cut(world, world.brokers[broker].host_id, node, duration, true);
        }
        world.brokers[broker].change_topic();
        let changes = [
            Change::Topic,
            Change::Topic,
            Change::Deletion,
            Change::Role,
            Change::Leaves,
            Change::Dies,
            Change::DiesAndMoves,
        ];
        let change = self.dice.pick(&changes).unwrap();
        let after = self.dice.ms(300, 1_500);
        self.schedule(world, after, Action::ChangeBroker(broker, change));
        self.schedule(world, after + Duration::from_millis(1_200), Action::StartBroker(broker));
        self.extends_until = world.now + duration + OBSERVE_FOR;
    }

    /// Cuts the link from `a` to `b`, and the reverse direction if `both` is set.
    fn cut(&mut self, world: &World, a: HostId, b: HostId, duration: Duration, both: bool) {
        world.network.cut(a, b);
        if both {
            world.network.cut(b, a);
        }
        self.schedule(world, duration, Action::Heal(a, b));
    }

    fn inject_broker_fault(&mut self, world: &mut World) {
        let broker = usize::try_from(self.dice.within(0, world.brokers.len() as u64)).unwrap();
        let node = self.dice.pick(&world.record.nodes()).unwrap();
        let kind = pick(&mut self.dice, BrokerFault::WEIGHTS);
        let duration = self.dice.ms(300, 13_000);
        world.log(|| format!("{kind:?} of broker {broker}, node {node}, for {duration:?}"));
        let now = world.now;
        let host_id = world.brokers[broker].host_id;
        let is_alive = world.brokers[broker].is_alive();
        match kind {
            BrokerFault::Dies if is_alive => {
                world.brokers[broker].die(now, self.dice.chance(67));
                self.schedule(world, duration, Action::StartBroker(broker));
            }
            BrokerFault::Moves if is_alive => {
                world.brokers[broker].die(now, true);
                world.brokers[broker].change_address();
                self.schedule(world, duration.min(Duration::from_secs(1)), Action::StartBroker(broker));
            }
            BrokerFault::ChangesTopic => world.brokers[broker].change_topic(),
            BrokerFault::ChangesTwoTopics => (0..2).for_each(|_| world.brokers[broker].change_topic()),
            BrokerFault::DeletesTopic => world.brokers[broker].delete_topic(&world.outside),
            BrokerFault::SendsOldTable => {
                world.brokers[broker].change_during_registration(now, self.dice.chance(50), &world.outside)
            }
            BrokerFault::Reconnects => world.brokers[broker].reconnect(node, self.dice.chance(50)),
            BrokerFault::ReconnectsToAll => {
                let overlaps = self.dice.chance(50);
                for node in world.record.nodes() {
                    world.brokers[broker].reconnect(node, overlaps);
                }
            }
            BrokerFault::CannotSend => {
                let both = self.dice.chance(50);
                self.cut(world, host_id, node, duration, both);
            }
            BrokerFault::CannotReceive => {
                let both = self.dice.chance(50);
                self.cut(world, node, host_id, duration, both);
            }
            // The broker becomes reachable again around the time it expires, possibly with changed topics.
            BrokerFault::ReturnsAtItsTimeout => {
                let duration = world.brokers[broker].timeout.saturating_sub(Duration::from_millis(1_300))
                    + self.dice.ms(0, 1_600);
                for node in world.record.nodes() {
                    self.cut(world, host_id, node, duration, true);
                }
                if self.dice.chance(50) {
                    world.brokers[broker].change_topic();
                }
                // Slow disks delay the commit of the broker's removal.
                if self.dice.chance(50) {
                    let begins = world.brokers[broker].timeout.saturating_sub(SLOW_BEFORE);
                    self.schedule(world, begins, Action::SlowDisks(SLOW_FOR));
                }
            }
            // The broker can reach only one node.
            BrokerFault::ReachesOneNode => {
                world.others(node).for_each(|node| self.cut(world, host_id, node, duration, true))
            }
            BrokerFault::ShutsDown if is_alive => {
                world.brokers[broker].shut_down(now);
                self.schedule(world, duration, Action::StartBroker(broker));
            }
            BrokerFault::Hangs if is_alive => {
                world.brokers[broker].hang(now);
                self.schedule(world, duration, Action::StartBroker(broker));
            }
            BrokerFault::IsEvicted => world.evict(broker, node),
            BrokerFault::ChangesRole => world.brokers[broker].change_role(),
            BrokerFault::IsOvertaken if is_alive && self.extends_until.is_zero() => {
                self.delay_and_overtake(world, broker, node)
            }
            // The broker replaces all of its connections at different times.
            BrokerFault::ReplacesConnections => {
                let overlaps = self.dice.chance(50);
                for node in world.record.nodes() {
                    let after = self.dice.ms(0, 3_000);
                    self.schedule(world, after, Action::Reconnect(broker, node, overlaps));
                }
            }
            _ => return,
        }
        world.record.occurred(&format!("{kind:?}"));
    }
}

impl Change {
    fn apply(self, broker: &mut Broker, host: &Host, now: Moment) {
        match self {
            Self::Topic => broker.change_topic(),
            Self::Deletion => broker.delete_topic(host),
            Self::Role => broker.change_role(),
            Self::Leaves => broker.shut_down(now),
            Self::Dies => broker.die(now, true),
            Self::DiesAndMoves => {
                broker.die(now, true);
                broker.change_address();
            }
        }
    }
}

impl Action {
    fn apply(self, world: &mut World) {
        world.log(|| format!("{self:?}"));
        let now = world.now;
        match self {
            Self::Start(node)
            | Self::Kill(node)
            | Self::Space(node, ..)
            | Self::Pause(node, _)
            | Self::Undrain(node)
                if !world.has_node(node) => {}
            Self::Heal(a, b) => world.network.heal_between(a, b),
            Self::Start(node) if !world.node(node).is_up() => world.node(node).start(now),
            Self::Kill(node) if world.node(node).is_up() => world.node(node).kill(),
            Self::StartBroker(broker) if !world.brokers[broker].is_alive() => {
                let World { brokers, now, outside, network, record, .. } = world;
                brokers[broker].start(*now, outside, network, record);
            }
            Self::TransferLeadership(node) => {
                world.nodes.iter().for_each(|other| other.transfer_leadership_to(node))
            }
            Self::Reconnect(broker, node, overlaps) => world.brokers[broker].reconnect(node, overlaps),
            Self::ChangeBroker(broker, change) => {
                change.apply(&mut world.brokers[broker], &world.outside, now)
            }
            Self::SlowDisks(duration) => world.slow_down_disks(duration),
            Self::Space(node, level, is_full) => world.node(node).disk.set_space(level, is_full),
            Self::PacketLoss(permille) => world.network.lock().conditions.lost_permille = permille,
            Self::Pause(node, duration) => world.node(node).paused_until = now + duration,
            Self::Unplug(node) => world.network.unplug(node),
            Self::PlugIn(node) => world.network.plug_in(node),
            Self::Undrain(node) => world.node(node).undrain(),
            Self::Start(_) | Self::Kill(_) | Self::StartBroker(_) => {}
        }
    }
}
