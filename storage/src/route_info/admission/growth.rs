//! Limits on the growth of the tables.
//!
//! The leader checks these limits before proposing a change. Apply executes whatever is in the log,
//! regardless of size.

use crate::command::{Change, Name, PutKv, QueueConfig, Registration};
use crate::controller::{GroupChange, UpdateGroup};
use crate::directives::Directive;
use crate::limits::{BROKERS_MAX, KV_NAMESPACE_BYTES_MAX, KV_NAMESPACES_MAX, REPLICAS_MAX, USERS_MAX};
use crate::overrides::VIEWS_MAX;
use crate::route_info::changes::kv;
use crate::route_info::tables::size::{names_bytes, static_info_bytes};
use crate::route_info::{BrokerKey, RouteInfo};

/// Maximum number of KV namespaces, including the emptied ones.
const KV_NAMESPACES_EVER_MAX: usize = 4 * KV_NAMESPACES_MAX;

impl PutKv {
    /// Returns the size of the entry, as [`RouteInfo::kv_namespace_bytes`] counts it.
    #[must_use]
    pub fn entry_bytes(&self) -> usize {
        kv::entry_bytes(&self.key, self.value.as_ref())
    }
}

impl RouteInfo {
    /// Checks that a change keeps the tables within their limits.
    ///
    /// `kv_in_flight` is the number of bytes that proposed but unapplied changes add to the same KV
    /// namespace. Once the tables reach `state_bytes_max`, all growth is rejected, although in-flight changes
    /// may still overshoot.
    ///
    /// # Errors
    /// Returns a message that names the exceeded limit.
    pub fn check_growth(
        &self,
        change: &Change,
        kv_in_flight: usize,
        state_bytes_max: usize,
    ) -> Result<(), String> {
        let bytes = self.state_bytes();
        if bytes >= state_bytes_max && self.grows_by(change, state_bytes_max) {
            return Err(format!(
                "the tables use {bytes} bytes, but at most {state_bytes_max} are allowed (stateBytesMax); \
                 delete topics or KV entries, or raise the limit"
            ));
        }
        match change {
            Change::PutKv(put) => self.check_kv_growth(put, kv_in_flight),
            Change::RegisterBroker(registration) | Change::RegisterBrokerWithDigest(registration, _) => {
                self.check_broker_growth(registration)
            }
            Change::SetUser(set) if self.users.len() >= USERS_MAX && self.user(&set.access_key).is_none() => {
                Err(format!("there are {} users; the limit is {USERS_MAX}", self.users.len()))
            }
            Change::UpdateGroup(update) | Change::UpdateGroupWithNotes(update, _) => {
                self.check_controlled_growth(update)
            }
            Change::SetDrain(set) if set.drained => self.check_drain_growth(&set.broker),
            // The others need a group or a replica, whose numbers are limited.
            Change::SetDirective(set) if set.directive == Directive::Drain => {
                self.check_drain_growth(&set.broker)
            }
            Change::SetAddressView(set)
                if set.view.is_some()
                    && self.views.len() >= VIEWS_MAX
                    && !self.views.contains_key(&set.name) =>
            {
                Err(format!("there are {VIEWS_MAX} address views, which is the limit; delete or merge some"))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the change adds anything to the tables.
    fn grows_by(&self, change: &Change, state_bytes_max: usize) -> bool {
        // Full tables still accept changed queues. New configurations are refused at twice the limit, because
        // each needs memory.
        let limits_configs = self.state_bytes() / 2 >= state_bytes_max;
        let adds_queues = |topic: &Name, broker: &Name, queue: QueueConfig| {
            self.queue(topic, broker).is_none()
                || (limits_configs && !self.queue_data.contains(broker, queue))
        };
        match change {
            Change::PutKv(put) => put.entry_bytes() > self.kv_entry_bytes(&put.namespace, &put.key),
            Change::RegisterTopic(topic) | Change::RegisterTopicAt(topic, _) => {
                topic.queues.iter().any(|(broker, queue)| adds_queues(&topic.topic, broker, *queue))
            }
            Change::RegisterBroker(r) | Change::RegisterBrokerWithDigest(r, _) => {
                let key = BrokerKey { cluster: r.cluster.clone(), address: r.address.clone() };
                let filters = self.filter_servers(&key).map_or(0, |list| names_bytes(list));
                let held =
                    |topic: &Name| Some(static_info_bytes(topic, self.static_topic(topic)?.get(&r.broker)?));
                self.live(&key).is_none()
                    || r.filter_servers.as_ref().is_some_and(|list| names_bytes(list) > filters)
                    || r.topics.iter().any(|config| adds_queues(&config.topic, &r.broker, config.queues))
                    || r.static_infos
                        .iter()
                        .any(|(topic, info)| Some(static_info_bytes(topic, info)) > held(topic))
            }
            // Full tables must not prevent a failover.
            Change::UpdateGroup(update) | Change::UpdateGroupWithNotes(update, _) => {
                matches!(update.change, GroupChange::IdAssigned { .. } | GroupChange::Imported { .. })
            }
            _ => false,
        }
    }

    /// An emptied namespace stays, as in Java, and no request removes it. So it has a limit of its own.
    fn check_namespace_count(&self, namespace: &str) -> Result<(), String> {
        let keys = self.kv.get(namespace);
        if self.kv.len() < KV_NAMESPACES_MAX || keys.is_some_and(|keys| !keys.is_empty()) {
            return Ok(());
        }
        let used = self.kv.values().filter(|keys| !keys.is_empty()).count();
        if used >= KV_NAMESPACES_MAX {
            return Err(format!("there are {used} KV namespaces; the limit is {KV_NAMESPACES_MAX}"));
        }
        if keys.is_none() && self.kv.len() >= KV_NAMESPACES_EVER_MAX {
            return Err(format!(
                "{KV_NAMESPACES_EVER_MAX} KV namespaces have been created; reuse an emptied one"
            ));
        }
        Ok(())
    }

    fn check_kv_growth(&self, put: &PutKv, in_flight: usize) -> Result<(), String> {
        self.check_namespace_count(&put.namespace)?;
        let after = put.entry_bytes();
        let as_new_key = self.kv_namespace_bytes(&put.namespace) + in_flight + after;
        if as_new_key <= KV_NAMESPACE_BYTES_MAX {
            return Ok(());
        }
        let before = self.kv_entry_bytes(&put.namespace, &put.key);
        let total = as_new_key.saturating_sub(before);
        if after <= before || total <= KV_NAMESPACE_BYTES_MAX {
            return Ok(());
        }
        Err(format!(
            "KV namespace {} would grow to {total} bytes in a reply; the limit is {KV_NAMESPACE_BYTES_MAX}",
            put.namespace
        ))
    }

    fn check_drain_growth(&self, broker: &str) -> Result<(), String> {
        if self.drains.len() >= BROKERS_MAX && self.drain(broker).is_none() {
            return Err(format!(
                "{BROKERS_MAX} broker names are drained, which is the limit; undrain unused ones"
            ));
        }
        Ok(())
    }

    fn check_controlled_growth(&self, update: &UpdateGroup) -> Result<(), String> {
        let advice = "remove unused ones with `mqadmin cleanBrokerMetadata -a NODE_ADDRESS -c CLUSTER -bn NAME`, \
                      which removes the whole group unless you add `-b ID`";
        if update.group.replicas.len() > REPLICAS_MAX {
            return Err(format!(
                "{} would have more than {REPLICAS_MAX} replica ids; {advice}",
                update.broker
            ));
        }
        if self.controlled_group(&update.broker).is_absent()
            && self.controlled_groups().count() >= BROKERS_MAX
        {
            return Err(format!("the controller already has {BROKERS_MAX} groups; {advice}"));
        }
        Ok(())
    }

    fn check_broker_growth(&self, registration: &Registration) -> Result<(), String> {
        match self.groups.get(&registration.broker) {
            None if self.groups.len() >= BROKERS_MAX => {
                Err(format!("there are {} broker names; the limit is {BROKERS_MAX}", self.groups.len()))
            }
            Some(group)
                if group.brokers.len() >= BROKERS_MAX
                    && !group.brokers.iter().any(|(_, address)| *address == registration.address) =>
            {
                let name = &registration.broker;
                let count = group.brokers.len();
                Err(format!("broker name {name} has {count} brokers; the limit is {BROKERS_MAX}"))
            }
            _ => Ok(()),
        }
    }
}
