//! Faults of a controlled group in an otherwise undisturbed cluster, each with what the manual promises for it.

use super::World;
use crate::dice::Dice;
use crate::invariants::failover;
use crate::node::SimNode;
use raft::AlertKey;
use raft_namesrv::test_kit;
use std::time::Duration;
use storage::command::Name;

/// What must occur in the fixed seeds.
pub(crate) const OCCURRENCES: [&str; 5] =
    [PROXY_RESTARTS, PROXY_HANGS, STUCK_WINNER, SHORT_MEMBER, LAGGING_SLAVE];
const PROXY_RESTARTS: &str = "restarted proxy";
const PROXY_HANGS: &str = "hanging proxy";
const STUCK_WINNER: &str = "winner that stays a slave";
const SHORT_MEMBER: &str = "member without confirmed messages";
const LAGGING_SLAVE: &str = "lagging slave with default settings";

/// A heartbeat is sent and has arrived within this time.
const HEARD_WITHIN: Duration = Duration::from_millis(2_500);

impl World {
    pub(super) fn check_promises(&mut self, group: &Name, seed: u64) -> Result<(), String> {
        let mut dice = Dice::of(seed, "promises", 0);
        // Few seeds have RocketMQ's defaults, so all of those check the failover.
        let has_defaults = self.groups.members(group).any(|replica| !replica.state().asks_to_wait());
        match dice.within(0, 6) {
            _ if has_defaults => self.drop_slaves_unannounced(group, &mut dice),
            0 => self.disturb_proxy(group, false, &mut dice),
            1 => self.disturb_proxy(group, true, &mut dice),
            2 => self.fail_promotion(group),
            _ => self.drop_slaves_unannounced(group, &mut dice),
        }
    }

    fn indexes_of(&self, group: &Name) -> Vec<usize> {
        let ids = self.groups.members(group).filter_map(|replica| replica.state().id).collect::<Vec<_>>();
        ids.into_iter().filter_map(|id| self.groups.position(group, id)).collect()
    }

    /// All replicas lose their connections and get them back, in any order. The master must stay.
    fn disturb_proxy(&mut self, group: &Name, hangs: bool, dice: &mut Dice) -> Result<(), String> {
        let before = self.record.lock().epochs.newest(group);
        let mut left = self.indexes_of(group);
        let back = self.now + Duration::from_millis(200) + dice.ms(0, 8_000);
        while let Some(index) = dice.pick(&left) {
            left.retain(|other| *other != index);
            if hangs {
                for node in self.record.nodes() {
                    self.groups.replicas[index].cut_from(node, true, back);
                }
            } else {
                self.groups.replicas[index].close_connections(back + dice.ms(0, 1_000));
            }
            self.calm(dice.ms(0, 50))?;
        }
        self.calm(back.saturating_sub(self.now))?;
        self.network.heal();
        self.calm(self.groups.timeout)?;
        self.record.occurred(if hangs { PROXY_HANGS } else { PROXY_RESTARTS });
        let after = self.record.lock().epochs.newest(group);
        if after.master_epoch != before.master_epoch {
            return Err(format!("a fault of the proxy (hangs: {hangs}) turned {before:?} into {after:?}"));
        }
        self.await_groups("after a fault of the proxy")
    }

    /// The winner of a switchover stays a slave. The command must fail, and the nodes must raise an alert.
    fn fail_promotion(&mut self, group: &Name) -> Result<(), String> {
        let Some(winner) = self.slave_of(group) else { return Ok(()) };
        self.groups.replicas[winner].state().fail_next_promotion();
        let (name, id, leader) = (group.clone(), self.groups.replicas[winner].state().id, self.leader());
        let reply = self
            .node(leader)
            .ask(move |running| async move { test_kit::elect(&running, &name, id, false).await });
        let Some(reply) = reply else { return Err("the leader is down".into()) };
        let result = self.await_reply(reply)?;
        if self.master_of(group) == Some(winner) {
            if let Ok(done) = result {
                return Err(format!(
                    "the winner of {group} is still a slave, but the switchover returned {done:?}"
                ));
            }
            while self.is_election_ahead_of_all_clocks(group) {
                self.calm(Duration::from_secs(1))?;
            }
            self.await_alert(&AlertKey::NoMaster)?;
            self.record.occurred(STUCK_WINNER);
        }
        self.groups.replicas[winner].die(true);
        self.groups.replicas[winner].start(&self.outside);
        self.await_groups("after a winner that stayed a slave was restarted")
    }

    /// A leader that has yet to notice its wrong clock can record an election in the future.
    fn is_election_ahead_of_all_clocks(&self, group: &Name) -> bool {
        let now = self.nodes.iter().filter_map(SimNode::node).map(|node| node.runtime().unix_ms()).max();
        let elected = self.table().controlled_group(group).notes.elected;
        now.zip(elected).is_some_and(|(now, elected)| now < elected.unix_ms)
    }

    fn await_alert(&mut self, key: &AlertKey) -> Result<(), String> {
        for _ in 0..20 {
            let mut alerts = self.nodes.iter().flat_map(SimNode::all_alerts);
            if alerts.any(|alert| AlertKey::decode(&alert.key) == *key) {
                return Ok(());
            }
            self.calm(Duration::from_secs(1))?;
        }
        Err(format!("no node raises the alert {key}"))
    }

    /// The master goes on without slaves, cannot tell the controller, and dies. A winner may lack what it had confirmed only
    /// if that is reported, and the group has not asked to wait. Such a group must not need its master again.
    fn drop_slaves_unannounced(&mut self, group: &Name, dice: &mut Dice) -> Result<(), String> {
        let Some(master) = self.master_of(group) else { return Ok(()) };
        let mut slaves = self.indexes_of(group);
        slaves.retain(|index| *index != master);
        slaves.truncate(if dice.chance(70) { slaves.len() } else { 1 });
        self.groups.replicas[master].state().lose_all_proposals();
        let until = self.now + 2 * HEARD_WITHIN;
        slaves.iter().for_each(|slave| self.groups.replicas[*slave].stall_until(until));
        self.calm(Duration::from_millis(600))?;
        slaves.iter().for_each(|slave| self.groups.replicas[*slave].state().break_link());
        self.calm(Duration::from_millis(400))?;
        let confirmed = self.groups.replicas[master].state().confirmed();
        self.calm(HEARD_WITHIN)?;
        let length = |world: &Self, index: usize| world.groups.replicas[index].state().store.log.len();
        let waits = self.groups.replicas[master].state().asks_to_wait();
        if slaves.iter().any(|slave| length(self, *slave) < confirmed) {
            self.record.occurred(if waits { SHORT_MEMBER } else { LAGGING_SLAVE });
        }
        let before = self.record.lock().epochs.newest(group);
        let unanswered = self.record.lock().unanswered_questions;
        self.groups.replicas[master].die(dice.chance(70));
        if !waits {
            self.await_successor(group, &before, master, self.groups.timeout + failover::ANSWERED_WITHIN)?;
        }
        let restart_at = self.now + dice.ms(2_000, 9_000);
        let latest = restart_at + self.groups.timeout;
        // A winner's log grows, so it is checked at once.
        while self.now < latest && self.master_of(group).is_none_or(|current| current == master) {
            if self.now >= restart_at {
                self.groups.replicas[master].start(&self.outside);
            }
            self.step()?;
        }
        if let Some(winner) = self.master_of(group).filter(|winner| length(self, *winner) < confirmed) {
            let has_asked = waits && self.record.lock().unanswered_questions <= unanswered;
            let is_reported = self.record.lock().elections.was_unclean[group];
            if has_asked || !is_reported {
                return Err(format!(
                    "replica {winner} of {group} won with {} of {confirmed} confirmed messages (reported: {is_reported})",
                    length(self, winner)
                ));
            }
        }
        self.groups.replicas[master].start(&self.outside);
        self.await_groups("after a master dropped its slaves and died")
    }
}
