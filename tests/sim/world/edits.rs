//! Nodes are killed, and come back with edited settings.

use super::World;
use crate::dice::Dice;
use raft::NodeId;
use raft_namesrv::test_kit::report_settings;
use std::time::Duration;
use storage::command::Lines;

/// It has no effect without `needWaitForService`.
const KEY: &str = "waitSecondsForService";

impl World {
    /// Two nodes get an edit. One restarts with it, and again with a correction, before the other restarts.
    pub(super) fn restart_with_edited_settings(
        &mut self,
        dice: &mut Dice,
        limit: Duration,
    ) -> Result<(), String> {
        self.record.occurred("edited settings");
        let mut voters = Vec::from_iter(self.roster().newest_voters().iter().copied());
        let early = dice.pick(&voters).unwrap();
        voters.retain(|id| *id != early);
        let late = dice.pick(&voters).unwrap();
        for node in [early, late] {
            self.report(node, "1", limit)?;
        }
        for (node, line, expected) in
            [(early, "2", "2"), (early, "3", "3"), (late, "2", "3"), (late, "4", "4")]
        {
            self.node(node).kill();
            self.restart(node, dice)?;
            self.await_check("after a restart with an edit", limit, |world| {
                let is_open = world.nodes.iter().any(|other| other.id == node && other.node().is_some());
                if is_open { Ok(()) } else { Err("the node has not started".to_owned()) }
            })?;
            self.report(node, line, limit)?;
            let values = self.table().setting_values();
            if values[KEY] != expected {
                return Err(format!(
                    "after node {node} has started with {KEY}={line}, the cluster has {}",
                    values[KEY]
                ));
            }
        }
        Ok(())
    }

    fn report(&mut self, node: NodeId, line: &str, limit: Duration) -> Result<(), String> {
        let lines = Lines::from([(KEY.into(), line.into())]);
        drop(self.node(node).ask(|running| report_settings(running, lines.clone())));
        self.await_check("with a node's settings", limit, |world| {
            let mut tables = world.nodes.iter().filter_map(|other| Some(other.node()?.table()));
            let is_known = tables.all(|table| table.given_to(node) == Some(&lines));
            if is_known { Ok(()) } else { Err("a node lacks the report".to_owned()) }
        })?;
        self.await_progress("after a report of settings", limit)
    }
}
