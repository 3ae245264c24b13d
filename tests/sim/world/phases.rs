//! The phases of a run, in order.

use super::freezes::Disturbance;
use super::restore::is_restored;
use super::{GUARD_WINDOW, HANGING_BROKER, Outcome, VANISHING_BROKER, World};
use crate::brokers::Broker;
use crate::controlled::{ReplicaFaults, has_controller};
use crate::dice::Dice;
use crate::failures::missed_bound;
use crate::faults::Faults;
use crate::invariants::dead_leave::{DeathKind, SETTLE_TIME};
use crate::invariants::one_process::ALERT_DURATION;
use crate::invariants::{guard_keeps, progress, topics};
use crate::runbooks::{Runbook, Task};
use crate::{clients, operator};
use raft::NodeId;
use std::time::Duration;
use storage::route_info::BrokerKey;
use tokio::sync::oneshot::error::TryRecvError;

/// Time limit for bootstrapping the cluster.
const BOOTSTRAP_MAX: Duration = Duration::from_secs(15);
/// The fault phase is this much longer with the controller, so that faults can follow a failover.
const CONTROLLER_FAULTS_FOR: Duration = Duration::from_secs(6);
/// Time limit for progress after the last fault, in addition to the longest broker timeout.
const PROGRESS_WITHIN: Duration = Duration::from_secs(12);
/// How long the run continues without faults after that.
const CALM_FOR: Duration = Duration::from_secs(2);
/// How long leader churn lasts: a little longer than it takes to detect a vanished host.
const VANISH_DETECTED_WITHIN: Duration = Duration::from_secs(14);
/// Extra time during leader churn.
const TRANSFER_MARGIN: Duration = Duration::from_secs(1);
/// After this time, the other nodes have purged the entries that a stopped node would need next.
const LOG_PURGED_AFTER: Duration = Duration::from_secs(5);
/// Time for all nodes to learn that a process is fenced, and for clients to complete a write.
const LEARNED_WITHIN: Duration = Duration::from_secs(6);
/// Time limit for removing a broker that died within a second of the leader.
const DIED_TOGETHER_WITHIN: Duration = Duration::from_secs(5);
const KILL_INTERVAL_MS: (u64, u64) = (4_500, 6_000);
const RESTART_DELAY_MS: (u64, u64) = (100, 500);

impl World {
    pub(super) fn phases(&mut self, seed: u64) -> Result<Outcome, String> {
        self.bootstrap(seed)?;
        if self.is_distant() {
            self.write_without_failures()?;
        }
        self.faults(seed)?;
        let longest = self.brokers.iter().map(|broker| broker.timeout).max().unwrap_or_default();
        let limit = PROGRESS_WITHIN + longest + self.record.lock().dead.extra_time;
        self.await_progress("after the faults", limit)?;
        self.await_topics("after the faults", limit)?;
        let backup = self.table();
        self.fail_masters(seed)?;
        let can_spare_one = self.roster().newest_voters().len() >= 3;
        // A separate random stream, so that these phases do not shift the draws of the later ones.
        let mut dice = Dice::of(seed, "older copy", 0);
        if dice.chance(25) && can_spare_one {
            self.restore_older_copy(&mut dice, limit)?;
        }
        if dice.chance(30) && can_spare_one {
            self.depose_leader_within_its_lease(limit)?;
        }
        if dice.chance(30) {
            self.nodes[0].repeat_old_removals();
            self.calm(CALM_FOR / 2)?;
        }
        if dice.chance(25) && can_spare_one {
            self.stop_leader_beside_a_drained_node(&mut dice)?;
            self.await_progress("after a graceful stop", limit)?;
        }
        if dice.chance(20) && can_spare_one && !self.is_distant() {
            self.kill_leader_after_false_alarms(&mut dice)?;
            self.await_progress("after an early election", limit)?;
        }
        if dice.chance(15) && can_spare_one && !self.has_hanging_broker {
            self.filter_calls_to_the_leader(&mut dice)?;
            self.await_progress("after a leader gave way", limit)?;
        }
        if dice.chance(25) && can_spare_one {
            self.change_topics_while_the_leader_hangs()?;
            self.await_progress("after the leader hung", limit)?;
        }
        if dice.chance(40) {
            // A slave's change would make the nodes look at its master again.
            for master in self.brokers.iter().step_by(2) {
                master.change_during_registration(self.now, dice.chance(30), &self.outside);
            }
            self.calm(2 * CALM_FOR)?;
            self.await_topics("after old tables under new versions", limit)?;
        }
        let mut edits = Dice::of(seed, "edited settings", 0);
        if edits.chance(10) && can_spare_one && !self.has_hanging_broker {
            self.restart_with_edited_settings(&mut edits, limit)?;
        }
        if self.has_hanging_broker {
            self.kill_leaders_while_broker_hangs(limit)?;
        }
        if self.many_snapshots && self.dice.chance(50) {
            self.lead_after_installing_snapshot(limit)?;
        }
        if self.dice.chance(25) && can_spare_one {
            self.kill_broker_and_leader(limit)?;
        }
        if self.changing_leaders {
            self.record.lock().dead.extra_time += TRANSFER_MARGIN;
            self.next_transfer = Some(self.now);
        }
        if self.dice.chance(15) {
            self.await_trusted_disconnects()?;
        }
        self.record.lock().notices.calm(Some(self.now));
        self.brokers[0].die(self.now, true);
        self.brokers[usize::try_from(VANISHING_BROKER).unwrap()].die(self.now, false);
        // The first change is lost, unless a full registration brings it.
        (0..2).for_each(|_| self.brokers[2].change_topic());
        self.calm(if self.next_transfer.is_some() { VANISH_DETECTED_WITHIN } else { CALM_FOR })?;
        // Stop the churn: a silent broker can only expire, and leader changes within the grace period keep
        // extending its lease.
        self.next_transfer = None;
        self.await_progress("at the end", limit)?;
        self.await_topics("at the end", limit)?;
        self.await_groups("at the end")?;
        if is_restored(seed) {
            self.restore(seed, &backup, limit)?;
        } else if let Some(disturbance) = Disturbance::of(seed) {
            self.freeze_a_broker(seed, disturbance, limit)?;
        }
        self.fall_quiet(seed, limit)?;
        // The controlled groups would count toward the guard's share.
        if self.guarded && !has_controller(seed) {
            self.kill_all_brokers()?;
        }
        Ok(self.outcome())
    }

    fn outcome(&self) -> Outcome {
        let observed = self.record.lock();
        Outcome {
            occurrences: observed.occurrences.clone(),
            trace: observed.trace,
            simulated: self.now,
            applied: observed.applied,
            removals: observed.removals,
            writes: observed.acknowledged.writes,
            notices: observed.notices.count(),
            due_notices: observed.notices.due(),
            routes: observed.routes.checked,
            increments: observed.newest.increments,
            drained_lookups: observed.drained_lookups,
            mapped_lookups: observed.mapped_lookups,
            has_controller: !self.groups.names.is_empty(),
            elections: observed.elections.counts,
            messages: observed.in_sync.count,
        }
    }

    pub(super) fn bootstrap(&mut self, seed: u64) -> Result<(), String> {
        for node in &mut self.nodes {
            node.start(self.now);
        }
        for client in 0..3 {
            self.users.push(clients::start(client, &self.outside, seed, &self.network, &self.record));
        }
        self.users.push(operator::start(&self.outside, seed, &self.network, &self.record));
        for broker in &mut self.brokers {
            broker.start(self.now, &self.outside, &self.network, &self.record);
        }
        for replica in &mut self.groups.replicas {
            replica.start(&self.outside);
        }
        let sources = self.groups.inherit();
        self.await_progress("after bootstrap", BOOTSTRAP_MAX)?;
        if !sources.is_empty() {
            return self.import(sources);
        }
        self.await_groups("after bootstrap")
    }

    fn faults(&mut self, seed: u64) -> Result<(), String> {
        let mut faults = Faults::new(seed);
        let mut replica_faults = ReplicaFaults::new(seed);
        let mut runbook = Task::of(seed).map(|task| Runbook::new(task, Dice::of(seed, "runbook", 0), self));
        let longer = if has_controller(seed) { CONTROLLER_FAULTS_FOR } else { Duration::ZERO };
        let end = self.now + self.dice.ms(4_000, 16_000) + longer;
        while self.now < end.max(faults.extends_until()) {
            if self.now < end {
                faults.step(self, runbook.as_ref().is_some_and(Runbook::is_changing));
            } else {
                faults.run_due_actions(self);
            }
            replica_faults.step(self);
            runbook.iter_mut().for_each(|runbook| runbook.step(self));
            self.step()?;
        }
        faults.end(self);
        replica_faults.end(self);
        runbook.map_or(Ok(()), |runbook| self.finish(runbook))
    }

    /// Runs until no node has recently been partitioned or paused. Gives up after a minute, since that may
    /// never happen if leaders keep being killed.
    fn await_trusted_disconnects(&mut self) -> Result<(), String> {
        self.calm(SETTLE_TIME)?;
        let latest = self.now + Duration::from_secs(60);
        while self.now < latest && !self.record.lock().reachability.disconnects_are_trusted(self.now) {
            self.step()?;
        }
        Ok(())
    }

    /// Runs without faults.
    pub(super) fn calm(&mut self, duration: Duration) -> Result<(), String> {
        let end = self.now + duration;
        while self.now < end {
            self.step()?;
        }
        Ok(())
    }

    /// A node learns about a broker only from a snapshot and becomes leader. Then the broker dies.
    fn lead_after_installing_snapshot(&mut self, limit: Duration) -> Result<(), String> {
        let node = self.dice.pick(&self.record.nodes()).unwrap();
        self.node(node).kill();
        self.brokers[3].die(self.now, true);
        self.brokers[3].change_address();
        self.calm(Duration::from_secs(1))?;
        self.brokers[3].start(self.now, &self.outside, &self.network, &self.record);
        self.calm(LOG_PURGED_AFTER)?;
        let now = self.now;
        self.node(node).start(now);
        self.await_progress("after a snapshot install", limit)?;
        for other in &self.nodes {
            other.transfer_leadership_to(node);
        }
        let leads_for = self.dice.ms(0, 1_500);
        self.calm(leads_for)?;
        let closes_connections = self.dice.chance(50);
        self.brokers[3].die(self.now, closes_connections);
        self.await_progress("after a snapshot install and a broker's death", limit)
    }

    /// Starts a node on an older copy of its data directory. The others must refuse it and carry on. Once its
    /// newest directory is restored, it must be a normal member again.
    fn restore_older_copy(&mut self, dice: &mut Dice, limit: Duration) -> Result<(), String> {
        let node = dice.pick(&self.record.nodes()).unwrap();
        self.node(node).kill();
        let older = self.node(node).copy_disk();
        self.restart(node, dice)?;
        self.await_progress("after a copy was made", limit)?;
        self.calm(dice.ms(1_000, 3_000))?;
        self.await_progress("before an older copy is restored", limit)?;
        self.node(node).kill();
        let newest = self.node(node).copy_disk();
        self.node(node).restore_disk(&older);
        self.older_copy = Some(node);
        // Restart the node in isolation, so that its boot count overtakes the highest one that its peers have
        // seen.
        let overtakes = dice.chance(50);
        if overtakes {
            self.cut_off(node);
            for _ in 0..3 {
                self.restart(node, dice)?;
                self.calm(dice.ms(300, 600))?;
                self.node(node).kill();
            }
            self.network.heal();
        }
        self.log(|| format!("node {node} runs on an older copy (boot count overtakes: {overtakes})"));
        let written = self.record.lock().acknowledged.writes;
        self.restart(node, dice)?;
        let end = self.now + limit;
        while self.node(node).fenced_reason().is_none() {
            if self.now > end {
                return Err(format!("node {node} runs on an older copy but was not fenced"));
            }
            self.step()?;
        }
        // The node must stay fenced across a restart, and all other nodes must learn that it is fenced.
        self.node(node).kill();
        self.restart(node, dice)?;
        self.calm(LEARNED_WITHIN)?;
        if self.record.lock().acknowledged.writes == written {
            return Err(format!("nothing was written while node {node} ran on an older copy"));
        }
        self.node(node).kill();
        self.node(node).restore_disk(&newest);
        self.restart(node, dice)?;
        self.older_copy = None;
        self.refusals_count_from = self.now + ALERT_DURATION;
        self.await_progress("after the newest directory was restored", limit)
    }

    /// Followers that take their leader for dead elect another before its lease expires. The old leader must not
    /// acknowledge a write then, even one that is a no-op on its own table.
    fn depose_leader_within_its_lease(&mut self, limit: Duration) -> Result<(), String> {
        const KEY: &str = "lease";
        let old = self.leader();
        self.put(old, KEY, "old")?;
        let others = self.others(old);
        others.clone().for_each(|node| self.network.reject(old, node));
        self.step()?;
        if self.put(others.max().unwrap(), KEY, "new")? && self.put(old, KEY, "old")? {
            return Err(format!("node {old} acknowledged a write without a quorum"));
        }
        self.network.heal();
        self.await_progress("after a leader was deposed within its lease", limit)
    }

    /// Returns whether the write was acknowledged.
    pub(super) fn put(&mut self, node: NodeId, key: &str, value: &str) -> Result<bool, String> {
        let mut outcome = self.node(node).put(key, value);
        loop {
            match outcome.try_recv() {
                Err(TryRecvError::Empty) => self.step()?,
                outcome => return Ok(outcome == Ok(true)),
            }
        }
    }

    /// Restarts a node after a short downtime, so that its last responses are attributed to the previous
    /// process.
    pub(super) fn restart(&mut self, node: NodeId, dice: &mut Dice) -> Result<(), String> {
        self.calm(dice.ms(RESTART_DELAY_MS.0, RESTART_DELAY_MS.1))?;
        let now = self.now;
        self.node(node).start(now);
        Ok(())
    }

    /// Partitions a node from the other nodes, but not from brokers and clients.
    fn cut_off(&self, node: NodeId) {
        for other in self.others(node) {
            self.network.cut(node, other);
            self.network.cut(other, node);
        }
    }

    /// Kills a broker and the leader as if they shared a host. The survivors see the broker's connections
    /// close, and their next leader must remove it.
    fn kill_broker_and_leader(&mut self, limit: Duration) -> Result<(), String> {
        self.await_trusted_disconnects()?;
        let leader = self.leader();
        let broker_first = self.dice.chance(50);
        let between = self.dice.ms(0, 1_000);
        if !broker_first {
            self.node(leader).kill();
            self.calm(between)?;
        }
        let broker = &mut self.brokers[0];
        let mut keys: Vec<_> =
            broker.masters().map(|(master, version)| (master.key.clone(), version)).collect();
        let live_broker = |key: &BrokerKey| self.record.lock().living.brokers.get(key).cloned();
        keys.retain(|(key, version)| {
            live_broker(key).is_some_and(|live| live.has_registered_except_at(*version, leader))
        });
        broker.die(self.now, true);
        let died = self.now;
        let mut closed = Vec::new();
        for key in broker.keys() {
            let dead = &mut self.record.lock().dead;
            if !keys.iter().any(|(known, _)| *known == key) {
                // Only the leader got the broker's last registration, so the survivors must wait for its timeout.
                dead.deaths.entry(key).and_modify(|death| death.kind = DeathKind::Silent);
            } else if dead.closed_its_connections(&key) {
                closed.push(key);
            }
        }
        if broker_first {
            self.calm(between)?;
            self.node(leader).kill();
        }
        let latest = died + DIED_TOGETHER_WITHIN + self.record.lock().dead.extra_time;
        while self.others(leader).any(|node| closed.iter().any(|key| self.record.lock().has(node, key))) {
            if self.now > latest {
                return Err(missed_bound(format!(
                    "{closed:?} died with the leader at {died:?} but is still registered"
                )));
            }
            self.step()?;
        }
        let now = self.now;
        self.node(leader).start(now);
        self.await_progress("after a broker and the leader died together", limit)
    }

    /// Hangs a broker, then kills each new leader until the broker has been removed.
    fn kill_leaders_while_broker_hangs(&mut self, limit: Duration) -> Result<(), String> {
        let broker = usize::try_from(HANGING_BROKER).unwrap();
        self.brokers[broker].hang(self.now);
        let end = self.now + 3 * self.brokers[broker].timeout;
        while self.now < end && progress::check(&self.nodes, &self.record.lock()).is_err() {
            let interval = self.dice.ms(KILL_INTERVAL_MS.0, KILL_INTERVAL_MS.1);
            let down = self.dice.ms(RESTART_DELAY_MS.0, RESTART_DELAY_MS.1);
            self.calm(interval)?;
            let leader = self.leader();
            self.node(leader).kill();
            self.calm(down)?;
            let now = self.now;
            self.node(leader).start(now);
        }
        self.await_progress("after leaders were killed", limit)
    }

    /// Kills all brokers at once. The guard must keep some of them, at least until their timeouts.
    fn kill_all_brokers(&mut self) -> Result<(), String> {
        // No earlier removal may be in the guard's window.
        let last_removal = self.record.lock().last_removal.values().max().copied().unwrap_or_default();
        self.calm((last_removal + GUARD_WINDOW + Duration::from_secs(2)).saturating_sub(self.now))?;
        self.await_progress("before all brokers vanish", PROGRESS_WITHIN)?;
        for broker in &mut self.brokers {
            broker.die(self.now, true);
        }
        self.calm(Duration::from_secs(2))?;
        guard_keeps::check(&self.record.lock(), self.brokers.iter().map(Broker::count).sum())?;
        self.release(self.nodes[0].id);
        self.calm(CALM_FOR / 2)
    }

    /// Steps until the progress check passes, or fails after `within`.
    pub(super) fn await_progress(&mut self, when: &str, within: Duration) -> Result<(), String> {
        self.await_check(when, within, |world| progress::check(&world.nodes, &world.record.lock()))
    }

    pub(super) fn await_topics(&mut self, when: &str, within: Duration) -> Result<(), String> {
        self.await_check(when, within, |world| topics::check_converged(&world.brokers, &world.table()))
    }

    pub(super) fn await_check(
        &mut self,
        when: &str,
        within: Duration,
        check: impl Fn(&Self) -> Result<(), String>,
    ) -> Result<(), String> {
        let begin = self.now;
        loop {
            self.step()?;
            match check(self) {
                Ok(()) => return Ok(()),
                Err(missing) if self.now > begin + within => {
                    return Err(missed_bound(format!("no progress {when} within {within:?}: {missing}")));
                }
                Err(_) => {}
            }
        }
    }
}
