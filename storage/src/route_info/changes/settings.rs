//! The values of the cluster settings.

use crate::Position;
use crate::access::AccessPolicy;
use crate::cluster_version::Feature;
use crate::command::Name;
use crate::outcome::{Event, Outcome};
use crate::route_info::RouteInfo;
use std::collections::BTreeMap;
use std::sync::Arc;

impl RouteInfo {
    /// Returns the cluster's access settings. Below cluster version 10, each node has its own.
    #[must_use]
    pub fn access_policy(&self) -> Option<&AccessPolicy> {
        self.cluster_version.has(Feature::OnePolicy).then_some(&self.access)
    }

    /// Returns the position of the last change to the access settings.
    #[must_use]
    pub fn access_version(&self) -> Position {
        self.access_version
    }

    /// Returns the values of all cluster settings, including the access settings.
    #[must_use]
    pub fn setting_values(&self) -> BTreeMap<&'static str, String> {
        let mut all = self.settings.properties();
        all.extend(self.access_policy().into_iter().flat_map(AccessPolicy::properties));
        all
    }

    /// Changes some of the [`crate::Settings`], and some of the access settings.
    pub(in crate::route_info) fn update_settings(
        &mut self,
        at: Position,
        settings: &[(Name, Name)],
        access: &[(Name, Name)],
        events: &mut Vec<Event>,
    ) -> Outcome {
        let policy = self.access.updated(access.iter().map(|(key, value)| (key, value)));
        let values = self.access.properties().into_iter().zip(policy.properties());
        let differing = values.filter(|(old, new)| old != new);
        let mut changes: Vec<_> =
            differing.map(|((key, old), (_, new))| (key.into(), old.into(), new.into())).collect();
        let (after, other_changes) = self.settings.updated_at(self.cluster_version, settings);
        changes.extend(other_changes);
        if changes.is_empty() {
            return Outcome::Done { changed: false };
        }
        if policy != *self.access {
            (self.access, self.access_version) = (Arc::new(policy), at);
        }
        let before = std::mem::replace(&mut self.settings, Arc::new(after));
        if before.delete_topic_with_broker_registration != self.settings.delete_topic_with_broker_registration
        {
            self.settings_version = at;
        }
        if before.order_message_enable != self.settings.order_message_enable
            || before.support_acting_master != self.settings.support_acting_master
            || before.diverts_from_frozen_masters() != self.settings.diverts_from_frozen_masters()
        {
            self.brokers_version = at;
        }
        events.push(Event::SettingsChanged { changes });
        Outcome::Done { changed: true }
    }
}
