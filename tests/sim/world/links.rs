//! Links that fail while heartbeats get through: they are reported, and a leader behind them gives way.

use super::World;
use super::maintenance::SETTLES_WITHIN;
use crate::dice::Dice;
use crate::failures::missed_bound;
use crate::network::Filter;
use raft::{AlertKey, NodeId};
use std::time::Duration;

const NOTICED_WITHIN: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl World {
    pub(super) fn filter_calls_to_the_leader(&mut self, dice: &mut Dice) -> Result<(), String> {
        self.calm(SETTLES_WITHIN)?;
        let (leader, deadline) = (self.leader(), self.now + NOTICED_WITHIN);
        let filter = dice.pick(&[Filter::DropsAll, Filter::DropsLargePackets]).unwrap();
        let others: Vec<_> = self.others(leader).collect();
        self.log(|| format!("a filter in front of node {leader} {filter:?}"));
        others.iter().for_each(|other| self.network.filter(*other, leader, filter));
        while self.leader() == leader || !others.iter().all(|other| self.reports_link(*other, leader)) {
            if self.now > deadline {
                return Err(missed_bound(format!(
                    "node {leader} still leads, or its links are not reported: {filter:?}"
                )));
            }
            self.calm(POLL_INTERVAL)?;
        }
        self.record.occurred("unusable leader");
        self.network.heal();
        Ok(())
    }

    fn reports_link(&mut self, from: NodeId, to: NodeId) -> bool {
        self.node(from)
            .alerts()
            .iter()
            .any(|alert| matches!(AlertKey::decode(&alert.key), AlertKey::LinkTo { node, .. } if node == to))
    }
}
