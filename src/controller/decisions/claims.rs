//! The role that each winner has registered with at this node. The tables cannot always tell: they list the winner as
//! the master from its election on, they refuse its registrations as a slave, and its first one as the master may
//! change nothing in them.

use super::observed::{Claim, Observed};
use std::collections::BTreeMap;
use storage::command::Name;

/// A broker registers at least every 60 s.
const REGISTERED_WITHIN_MS: u64 = 90_000;

/// By broker name, with the master epoch.
#[derive(Debug, Default)]
pub(in crate::controller) struct Claims(BTreeMap<Name, (i32, Claim)>);

impl Claims {
    /// Notes a registration of the broker at `address`.
    pub(in crate::controller) fn note(&mut self, seen: &Observed<'_>, address: &Name, claim: Claim) {
        let (group, table) = (&*seen.group, seen.table);
        let is_open = group.master_address() == Some(address)
            && group.master.is_some_and(|master| !seen.has_registered_role(master));
        // A master does not become a slave within its epoch, so such a registration was delayed.
        if is_open && ![Some(claim), Some(Claim::Master)].contains(&self.heard(seen)) {
            self.0.retain(|broker, (epoch, _)| {
                let group = table.controlled_group(broker);
                !group.is_absent() && group.master_epoch == *epoch
            });
            self.0.insert(seen.broker.clone(), (group.master_epoch, claim));
        }
    }

    pub(in crate::controller) fn of(&self, seen: &Observed<'_>, unix_ms: u64) -> Option<Claim> {
        let group = &*seen.group;
        // This node may have restarted, or get no registrations. A grown set is no proof, because a slave proposes
        // sets too, but that slave would have registered by now.
        let is_presumed = group.sync_state_set.len() > 1
            && group
                .notes
                .elected
                .is_none_or(|at| unix_ms >= at.unix_ms.saturating_add(REGISTERED_WITHIN_MS));
        self.heard(seen).or(is_presumed.then_some(Claim::Master))
    }

    /// Returns only what a registration has shown.
    pub(in crate::controller) fn heard(&self, seen: &Observed<'_>) -> Option<Claim> {
        self.0
            .get(seen.broker)
            .filter(|(epoch, _)| *epoch == seen.group.master_epoch)
            .map(|(_, claim)| *claim)
    }
}
