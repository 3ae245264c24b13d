//! The digest of each broker's last registration.
//!
//! A broker sends the same request to every node and repeats it every 30 seconds. With the digest, one node
//! parses it and all others recognize it, even after a restart.

use super::plan::Plan;
use crate::Position;
use crate::command::Registration;
use crate::route_info::{BodyDigest, BrokerKey, RouteInfo};

impl RouteInfo {
    /// Returns the current group version if the request with this digest is a known no-op at that version.
    #[must_use]
    pub fn unchanged_by(&self, broker: &BrokerKey, digest: u128) -> Option<Position> {
        let live = self.live.get(broker)?;
        let group_version = self.group_version(&live.broker);
        (live.body == Some(BodyDigest { digest, group_version })).then_some(group_version)
    }

    /// Keeps the digests of the other brokers in the group valid, provided that this registration changes
    /// nothing that their registrations set. This is the usual case when a slave follows a change on its
    /// master.
    ///
    /// Must be called before the group version advances to `at`.
    pub(super) fn carry_digests_over(&mut self, at: Position, plan: &Plan<'_>, r: &Registration) {
        let Some(group) = self.groups.get(&r.broker) else { return };
        let keeps_topics = plan.put.is_empty() && plan.absent.is_empty() && plan.static_infos.is_empty();
        let keeps_ids = plan.leaving.is_empty() && plan.former_id.is_none();
        let keeps_flags = group.zone == plan.group.zone && group.acting_master == plan.group.acting_master;
        if !(keeps_topics && keeps_ids && keeps_flags) {
            return;
        }
        let before = self.group_version(&r.broker);
        let brokers = group.brokers.clone();
        for (_, address) in brokers.iter() {
            let key = BrokerKey { cluster: r.cluster.clone(), address: address.clone() };
            let live = self.live.get_mut(&key).filter(|live| live.broker == r.broker);
            if let Some(body) = live.and_then(|live| live.body.as_mut())
                && body.group_version == before
            {
                body.group_version = at;
            }
        }
    }
}
