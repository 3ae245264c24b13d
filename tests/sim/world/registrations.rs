//! A registration that reaches a working majority succeeds, although the leader hangs.

use super::World;
use super::maintenance::SETTLES_WITHIN;
use crate::brokers::Broker;
use crate::failures::missed_bound;
use std::time::Duration;

/// Shorter than the brokers' timeouts.
const HANGS_FOR: Duration = Duration::from_millis(2_500);
/// A node may refuse writes once it has had no leader for a second. It keeps the old one for at least an election
/// timeout.
const ELECTED_WITHIN: Duration = Duration::from_millis(1_200);

impl World {
    pub(super) fn change_topics_while_the_leader_hangs(&mut self) -> Result<(), String> {
        self.nodes.iter().for_each(|node| node.disk.set_steady(true));
        let lost_permille = std::mem::take(&mut self.network.lock().conditions.lost_permille);
        self.calm(SETTLES_WITHIN)?;
        let (leader, began) = (self.leader(), self.now);
        self.log(|| format!("node {leader} hangs"));
        self.node(leader).paused_until = began + HANGS_FOR;
        self.brokers.iter().for_each(Broker::change_topic);
        self.calm(ELECTED_WITHIN)?;
        let is_replaced = self.leader() != leader;
        self.calm(HANGS_FOR - ELECTED_WITHIN)?;
        self.network.lock().conditions.lost_permille = lost_permille;
        self.nodes.iter().for_each(|node| node.disk.set_steady(false));
        if !is_replaced {
            return Ok(());
        }
        let mut observed = self.record.lock();
        observed.occurred("topic changes under a hung leader");
        let mut failures = observed.failed_registrations.iter();
        match failures.find(|(sent, node, _)| *sent >= began && *node != leader) {
            Some((sent, node, remark)) => Err(missed_bound(format!(
                "node {node} has a working majority, but failed a registration of {sent:?}: {remark}"
            ))),
            None => Ok(()),
        }
    }
}
