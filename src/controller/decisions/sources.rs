//! The address from which a slave copies its log. A slave reads it from the reply to each of its registrations, and
//! keeps dialing it. While a group has no master, its slaves are parked at an address where nothing listens. Otherwise,
//! if the master returned with a shorter log, they would cut their own before anyone had compared the logs.

use super::step_down;
use std::collections::BTreeMap;
use storage::RouteInfo;
use storage::command::{MASTER_ID, Name};
use storage::controller::GroupPhase;

/// The address for parked slaves, at which nothing can listen. An empty address would not do: in a binary header, Java
/// reads it as absent.
const NOWHERE: &str = "127.0.0.1:0";

/// The replication address that each replica has last registered at this node, by broker name and the replica's address.
#[derive(Debug, Default)]
pub(in crate::controller) struct Sources(BTreeMap<(Name, Name), Name>);

impl Sources {
    /// Takes a registration that the tables have accepted. Returns a slave's source, unless the routes have the right one.
    pub(in crate::controller) fn registered(
        &mut self,
        table: &RouteInfo,
        broker: &Name,
        address: &Name,
    ) -> Option<Name> {
        let live = table.registered_at(broker, address).filter(|_| is_recorded(table, broker, address))?;
        if let Some(own) = &live.ha_address
            && self.0.insert((broker.clone(), address.clone()), own.clone()).is_none()
        {
            self.0.retain(|(broker, address), _| is_recorded(table, broker, address));
        }
        let group = table.controlled_group(broker);
        if live.id == MASTER_ID
            || group.master_address() == Some(address)
            || group.phase != GroupPhase::Active
        {
            return None;
        }
        let Some(master) = group.master_address() else {
            // Park the slaves, except during a step-down, when the winner is still copying from the former master.
            return step_down::leaver(&group).is_none().then(|| NOWHERE.into());
        };
        // While the routes have no master, return the recorded master's last known replication address. A master that
        // returns is elected before it registers, and a parked slave would not ask again for 30 s.
        let is_routed = table.group(broker).is_some_and(|routed| routed.master().is_some());
        self.0.get(&(broker.clone(), master.clone())).filter(|_| !is_routed).cloned()
    }
}

fn is_recorded(table: &RouteInfo, broker: &str, address: &Name) -> bool {
    table.controlled_group(broker).replicas.values().any(|replica| replica.address == *address)
}
