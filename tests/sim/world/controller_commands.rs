//! An operator's commands to the controller.

use super::World;
use crate::controlled::State;
use crate::invariants::directives::Directives;
use raft::NodeId;
use raft_namesrv::test_kit;
use serde_json::Value;
use std::time::Duration;
use storage::command::{Change, Command, Name, Origin, UpdateSettings};
use storage::controller::GroupPhase;
use storage::directives::Directive;
use tokio::time::Instant;

const IMPORT_ATTEMPTS: usize = 10;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);

impl World {
    /// Imports the groups of another controller. Their brokers move over during the faults.
    pub(super) fn import(&mut self, sources: Vec<(Name, Value)>) -> Result<(), String> {
        for (group, source) in sources {
            for attempt in 1.. {
                let (group, source) = (group.clone(), source.clone());
                let reply = self.nodes[0]
                    .ask(|running| async move { test_kit::import(&running, &group, source).await });
                match self.await_reply(reply.unwrap())? {
                    Err(_) if attempt < IMPORT_ATTEMPTS => self.calm(COMMAND_TIMEOUT)?,
                    Err(why) => return Err(format!("an import failed: {why}")),
                    Ok(()) => break,
                }
            }
        }
        self.groups.move_controller(self.now);
        Ok(())
    }

    pub(crate) fn elect(&mut self, node: NodeId, group: Name, id: Option<i64>, force: bool) {
        self.log(|| format!("the operator elects {id:?} of {group} at node {node} (force: {force})"));
        self.node(node).ask(|running| async move { test_kit::elect(&running, &group, id, force).await });
    }

    pub(crate) fn maintain(&mut self, node: NodeId, group: Name, directive: Directive, is_undo: bool) {
        self.node(node).ask(move |running| async move {
            test_kit::maintain(&running, &group, directive, is_undo).await
        });
    }

    /// Withdraws all directives. Returns whether there were any.
    pub(crate) fn end_directives(&mut self) -> bool {
        let Some(table) = self.node(self.leader()).node().map(|node| node.table()) else { return false };
        let Directives(given) = Directives::of(&table);
        for (group, directive) in &given {
            self.maintain(self.leader(), group.clone(), *directive, true);
        }
        !given.is_empty()
    }

    pub(crate) fn switch_controller(&mut self, is_on: bool) {
        let properties = vec![("enableControllerInNamesrv".into(), is_on.to_string().into())];
        let command = Command {
            origin: Origin::default(),
            change: Change::UpdateSettings(UpdateSettings { properties }),
        };
        self.node(self.leader()).ask(|running| async move {
            running.node.propose(command, Instant::now() + COMMAND_TIMEOUT).await
        });
    }

    /// The controller takes a member's log for lost if it is empty, or shorter than the last winner's was. If the only
    /// member has restarted, it must also have as much of the last master's epoch as any other replica.
    fn shortest_trusted_log(&self, group: &Name) -> usize {
        let table = self.table();
        let recorded = table.controlled_group(group);
        let is_alone =
            recorded.sync_state_set.len() == 1 && recorded.notes.restarted == recorded.sync_state_set;
        let rivals = self.groups.members(group).filter(|_| is_alone);
        let is_member = |state: &State| state.id.is_some_and(|id| recorded.sync_state_set.contains(&id));
        let members = self.groups.members(group).map(|replica| replica.state()).filter(|it| is_member(it));
        let epoch = members.map(|state| state.store.shown_epoch()).fold(recorded.master_epoch - 1, i32::min);
        let lengths = rivals.filter_map(|replica| replica.state().store.length_in(epoch));
        let won_with = self.record.lock().elections.won_with.get(group).copied();
        lengths.chain(won_with).fold(1, usize::max)
    }

    /// Returns the master if it was adopted under a lower epoch than its own, and so ignores the controller.
    fn master_beyond_its_adoption(&self, group: &Name) -> Option<usize> {
        let adopted = self.table().controlled_group(group).notes.adopted_epoch?;
        self.master_of(group).filter(|master| self.groups.replicas[*master].state().master_epoch() > adopted)
    }

    /// Does what the manual says about stores that do not repair themselves. Returns whether there was one.
    pub(super) fn repair_stores(&mut self) -> bool {
        let mut has_acted = self.groups.clean_old_ids(&self.table(), self.leader(), &self.outside);
        has_acted |= self.groups.unblock(&self.outside);
        for group in self.groups.names.clone() {
            let is_restored = self.record.lock().elections.is_restored(&group);
            if let Some(master) = self.groups.seemingly_deposed(&group).filter(|_| is_restored) {
                self.elect(self.leader(), group, Some(master), true);
                has_acted = true;
                continue;
            }
            if let Some(master) = self.master_beyond_its_adoption(&group) {
                self.record.occurred("adoption under an earlier epoch");
                self.groups.replicas[master].die(true);
                self.groups.replicas[master].start(&self.outside);
                has_acted = true;
                continue;
            }
            let view = self.record.lock().epochs.newest(&group);
            let is_member = |id: Option<i64>| id.is_some_and(|id| view.set.contains(&id));
            let shortest = self.shortest_trusted_log(&group);
            let mut states = self.groups.members(&group).map(|replica| replica.state());
            let has_intact_member = states.any(|state| {
                is_member(state.id) && state.store.flaw.is_none() && state.store.log.len() >= shortest
            });
            drop(states);
            // Nothing else replaces the master of an imported group.
            let is_master_gone = self.table().controlled_group(&group).phase == GroupPhase::Imported
                && self.master_of(&group).is_none();
            if view.master.is_none() && !has_intact_member || is_master_gone {
                self.elect(self.leader(), group, None, true);
                has_acted = true;
                continue;
            }
            for replica in self.groups.replicas.iter_mut().filter(|replica| replica.shared.group == group) {
                if view.master.is_some() && replica.state().is_stuck() && replica.state().id != view.master {
                    self.record.occurred("wiped store");
                    replica.die(true);
                    replica.state().store.wipe();
                    replica.start(&self.outside);
                    has_acted = true;
                }
            }
        }
        has_acted
    }
}
