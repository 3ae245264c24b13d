//! In every table, id 0 of a controlled group belongs to the elected master or to nobody. While a group has no
//! master, a member of its SyncStateSet may keep the route. A restored group learns its master from the routes.

use storage::RouteInfo;
use storage::controller::GroupPhase;

pub(crate) fn check(table: &RouteInfo) -> Result<(), String> {
    for (name, group) in table.controlled_groups() {
        let Some(routed) = table.group(name).and_then(|routed| routed.master()) else { continue };
        let is_entitled = match group.master_address() {
            Some(master) => master == routed,
            None => group.sync_state_set.iter().any(|id| group.address(*id) == Some(routed)),
        };
        if !is_entitled && !matches!(group.phase, GroupPhase::Restored { .. }) {
            let at = table.revision();
            return Err(format!("{routed} has id 0 of {name} at {at:?}, but the controller has {group:?}"));
        }
    }
    Ok(())
}
