//! A leader whose process ends is replaced within its lease. One that only seems to have ended stays.

use super::World;
use super::maintenance::SETTLES_WITHIN;
use crate::dice::Dice;
use crate::failures::missed_bound;
use crate::network::Conditions;
use std::time::Duration;

/// About 25 messages in a row. The lease and the shortest election timeout add up to 750 ms.
const REPLACED_WITHIN: Duration = Duration::from_millis(300);
const RECONNECTED_WITHIN: Duration = Duration::from_millis(1_200);

impl World {
    pub(super) fn kill_leader_after_false_alarms(&mut self, dice: &mut Dice) -> Result<(), String> {
        let fast = Conditions { delay_max_ms: 6, lost_permille: 0 };
        let conditions = std::mem::replace(&mut self.network.lock().conditions, fast);
        self.nodes.iter().for_each(|node| node.disk.set_steady(true));
        self.calm(SETTLES_WITHIN)?;
        let (leader, term) = (self.leader(), self.highest_term());

        // Each follower in turn, so that an alarm that leaves a trace adds up to a majority.
        for follower in self.others(leader) {
            self.network.reject(leader, follower);
            self.outlast("a rejecting firewall", dice.ms(10, 1_000), term)?;
        }
        for node in self.record.nodes() {
            self.others(node).for_each(|other| self.network.reject(node, other));
        }
        self.outlast("the restart of a proxy", dice.ms(10, 150), term)?;

        self.node(leader).kill();
        self.calm(REPLACED_WITHIN)?;
        if self.leaders().next().is_none() || !self.put(self.leader(), "succession", "done")? {
            return Err(missed_bound(format!(
                "node {leader} was killed, and not replaced within {REPLACED_WITHIN:?}"
            )));
        }
        self.record.occurred("early election");
        let now = self.now;
        self.node(leader).start(now);
        self.nodes.iter().for_each(|node| node.disk.set_steady(false));
        self.network.lock().conditions = conditions;
        Ok(())
    }

    fn outlast(&mut self, fault: &str, duration: Duration, term: Option<u64>) -> Result<(), String> {
        self.calm(duration)?;
        self.network.heal();
        self.calm(RECONNECTED_WITHIN)?;
        if self.highest_term() != term {
            return Err(format!("{fault} caused an election in {duration:?}"));
        }
        Ok(())
    }

    pub(super) fn highest_term(&self) -> Option<u64> {
        self.nodes.iter().filter_map(|node| node.node()).map(|node| node.stored_term()).max()
    }
}
