//! One fault at one stage of a switchover, in an otherwise undisturbed cluster. No loss may go unreported, and the group
//! must take sends again, by itself or through the command that its status names.

use super::World;
use crate::controlled::{Groups, Profile, Questions, has_controller};
use crate::failures::missed_bound;
use crate::invariants::losses;
use crate::runbooks::Task;
use raft::NodeId;
use raft_namesrv::test_kit;
use std::sync::Arc;
use std::time::Duration;
use storage::command::Name;
use storage::controller::ControlledGroup;
use storage::directives::Directive;

/// For a commit, and for a heartbeat after it.
const SHOWN_WITHIN: Duration = Duration::from_secs(2);
/// A fenced master would drop a winner that lags for longer.
const TOLERATED_LAG: Duration = Duration::from_millis(500);
/// How often the operator looks at the status.
const PATIENCE: Duration = Duration::from_secs(10);
/// For the time limit of the switchover, an election, and the operator.
const WORKS_WITHIN: Duration = Duration::from_secs(45);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// The tables have it, and the master does not know yet.
    Recorded,
    /// The master's heartbeats show messages that the winner lacks.
    WinnerBehind,
    WinnerLevel,
    /// The winner does not know yet.
    Elected,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    None,
    MasterReconnects,
    WinnerReconnects,
    ProxyRestarts,
    MasterDies,
    MasterRestarts,
    WinnerDies,
    WinnerRestarts,
    CommandsNodeDies,
    LeaderDies,
    NodesRestart,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Maintenance {
    None,
    Paused,
    ThirdExcluded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Case(pub(crate) Profile, pub(crate) Maintenance, pub(crate) Stage, pub(crate) Fault);

/// The group, its two replicas by index, and the node that runs the command.
struct Cast {
    group: Name,
    master: usize,
    winner: usize,
    node: NodeId,
}

impl Case {
    pub(crate) fn all() -> Vec<Self> {
        use Fault::*;
        let faults = [
            None,
            MasterReconnects,
            WinnerReconnects,
            ProxyRestarts,
            MasterDies,
            MasterRestarts,
            WinnerDies,
            WinnerRestarts,
            CommandsNodeDies,
            LeaderDies,
            NodesRestart,
        ];
        let mut all = Vec::new();
        for profile in [Profile::Defaults, Profile::Buffered, Profile::Acting, Profile::AllAck] {
            for maintenance in [Maintenance::None, Maintenance::Paused, Maintenance::ThirdExcluded] {
                for stage in [Stage::Recorded, Stage::WinnerBehind, Stage::WinnerLevel, Stage::Elected] {
                    all.extend(faults.map(|fault| Self(profile, maintenance, stage, fault)));
                }
            }
        }
        all
    }

    /// Each `number` has another seed.
    pub(crate) fn run(self, number: u64, verbose: bool) -> Result<(), String> {
        let size = if self.1 == Maintenance::ThirdExcluded { 3 } else { 2 };
        let (seed, mut world) = World::with_one_group(number, size, self.0, verbose);
        world.bootstrap(seed)?;
        world.disturb_switchover(self).map_err(|error| format!("{error} ({self:?})"))
    }
}

impl World {
    /// Returns three nodes with fast disks and one group, and their seed. Each `number` has another.
    pub(super) fn with_one_group(number: u64, size: usize, profile: Profile, verbose: bool) -> (u64, Self) {
        let is_usable =
            |seed: &u64| has_controller(*seed) && Task::of(*seed).is_none() && !Questions::are_refused(*seed);
        let mut worlds =
            (number * 1_000..).filter(is_usable).map(|seed| (seed, Self::new(seed, None, verbose)));
        let (seed, mut world) =
            worlds.find(|(_, world)| world.nodes.len() == 3 && world.extra_time.is_zero()).unwrap();
        world.groups = Groups::one(seed, size, profile, &world);
        (seed, world)
    }

    fn disturb_switchover(&mut self, Case(profile, maintenance, stage, fault): Case) -> Result<(), String> {
        let cast = self.cast(maintenance)?;
        let (group, id) = (cast.group.clone(), self.groups.replicas[cast.winner].state().id);
        let command = self
            .node(cast.node)
            .ask(|running| async move { test_kit::switch_over(&running, &group, id).await });
        self.reach_stage(&cast, stage)?;
        let is_lossless = self.recorded(&cast.group).master.is_none() || profile != Profile::Acting;
        self.inject(&cast, fault)?;
        let advice = self.await_sends(&cast.group)?;

        let said = self.await_reply(command.unwrap()).and_then(|result| result);
        if fault == Fault::None && said.is_err() {
            return Err(missed_bound(format!("an undisturbed switchover failed: {said:?}")));
        }
        let observed = self.record.lock();
        let lost: u64 =
            losses::ROWS.iter().filter_map(|(loss, _)| observed.occurrences.get(&format!("{loss:?}"))).sum();
        let has_alert = observed.occurrences.contains_key("unclean election");
        let mut texts = advice.into_iter().chain(said.clone().unwrap_or_else(Some));
        let has_warned = texts.any(|text| text.contains("can be lost") || text.contains("may lose messages"));
        let is_excused = match fault {
            // The heartbeats have shown these messages.
            Fault::MasterDies | Fault::MasterRestarts if stage == Stage::WinnerBehind && is_lossless => {
                has_alert
            }
            Fault::MasterDies | Fault::MasterRestarts | Fault::WinnerDies | Fault::WinnerRestarts => {
                has_alert || has_warned
            }
            // The command has ended without a result, but its dry run has the warning.
            Fault::CommandsNodeDies | Fault::LeaderDies | Fault::NodesRestart if said.is_err() => {
                !is_lossless
            }
            _ => !is_lossless && has_warned,
        };
        if lost > 0 && !is_excused {
            return Err(format!(
                "{lost} messages were lost (alert: {has_alert}), and the command said {said:?}"
            ));
        }
        Ok(())
    }

    /// Returns a group's state at the node that is furthest ahead.
    fn recorded(&self, group: &Name) -> Arc<ControlledGroup> {
        let tables = self.nodes.iter().filter_map(|node| Some(node.node()?.table()));
        tables.max_by_key(|table| table.revision().map(|id| id.index)).unwrap().controlled_group(group)
    }

    fn cast(&mut self, maintenance: Maintenance) -> Result<Cast, String> {
        let group = self.groups.names[0].clone();
        let (master, winner) = self.master_of(&group).zip(self.slave_of(&group)).unwrap();
        let third = (0..self.groups.replicas.len()).find(|index| ![master, winner].contains(index));
        let exclusion =
            third.and_then(|index| self.groups.replicas[index].state().id).map(Directive::Exclude);
        if let Some(directive) =
            exclusion.or((maintenance == Maintenance::Paused).then_some(Directive::Pause))
        {
            self.maintain(self.leader(), group.clone(), directive, false);
        }
        self.calm(SHOWN_WITHIN)?;
        Ok(Cast { group, master, winner, node: self.others(self.leader()).next().unwrap() })
    }

    /// The winner falls behind at the last moment, and stays so for a while if the fault comes first.
    fn reach_stage(&mut self, cast: &Cast, stage: Stage) -> Result<(), String> {
        let recorded = |world: &Self| world.recorded(&cast.group);
        let length = |world: &Self, index: usize| world.groups.replicas[index].state().store.log.len();
        let await_that = |world: &mut Self, what: &str, holds: &dyn Fn(&Self) -> bool| {
            world.await_check(what, WORKS_WITHIN, |world| {
                holds(world).then_some(()).ok_or_else(|| format!("{:?}", recorded(world)))
            })
        };
        await_that(self, "until the switchover began", &|world| recorded(world).notes.fence.is_some())?;
        for _ in 0..3 {
            self.groups.replicas[cast.master].state().accept(self.now, self.dice.next());
        }
        let steps_down = recorded(self).master.is_none();
        let lag = if steps_down { 4 * SHOWN_WITHIN } else { TOLERATED_LAG };
        self.groups.replicas[cast.winner].stall_until(self.now + lag);
        let has_ended = |world: &Self| recorded(world).notes.fence.is_none();
        if stage >= Stage::WinnerBehind && steps_down {
            let has_stepped_down =
                |world: &Self| world.groups.replicas[cast.master].state().has_stepped_down();
            await_that(self, "until the master stepped down", &|world| {
                has_stepped_down(world) || has_ended(world)
            })?;
            self.calm(SHOWN_WITHIN)?;
        } else if stage >= Stage::WinnerBehind {
            self.calm(TOLERATED_LAG / 2)?;
        }
        if stage >= Stage::WinnerLevel {
            let is_level = |world: &Self| length(world, cast.winner) >= length(world, cast.master);
            await_that(self, "until the winner caught up", &|world| is_level(world) || has_ended(world))?;
        }
        if stage == Stage::Elected {
            await_that(self, "until the switchover ended", &has_ended)?;
        }
        Ok(())
    }

    fn inject(&mut self, cast: &Cast, fault: Fault) -> Result<(), String> {
        self.log(|| format!("the switchover meets {fault:?}"));
        let (master, winner) = (cast.master, cast.winner);
        let close = |world: &Self, index: usize, ms| {
            world.groups.replicas[index].close_connections(world.now + Duration::from_millis(ms));
        };
        match fault {
            Fault::None => {}
            Fault::MasterReconnects => close(self, master, 700),
            Fault::WinnerReconnects => close(self, winner, 700),
            Fault::ProxyRestarts => {
                (0..self.groups.replicas.len())
                    .for_each(|index| close(self, index, if index == master { 2_800 } else { 2_000 }));
            }
            Fault::MasterDies | Fault::MasterRestarts => self.groups.replicas[master].die(true),
            Fault::WinnerDies | Fault::WinnerRestarts => self.groups.replicas[winner].die(true),
            Fault::CommandsNodeDies => self.node(cast.node).kill(),
            Fault::LeaderDies => self.node(self.leader()).kill(),
            Fault::NodesRestart => self.nodes.iter_mut().for_each(|node| node.kill()),
        }
        self.calm(Duration::from_millis(200))?;
        match fault {
            Fault::MasterRestarts => self.groups.replicas[master].start(&self.outside),
            Fault::WinnerRestarts => self.groups.replicas[winner].start(&self.outside),
            Fault::NodesRestart => self.nodes.iter_mut().for_each(|node| node.start(self.now)),
            _ => {}
        }
        self.calm(SHOWN_WITHIN)
    }

    /// Steps until the switchover is over, and the recorded master has acknowledged a message. Returns what the operator has
    /// read meanwhile.
    fn await_sends(&mut self, group: &Name) -> Result<Vec<String>, String> {
        let (latest, mut next_look, mut advice) = (self.now + WORKS_WITHIN, self.now + PATIENCE, Vec::new());
        let mut before = self.record.lock().in_sync.count;
        loop {
            let recorded = self.recorded(group);
            let has_role = self.master_of(group).is_some_and(|index| {
                let state = self.groups.replicas[index].state();
                state.is_master() && state.master_epoch() == recorded.master_epoch
            });
            let acknowledged = self.record.lock().in_sync.count;
            if !has_role || recorded.notes.fence.is_some() {
                before = acknowledged;
            } else if acknowledged > before {
                return self.calm(SHOWN_WITHIN).map(|()| advice);
            }
            if self.now > latest {
                return Err(missed_bound(format!("{group} takes no sends, despite {advice:?}")));
            }
            if self.now >= next_look {
                advice.extend(self.follow_advice(group)?);
                next_look = self.now + PATIENCE;
            }
            self.step()?;
        }
    }

    /// Runs the election that the status names, if any. Returns the output of both.
    fn follow_advice(&mut self, group: &Name) -> Result<Option<String>, String> {
        let (leader, name) = (self.leader(), group.clone());
        let output = self.node(leader).ask(|running| async move {
            let (_, text) = test_kit::problem_with_text(&running, &name).await.ok()??;
            let Some(command) = text.split('`').find(|part| part.contains("controller elect")) else {
                return Some(text);
            };
            let id =
                command.split(' ').skip_while(|word| *word != "--id").nth(1).map(|id| id.parse().unwrap());
            let result = if command.contains("--force") {
                test_kit::elect(&running, &name, id, true).await.map(|()| None)
            } else {
                test_kit::switch_over(&running, &name, id).await
            };
            Some(format!("{text}: {result:?}"))
        });
        output.map_or(Ok(None), |output| self.await_reply(output))
    }
}
