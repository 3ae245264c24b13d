//! Injects faults of replicas, on top of the other faults, and schedules their recovery.

use crate::dice::Dice;
use crate::faults::kinds::pick;
use crate::host::Moment;
use crate::world::World;
use raft::NodeId;
use std::sync::Arc;
use std::time::Duration;
use storage::directives::{ALL_GROUPS, Directive};

/// Interval between chances to inject a fault.
const TICK: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplicaFault {
    Killed,
    Vanishes,
    DiesWithNode,
    LosesPower,
    LosesLog,
    LosesDisk,
    UpdatesTopic,
    Stops,
    Freezes,
    CutFromNode,
    CutFromAll,
    Stalls,
    LinkBreaks,
    SlowPromotion,
    Designated,
    SwitchOver,
    ForcedElection,
    ControllerOff,
    Directed,
}

impl ReplicaFault {
    pub(crate) const WEIGHTS: &[(Self, usize)] = &[
        (Self::Killed, 2),
        (Self::Vanishes, 1),
        (Self::DiesWithNode, 1),
        (Self::LosesPower, 2),
        (Self::LosesLog, 1),
        (Self::LosesDisk, 1),
        (Self::UpdatesTopic, 5),
        (Self::Stops, 2),
        (Self::Freezes, 2),
        (Self::CutFromNode, 3),
        (Self::CutFromAll, 1),
        (Self::Stalls, 2),
        (Self::LinkBreaks, 2),
        (Self::SlowPromotion, 1),
        (Self::Designated, 2),
        (Self::SwitchOver, 2),
        (Self::ForcedElection, 1),
        (Self::ControllerOff, 1),
        (Self::Directed, 3),
    ];
}

/// A scheduled step that ends a fault. Replicas are given by their index.
#[derive(Debug, Clone, Copy)]
enum Action {
    Start(usize),
    Exit(usize),
    Wake(usize),
    Index(usize),
    ControllerOn,
    EndDirectives,
    Resume(usize),
    Heal(usize, NodeId),
    StartNode(NodeId),
}

pub(crate) struct ReplicaFaults {
    dice: Dice,
    next: Moment,
    /// Faults per 1,000 ticks.
    permille: u64,
    scheduled: Vec<(Moment, Action)>,
}

impl ReplicaFaults {
    pub(crate) fn new(seed: u64) -> Self {
        let mut dice = Dice::of(seed, "replica faults", 0);
        let permille = dice.pick(&[10, 40, 80]).unwrap();
        Self { dice, next: Moment::ZERO, permille, scheduled: Vec::new() }
    }

    pub(crate) fn step(&mut self, world: &mut World) {
        if world.now < self.next || world.groups.replicas.is_empty() {
            return;
        }
        let now = world.now;
        self.next = now + TICK;
        for (_, action) in self.scheduled.extract_if(.., |(at, _)| *at <= now) {
            action.apply(world);
        }
        if self.dice.within(0, 1_000) < self.permille {
            self.inject(world);
        }
    }

    /// Ends all faults.
    pub(crate) fn end(self, world: &mut World) {
        for (_, action) in self.scheduled {
            action.apply(world);
        }
    }

    fn direct(&mut self, world: &mut World, index: usize, node: NodeId, until: Moment) {
        let replica = &world.groups.replicas[index];
        let (own, id) = (&*replica.shared.group, replica.state().id.unwrap_or(1));
        let orders = [
            (ALL_GROUPS, Directive::Pause),
            (own, Directive::Pause),
            (own, Directive::Exclude(id)),
            (own, Directive::Stop(id)),
        ];
        let (group, directive) = self.dice.pick(&orders).unwrap();
        world.maintain(node, group.into(), directive, false);
        self.scheduled.push((until, Action::EndDirectives));
    }

    fn inject(&mut self, world: &mut World) {
        let all: Vec<usize> = (0..world.groups.replicas.len())
            .filter(|index| !world.groups.replicas[*index].is_replaced)
            .collect();
        let any = self.dice.pick(&all).unwrap();
        let master = world.master_of(&world.groups.replicas[any].shared.group);
        let index = master.filter(|_| self.dice.chance(60)).unwrap_or(any);
        let leader = self.dice.chance(60).then_some(world.leader());
        let node = leader.unwrap_or_else(|| self.dice.pick(&world.record.nodes()).unwrap());
        let duration =
            if self.dice.chance(40) { self.dice.ms(100, 1_500) } else { self.dice.ms(1_500, 12_000) };
        let until = world.now + duration;
        let kind = pick(&mut self.dice, ReplicaFault::WEIGHTS);
        world.log(|| format!("{kind:?} of replica {index} or {any}, node {node}, for {duration:?}"));
        let replicas = &mut world.groups.replicas;
        match kind {
            ReplicaFault::Killed | ReplicaFault::Vanishes | ReplicaFault::DiesWithNode => {
                replicas[index].die(kind != ReplicaFault::Vanishes);
                self.scheduled.push((until, Action::Start(index)));
                if kind == ReplicaFault::DiesWithNode && world.node(node).is_up() {
                    world.node(node).kill();
                    self.scheduled.push((until, Action::StartNode(node)));
                }
            }
            ReplicaFault::LosesPower => {
                replicas[index].die(false);
                replicas[index].state().store.lose_tail(self.dice.pick(&[1, 3, 20]).unwrap());
                self.scheduled.push((until, Action::Start(index)));
            }
            ReplicaFault::LosesLog => {
                replicas[index].die(true);
                replicas[index].state().store.lose_log();
                self.scheduled.push((until, Action::Start(index)));
            }
            ReplicaFault::LosesDisk => {
                let successor = world.groups.replace(index, self.dice.chance(50));
                self.scheduled.push((until, Action::Start(successor)));
            }
            ReplicaFault::UpdatesTopic => replicas[master.unwrap_or(any)].state().change_topic(world.now),
            ReplicaFault::Stops if replicas[index].state().is_running() => {
                replicas[index].begin_shutdown();
                let exit = world.now + self.dice.ms(1_500, 3_000);
                self.scheduled.extend([(exit, Action::Exit(index)), (exit + duration, Action::Start(index))]);
            }
            ReplicaFault::Freezes if replicas[index].state().is_running() => {
                replicas[index].hang();
                self.scheduled.push((until, Action::Wake(index)));
            }
            ReplicaFault::CutFromNode | ReplicaFault::CutFromAll => {
                let nodes = if kind == ReplicaFault::CutFromAll { world.record.nodes() } else { vec![node] };
                for node in nodes {
                    replicas[index].cut_from(node, self.dice.chance(70), until);
                    self.scheduled.push((until, Action::Heal(index, node)));
                }
            }
            ReplicaFault::Stalls => {
                replicas[any].stall_until(until);
                self.scheduled.push((until, Action::Resume(any)));
            }
            ReplicaFault::LinkBreaks => replicas[any].state().break_link(),
            ReplicaFault::SlowPromotion => {
                replicas[any].state().indexing_until = until;
                self.scheduled.push((until, Action::Index(any)));
            }
            ReplicaFault::Designated => {
                drop(world.outside.spawn(Arc::clone(&replicas[any].shared).designate(node)))
            }
            ReplicaFault::SwitchOver | ReplicaFault::ForcedElection => {
                let id = replicas[any].state().id.filter(|_| Some(any) != master);
                let group = replicas[any].shared.group.clone();
                world.elect(node, group, id, kind == ReplicaFault::ForcedElection);
            }
            ReplicaFault::ControllerOff => {
                world.switch_controller(false);
                self.scheduled.push((until, Action::ControllerOn));
            }
            ReplicaFault::Directed => self.direct(world, any, node, until),
            _ => return,
        }
        world.record.occurred(&format!("{kind:?}"));
    }
}

impl Action {
    fn apply(self, world: &mut World) {
        world.log(|| format!("replica fault ends: {self:?}"));
        let now = world.now;
        let replicas = &mut world.groups.replicas;
        match self {
            Self::Start(index) => replicas[index].start(&world.outside),
            Self::Exit(index) => replicas[index].die(true),
            Self::Index(index) => replicas[index].state().indexing_until = now,
            Self::ControllerOn => world.switch_controller(true),
            Self::EndDirectives => _ = world.end_directives(),
            Self::Wake(index) => replicas[index].wake(),
            Self::Resume(index) => replicas[index].stalled_until = now,
            Self::Heal(index, node) => {
                world.network.heal_between(replicas[index].shared.host_id, node);
                replicas[index].cut_until.insert(node, now);
            }
            Self::StartNode(node) if world.has_node(node) && !world.node(node).is_up() => {
                world.node(node).start(now)
            }
            Self::StartNode(_) => {}
        }
    }
}
