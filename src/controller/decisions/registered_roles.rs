//! The role that each election's winner has registered with at this node. The node tracks it because the tables cannot
//! always tell: they list the winner as the master from its election on, they refuse its registrations as a slave, and
//! its first registration as the master may change nothing in them.

use super::observed::{Observed, RegisteredRole};
use std::collections::BTreeMap;
use storage::command::Name;

/// A broker registers at least every 60 s.
const REGISTERED_WITHIN_MS: u64 = 90_000;

/// The role that each winner has registered with, and the master epoch in which it did, by broker name.
#[derive(Debug, Default)]
pub(in crate::controller) struct RegisteredRoles(BTreeMap<Name, (i32, RegisteredRole)>);

impl RegisteredRoles {
    /// Notes a registration of the broker at `address`.
    pub(in crate::controller) fn note(&mut self, seen: &Observed<'_>, address: &Name, role: RegisteredRole) {
        let (group, table) = (&*seen.group, seen.table);
        let is_open = group.master_address() == Some(address)
            && group.master.is_some_and(|master| !seen.has_registered_role(master));
        // Once the winner has registered as the master, ignore its registrations as a slave. A master does not become a
        // slave within its epoch, so they were delayed.
        if is_open && ![Some(role), Some(RegisteredRole::Master)].contains(&self.heard(seen)) {
            self.0.retain(|broker, (epoch, _)| {
                let group = table.controlled_group(broker);
                !group.is_absent() && group.master_epoch == *epoch
            });
            self.0.insert(seen.broker.clone(), (group.master_epoch, role));
        }
    }

    pub(in crate::controller) fn of(&self, seen: &Observed<'_>, unix_ms: u64) -> Option<RegisteredRole> {
        let group = &*seen.group;
        // If this node has seen no registration of the winner, as after a restart, presume that the winner is the
        // master once its set has grown and `REGISTERED_WITHIN_MS` has passed. A grown set alone is no proof, because a
        // winner that stayed a slave proposes sets too. But that slave would have registered by now.
        let is_presumed = group.sync_state_set.len() > 1
            && group
                .notes
                .elected
                .is_none_or(|at| unix_ms >= at.unix_ms.saturating_add(REGISTERED_WITHIN_MS));
        self.heard(seen).or(is_presumed.then_some(RegisteredRole::Master))
    }

    /// Returns the role that the winner has registered with in the current epoch. Unlike `of`, it presumes nothing.
    pub(in crate::controller) fn heard(&self, seen: &Observed<'_>) -> Option<RegisteredRole> {
        self.0.get(seen.broker).filter(|(epoch, _)| *epoch == seen.group.master_epoch).map(|(_, role)| *role)
    }
}
