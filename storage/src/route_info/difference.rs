//! Lets the receiving node skip no-op registrations and propose only the difference for the rest.

use super::{RegistrationCheck, RouteInfo};
use crate::Position;
use crate::command::{Basis, Name, Registration, TopicConfig};

impl RouteInfo {
    /// Predicts the effect of a full registration, using the same rules as apply.
    ///
    /// The difference holds only what apply needs. It is equivalent to the full registration only at the
    /// group version that it was computed against. That version also covers the settings that affect
    /// registration, so those settings are already accounted for.
    #[must_use]
    pub fn check_registration(&self, whole: &Registration) -> RegistrationCheck {
        let plan = match self.plan_registration(whole) {
            Ok(plan) => plan,
            Err(outcome) => return RegistrationCheck::Refused(outcome),
        };
        if plan.is_empty() {
            return RegistrationCheck::Unchanged;
        }
        let put = plan.put.iter();
        RegistrationCheck::Differs(Box::new(Registration {
            cluster: whole.cluster.clone(),
            broker: whole.broker.clone(),
            id: whole.id,
            address: whole.address.clone(),
            ha_address: whole.ha_address.clone(),
            zone: whole.zone.clone(),
            acting_master: whole.acting_master,
            heartbeat_timeout_ms: whole.heartbeat_timeout_ms,
            data_version: whole.data_version,
            filter_servers: plan.filter_servers.cloned(),
            topics: put
                .map(|(topic, queues)| TopicConfig { topic: (*topic).clone(), queues: *queues })
                .collect(),
            basis: Basis::Difference {
                group_version: self.group_version(&whole.broker),
                topic_count: plan.topic_count,
                absent: plan.absent,
            },
            static_infos: plan.static_infos.into_iter().cloned().collect(),
        }))
    }

    /// Returns the topics whose queues on `broker` may have changed since group version `version`, or `None`
    /// if that is unknown.
    ///
    /// `Some` guarantees that nothing else changed: other topics, the group's addresses, flags and zone, and
    /// the settings that affect registration.
    #[must_use]
    pub fn topics_changed_since(&self, broker: &str, version: Position) -> Option<Vec<Name>> {
        let current = self.group_version(broker);
        if version == current {
            return Some(Vec::new());
        }
        self.topic_changes.get(broker)?.between(version, current)
    }
}
