//! The checks and phases of runs with the controller. They do nothing in other runs.

use super::{LEADER_WARMUP, World};
use crate::controlled::View;
use crate::dice::Dice;
use crate::failures::missed_bound;
use crate::invariants::{failover, writable};
use raft_namesrv::test_kit;
use std::time::Duration;
use storage::command::Name;
use storage::controller::GroupPhase;
use storage::directives::Directive;

/// Time limit for the groups to settle in an undisturbed cluster.
const SETTLED_WITHIN: Duration = Duration::from_secs(25);
/// The operator leaves a group alone for this long.
const REPAIR_AFTER: Duration = Duration::from_secs(10);
const REPAIRS_MAX: usize = 4;
/// How long a fault lasts beyond the time at which the controller could react to it.
const OBSERVE_FOR: Duration = Duration::from_secs(1);
/// A master has dropped its stalled slaves from the set after this time.
const SET_SHRINKS_WITHIN: Duration = Duration::from_millis(2_500);

/// How a master fails.
#[derive(Debug, Clone, Copy)]
enum Failure {
    Killed,
    Vanished,
    Hung,
}

impl World {
    /// Returns the index of the replica that the newest table names as a group's master.
    pub(crate) fn master_of(&self, group: &Name) -> Option<usize> {
        let master = self.record.lock().epochs.newest(group).master?;
        self.groups.position(group, master)
    }

    pub(super) fn slave_of(&self, group: &Name) -> Option<usize> {
        let view = self.record.lock().epochs.newest(group);
        let mut slaves = view.set.iter().filter(|id| Some(**id) != view.master);
        slaves.find_map(|id| self.groups.position(group, *id))
    }

    /// Advances the groups, and checks their health and their messages.
    pub(super) fn check_groups(&mut self) {
        if self.groups.replicas.is_empty() {
            return;
        }
        self.groups.step(self.now, &self.record);
        let roster = self.roster();
        let mut observed = self.record.lock();
        let decider = observed.reachability.decider(self.now, LEADER_WARMUP);
        let is_undisturbed = decider.is_some_and(|decider| decider.nodes.len() == self.nodes.len())
            && self.older_copy.is_none()
            && !self.nodes.iter().any(|node| node.is_stopping())
            && self.nodes.iter().all(|node| node.is_ready());
        for replica in self.groups.current() {
            let reaches = |node| self.is_running(node) && self.network.linked(node, replica.shared.host_id);
            observed.healthy.sample(self.now, replica, &roster, reaches, is_undisturbed);
        }
        let table = self.nodes.iter().find_map(|node| node.node()).map(|node| node.table());
        let table = table.filter(|table| is_undisturbed && table.is_controller());
        for group in &self.groups.names {
            let mut states: Vec<_> = self.groups.members(group).map(|replica| replica.state()).collect();
            let view = observed.epochs.newest(group);
            let is_served = table.as_ref().map(|table| table.controlled_group(group)).is_some_and(|known| {
                known.phase == GroupPhase::Active
                    && known.notes.fence.is_none()
                    && known.master_address().is_some_and(|at| observed.healthy.is_protected(at))
            });
            let can_work = is_served && !self.groups.is_idle && writable::has_enough_replicas(&view, &states);
            let verdict = observed.writable.check(group, self.now, can_work, 4 * self.extra_time);
            observed.record_verdict(verdict);
            if observed.elections.is_restored(group) {
                continue;
            }
            match observed.in_sync.check(group, &view, &mut states) {
                Ok(losses) => losses.iter().for_each(|loss| observed.occurred(&format!("{loss:?}"))),
                Err(violation) => observed.record_verdict(Err(violation)),
            }
        }
    }

    /// Steps until all groups have settled, and the deposal of any replica would be a violation.
    pub(super) fn await_groups(&mut self, when: &str) -> Result<(), String> {
        let within = SETTLED_WITHIN + 4 * self.extra_time;
        let mut latest = self.now + within;
        let (mut next_repair, mut repairs) = (self.now + REPAIR_AFTER, 0);
        loop {
            if self.now >= next_repair && repairs < REPAIRS_MAX && self.repair_stores() {
                (next_repair, latest) = (self.now + REPAIR_AFTER, self.now + within);
                repairs += 1;
            }
            if !self.groups.names.is_empty() && !self.table().is_controller() && self.now <= latest {
                self.switch_controller(true);
                self.calm(OBSERVE_FOR)?;
                continue;
            }
            if self.now <= latest && self.end_directives() {
                self.calm(OBSERVE_FOR)?;
                continue;
            }
            let is_protected = |address| self.record.lock().healthy.is_protected(address);
            let all_protected = self.groups.current().all(|replica| is_protected(&replica.shared.address));
            match failover::check_settled(&self.groups, &self.nodes) {
                Err(missing) if self.now > latest => {
                    return Err(missed_bound(format!(
                        "the groups did not settle {when} within {within:?}: {missing}"
                    )));
                }
                // Slow disks can keep disturbing the cluster.
                Ok(()) if all_protected || self.now > latest => return Ok(()),
                _ => self.calm(Duration::from_millis(100))?,
            }
        }
    }

    /// Subjects a master to a few single faults in an otherwise undisturbed cluster.
    pub(super) fn fail_masters(&mut self, seed: u64) -> Result<(), String> {
        let Some(group) = self.groups.names.last().cloned() else { return Ok(()) };
        let mut dice = Dice::of(seed, "failovers", 0);
        self.await_groups("after the faults")?;
        self.await_acknowledgments()?;
        if dice.chance(25) {
            self.replace_slave(&group, &mut dice)?;
        }
        self.groups.clean_old_ids(&self.table(), self.leader(), &self.outside);
        self.check_promises(&group, seed)?;
        match dice.within(0, 5) {
            0 => self.cut_master_off_from_leader(&group)?,
            1 => self.kill_only_copy(&group)?,
            2 => self.cut_power_of_group(&group, &mut dice)?,
            3 => self.restart_master_under_directive(&group, &mut dice)?,
            _ => {}
        }
        match dice.within(0, 3) {
            0 => self.kill_newcomer(&group, &mut dice)?,
            1 => self.switch_over(&group, &mut dice)?,
            _ => {}
        }
        let failures = [Failure::Killed, Failure::Killed, Failure::Vanished, Failure::Hung, Failure::Hung];
        self.replace_master(&group, dice.pick(&failures).unwrap(), &mut dice)
    }

    fn replace_master(&mut self, group: &Name, failure: Failure, dice: &mut Dice) -> Result<(), String> {
        let before = self.record.lock().epochs.newest(group);
        let Some(master) = self.master_of(group) else { return Ok(()) };
        // The nodes must have trusted disconnects when they got the last heartbeat.
        let is_trusted = self.record.lock().reachability.disconnects_are_trusted(self.now - OBSERVE_FOR);
        if dice.chance(50) {
            // Neither a node nor a slave hears of this in time.
            self.groups.replicas[master].state().change_topic(self.now);
        }
        let held_back = self.time_until_one_may_win(group);
        let (to_answer, to_drop) = self.time_for_short_slaves(group, master);
        let mut silence = self.groups.timeout;
        match failure {
            Failure::Killed if is_trusted => {
                self.groups.replicas[master].die(true);
                silence = failover::CLOSE_COUNTS_AFTER;
            }
            Failure::Killed => self.groups.replicas[master].die(true),
            Failure::Vanished => self.groups.replicas[master].die(false),
            Failure::Hung => self.groups.replicas[master].hang(),
        }
        self.await_successor(group, &before, master, (silence + to_answer).max(held_back).max(to_drop))
            .map_err(|error| format!("{error} (the master's failure: {failure:?})"))?;
        self.calm(dice.ms(0, 1_500))?;
        self.groups.replicas[master].wake();
        self.groups.replicas[master].start(&self.outside);
        Ok(())
    }

    /// Steps until the replica with the index `master` is replaced, which the nodes must begin after `delay`.
    pub(super) fn await_successor(
        &mut self,
        group: &Name,
        before: &View,
        master: usize,
        delay: Duration,
    ) -> Result<(), String> {
        let limit = failover::limit(delay, 2 * self.extra_time);
        let latest = self.now + limit;
        loop {
            let current = self.record.lock().epochs.newest(group);
            if !failover::is_due(before, &current, &self.groups.replicas[master].state()) {
                return Ok(());
            }
            if self.now > latest {
                return Err(missed_bound(format!("the master of {group} was not replaced within {limit:?}")));
            }
            self.step()?;
        }
    }

    fn time_until_one_may_win(&self, name: &Name) -> Duration {
        let group = self.table().controlled_group(name);
        let slaves = group.sync_state_set.iter().filter(|id| Some(**id) != group.master);
        let joined_at = |id: &i64| self.record.lock().elections.joined_at.get(&(name.clone(), *id)).copied();
        let first = slaves.map(joined_at).min().flatten().filter(|_| group.former_master.is_some());
        first.map_or(Duration::ZERO, |at| (at + failover::HELD_BACK_FOR).saturating_sub(self.now))
    }

    /// If no slave has the master's confirmed messages, returns the times to ask them, and to drop them from the set of a
    /// group that waits.
    fn time_for_short_slaves(&self, name: &Name, master: usize) -> (Duration, Duration) {
        let waits = self.groups.replicas[master].state().asks_to_wait();
        let confirmed = self.groups.replicas[master].state().confirmed();
        let whole = self.groups.members(name).filter(|replica| replica.state().store.log.len() >= confirmed);
        if whole.count() > 1 {
            return (Duration::ZERO, Duration::ZERO);
        }
        (failover::ANSWERED_WITHIN, if waits { failover::DROPPED_AFTER } else { Duration::ZERO })
    }

    /// Steps until each group that can work has acknowledged another message. `writable.rs` bounds that.
    fn await_acknowledgments(&mut self) -> Result<(), String> {
        let since = self.now;
        while self.groups.names.iter().any(|group| self.record.lock().writable.is_owed(group, since)) {
            self.step()?;
        }
        Ok(())
    }

    /// A slave returns with an empty disk and a new id.
    fn replace_slave(&mut self, group: &Name, dice: &mut Dice) -> Result<(), String> {
        let Some(slave) = self.slave_of(group) else { return Ok(()) };
        let successor = self.groups.replace(slave, dice.chance(60));
        self.groups.replicas[successor].start(&self.outside);
        self.await_groups("after a slave was replaced")
    }

    /// A slave dies just as the master proposes it, and stays dead until the group works without it.
    fn kill_newcomer(&mut self, group: &Name, dice: &mut Dice) -> Result<(), String> {
        let Some((master, slave)) = self.master_of(group).zip(self.slave_of(group)) else { return Ok(()) };
        self.groups.replicas[slave].stall_until(self.now + SET_SHRINKS_WITHIN);
        let latest = self.now + 2 * SET_SHRINKS_WITHIN;
        while self.now < latest && !self.groups.replicas[master].state().has_newcomer() {
            self.step()?;
        }
        self.groups.replicas[slave].die(dice.chance(70));
        if dice.chance(50) {
            self.groups.replicas[master].state().lose_proposals();
        }
        self.calm(OBSERVE_FOR)?;
        self.await_acknowledgments()?;
        self.groups.replicas[slave].start(&self.outside);
        self.await_groups("after a newcomer died")
    }

    fn switch_over(&mut self, group: &Name, dice: &mut Dice) -> Result<(), String> {
        let (node, group) = (dice.pick(&self.record.nodes()).unwrap(), group.clone());
        let reply = self
            .node(node)
            .ask(|running| async move { test_kit::elect(&running, &group, None, false).await });
        // A slow disk can make the command fail.
        if let Some(reply) = reply
            && self.await_reply(reply)?.is_ok()
        {
            self.record.occurred("undisturbed switchover");
        }
        self.await_groups("after a switchover")?;
        self.await_acknowledgments()
    }

    /// The other nodes still hear the master, so it must stay.
    fn cut_master_off_from_leader(&mut self, group: &Name) -> Result<(), String> {
        let Some(master) = self.master_of(group) else { return Ok(()) };
        let leader = self.leader();
        let duration = self.groups.timeout + OBSERVE_FOR;
        self.groups.replicas[master].cut_from(leader, true, self.now + duration);
        self.calm(duration)?;
        self.network.heal();
        // Until the leader has noticed the end of the old connection, it would hide a disconnect.
        self.calm(2 * OBSERVE_FOR)?;
        self.await_groups("after a master was cut off from the leader")
    }

    /// All replicas lose power, and the master returns first, without the end of its log.
    fn cut_power_of_group(&mut self, group: &Name, dice: &mut Dice) -> Result<(), String> {
        let Some(master) = self.master_of(group) else { return Ok(()) };
        for replica in self.groups.replicas.iter_mut().filter(|replica| replica.shared.group == *group) {
            replica.die(false);
        }
        self.groups.replicas[master].state().store.lose_tail(5);
        self.calm(dice.ms(1_000, 5_000))?;
        self.groups.replicas[master].start(&self.outside);
        self.calm(dice.ms(1_000, 5_000))?;
        self.groups.replicas.iter_mut().for_each(|replica| replica.start(&self.outside));
        self.await_groups("after a power cut")
    }

    /// No slave may take over, because the group is paused or all are excluded.
    fn restart_master_under_directive(&mut self, group: &Name, dice: &mut Dice) -> Result<(), String> {
        let Some(master) = self.master_of(group) else { return Ok(()) };
        let exclusions =
            self.table().controlled_group(group).replicas.keys().map(|id| Directive::Exclude(*id)).collect();
        for directive in if dice.chance(50) { vec![Directive::Pause] } else { exclusions } {
            self.maintain(self.leader(), group.clone(), directive, false);
        }
        self.calm(OBSERVE_FOR)?;
        self.groups.replicas[master].die(true);
        self.calm(dice.ms(1_000, 5_000))?;
        self.groups.replicas[master].start(&self.outside);
        self.calm(3 * OBSERVE_FOR)?;
        self.await_groups("after a restart under a directive")
    }

    /// Kills a master whose slaves are alive but have left the set. The group must wait for it.
    fn kill_only_copy(&mut self, group: &Name) -> Result<(), String> {
        let Some(master) = self.master_of(group) else { return Ok(()) };
        let until = self.now + SET_SHRINKS_WITHIN + OBSERVE_FOR;
        for replica in self.groups.replicas.iter_mut().filter(|replica| replica.shared.group == *group) {
            replica.stall_until(until);
        }
        self.calm(SET_SHRINKS_WITHIN)?;
        self.groups.replicas[master].die(true);
        self.calm(OBSERVE_FOR)?;
        self.groups.replicas[master].start(&self.outside);
        self.await_groups("after the only copy returned")
    }
}
