//! Injects faults of replicas, on top of the other faults, and schedules their recovery.

use crate::dice::Dice;
use crate::host::Moment;
use crate::world::World;
use raft::NodeId;
use std::sync::Arc;
use std::time::Duration;

/// Interval between chances to inject a fault.
const TICK: Duration = Duration::from_millis(100);

/// A scheduled step that ends a fault. Replicas are given by their index.
#[derive(Debug, Clone, Copy)]
enum Action {
    Start(usize),
    Wake(usize),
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

    fn inject(&mut self, world: &mut World) {
        let all: Vec<usize> = (0..world.groups.replicas.len()).collect();
        let any = self.dice.pick(&all).unwrap();
        let master = world.master_of(&world.groups.replicas[any].shared.group);
        let index = master.filter(|_| self.dice.chance(60)).unwrap_or(any);
        let leader = Some(world.leader()).filter(|_| self.dice.chance(60));
        let node = leader.unwrap_or_else(|| self.dice.pick(&world.record.nodes()).unwrap());
        let duration =
            if self.dice.chance(40) { self.dice.ms(100, 1_500) } else { self.dice.ms(1_500, 12_000) };
        let until = world.now + duration;
        let kind = self.dice.within(0, 14);
        let replicas = &mut world.groups.replicas;
        match kind {
            0..=3 => {
                replicas[index].die(kind != 0);
                self.scheduled.push((until, Action::Start(index)));
                // The replica shared its host with a node.
                if kind == 3 && world.node(node).is_up() {
                    world.log(|| format!("node {node} dies with the replica"));
                    world.node(node).kill();
                    self.scheduled.push((until, Action::StartNode(node)));
                }
            }
            4..=5 if replicas[index].state().is_running() => {
                replicas[index].hang();
                self.scheduled.push((until, Action::Wake(index)));
            }
            6..=9 => {
                for node in world.record.nodes().into_iter().filter(|other| *other == node || kind == 9) {
                    replicas[index].cut_from(node, self.dice.chance(70), until);
                    self.scheduled.push((until, Action::Heal(index, node)));
                }
            }
            10..=11 => {
                replicas[any].stall_until(until);
                self.scheduled.push((until, Action::Resume(any)));
            }
            12..=13 => drop(world.outside.spawn(Arc::clone(&replicas[any].shared).designate(node))),
            _ => {}
        }
    }
}

impl Action {
    fn apply(self, world: &mut World) {
        world.log(|| format!("replica fault ends: {self:?}"));
        let now = world.now;
        let replicas = &mut world.groups.replicas;
        match self {
            Self::Start(index) => replicas[index].start(&world.outside),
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
