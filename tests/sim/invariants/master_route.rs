//! In every table, id 0 of a controlled group belongs to the elected master or to nobody. While a group has no
//! master, a member of its SyncStateSet may keep the route. A restored group learns its master from the routes.
//! While the controller is off, any broker can take id 0, and keeps it until that registration is replaced.

use std::collections::BTreeSet;
use storage::controller::GroupPhase;
use storage::{Position, RouteInfo};

#[derive(Default)]
pub(crate) struct MasterRoute {
    /// The registrations that took id 0 while the controller was off.
    unchecked: BTreeSet<Position>,
    /// The registrations that have had id 0 by right. Removing a dead replica from its group does not end them.
    entitled: BTreeSet<Position>,
}

impl MasterRoute {
    pub(crate) fn check(&mut self, table: &RouteInfo) -> Result<(), String> {
        for (name, group) in table.controlled_groups() {
            let Some(routed) = table.group(name).and_then(|routed| routed.master()) else { continue };
            let incarnation = table.registered_at(name, routed).unwrap().incarnation;
            let is_entitled = match group.master_address() {
                Some(master) => master == routed,
                None => {
                    self.entitled.contains(&incarnation)
                        || group.sync_state_set.iter().any(|id| group.address(*id) == Some(routed))
                }
            };
            self.entitled.extend(is_entitled.then_some(incarnation));
            if !is_entitled && !table.is_controller() {
                self.unchecked.insert(incarnation);
            }
            if !is_entitled
                && !self.unchecked.contains(&incarnation)
                && !matches!(group.phase, GroupPhase::Restored { .. })
            {
                let at = table.revision();
                return Err(format!(
                    "{routed} has id 0 of {name} at {at:?}, but the controller has {group:?}"
                ));
            }
        }
        Ok(())
    }
}
