//! Lets the receiving node skip no-op registrations and propose only the difference for the rest.

use crate::Position;
use crate::cluster_version::Feature;
use crate::command::{Basis, Name, Registration, TopicConfig};
use crate::outcome::Event;
use crate::route_info::{BrokerKey, RegistrationCheck, RouteInfo, Section};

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
                group_version: self.basis_of(whole),
                topic_count: plan.topic_count,
                absent: plan.absent,
            },
            static_infos: plan.static_infos.into_iter().cloned().collect(),
        }))
    }

    /// Returns the version to compute a difference against.
    ///
    /// A name can be unknown both before and after a broker's whole life, so its version moves with whatever a
    /// first registration could undo. It is not simply the revision, because the leader merges the nodes' copies
    /// only if they are equal.
    fn basis_of(&self, r: &Registration) -> Position {
        let version = self.group_version(&r.broker);
        let Some(touched) = self.unknown_name_touched_at(r) else { return version };
        let removed = self.history_section(Section::Removals).next_back().map_or(0, |record| record.at.index);
        Position { index: touched.max(removed), ..version }
    }

    /// Returns whether a difference against `basis` still applies. The removal of other brokers does not matter.
    pub(super) fn is_current_basis(&self, r: &Registration, basis: Position) -> bool {
        let version = self.group_version(&r.broker);
        let Some(touched) = self.unknown_name_touched_at(r) else { return basis == version };
        let is_own = |event: &Event| matches!(event, Event::BrokerRemoved { broker, address, .. } if *broker == r.broker || *address == r.address);
        let was_unknown = basis.number == version.number;
        was_unknown && touched <= basis.index && !self.may_have_removed(basis.index, is_own)
    }

    /// Returns the last revision that changed a relevant setting, deleted one of the topics or registered the
    /// address. `None` for a known name, and before cluster version 7.
    fn unknown_name_touched_at(&self, r: &Registration) -> Option<u64> {
        if !self.cluster_version.has(Feature::DelayConflicts) || self.groups.contains_key(&r.broker) {
            return None;
        }
        let holder = self.live.get(&BrokerKey { cluster: r.cluster.clone(), address: r.address.clone() });
        let deletions = r.topics.iter().map(|config| self.deleted_at(&config.topic));
        deletions.chain(holder.map(|live| live.incarnation.index)).chain([self.settings_version.index]).max()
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
