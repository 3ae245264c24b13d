//! The digest of each broker's last registration. A broker sends the same request to all nodes, and again every half
//! minute: one node parses it, and all others, restarted ones too, recognise it.

use super::plan::Plan;
use super::{BodyDigest, BrokerKey, RouteInfo};
use crate::Position;
use crate::command::Registration;

impl RouteInfo {
    /// The group version of now, if the request with this digest is known to change nothing at it.
    #[must_use]
    pub fn unchanged_by(&self, broker: &BrokerKey, digest: u128) -> Option<Position> {
        let live = self.live.get(broker)?;
        let group_version = self.group_version(&live.broker);
        (live.body == Some(BodyDigest { digest, group_version })).then_some(group_version)
    }

    /// Called before a registration moves the group version to `at`. The digests of the group's other brokers stay valid
    /// if it touches nothing that their registrations set: a slave follows each change of its master in that way.
    pub(super) fn carry_digests_over(&mut self, at: Position, plan: &Plan<'_>, r: &Registration) {
        let Some(group) = self.groups.get(&r.broker) else { return };
        let keeps_topics = plan.put.is_empty() && plan.absent.is_empty() && plan.static_infos.is_empty();
        let keeps_ids = plan.leaving.is_empty() && plan.former_id.is_none();
        let keeps_flags = group.zone == plan.group.zone && group.acting_master == plan.group.acting_master;
        if !(keeps_topics && keeps_ids && keeps_flags) {
            return;
        }
        let (before, brokers) = (self.group_version(&r.broker), group.brokers.clone());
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
