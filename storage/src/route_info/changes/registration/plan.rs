//! Computes the effect of a registration. This is the pure half of REGISTER_BROKER, shared by apply and the
//! check before proposing.

use crate::cluster_version::Feature;
use crate::command::{
    Basis, HEARTBEAT_TIMEOUT_DEFAULT_MS, MASTER_ID, Name, PERM_WRITE, QueueConfig, Registration,
    StaticTopicInfo, TopicConfig,
};
use crate::outcome::{Outcome, RemovedBy};
use crate::route_info::{BrokerData, BrokerKey, BrokerLiveInfo, RouteInfo};
use crate::{Position, sorted_by_name};
use std::collections::{BTreeMap, BTreeSet};

/// The changes that a registration would make, excluding anything already in the tables.
#[derive(Debug)]
pub(in crate::route_info) struct Plan<'a> {
    /// Queues to set, in topic order.
    pub(in crate::route_info) put: Vec<(&'a Name, QueueConfig)>,
    /// Topics to remove from this broker group, sorted.
    pub(in crate::route_info) absent: Vec<Name>,
    /// Static topic mappings to set.
    pub(in crate::route_info) static_infos: Vec<&'a (Name, StaticTopicInfo)>,
    /// The new filter server list. An empty list removes the entry.
    pub(in crate::route_info) filter_servers: Option<&'a Vec<Name>>,
    /// Number of distinct topics in the registration.
    pub(in crate::route_info) topic_count: u32,
    /// The resulting group, and whether anything other than its version changed.
    pub(in crate::route_info) group: BrokerData,
    pub(super) group_changes: bool,
    /// The resulting live entry, and whether anything other than its incarnation changed.
    pub(in crate::route_info) live: BrokerLiveInfo,
    pub(super) live_changes: bool,
    /// Whether this (cluster, address) was already live under this name.
    pub(in crate::route_info) known: bool,
    pub(super) joins_cluster: bool,
    /// Brokers to remove: this address under another name or cluster, and the previous holder of the id.
    pub(super) leaving: Vec<(BrokerKey, RemovedBy)>,
    /// This address's previous id in the group, if the id changes.
    pub(super) former_id: Option<i64>,
    /// Whether the group loses its master because the master re-registers under another id.
    pub(super) loses_master: bool,
}

impl Plan<'_> {
    /// Returns whether nothing would change, which makes the registration just a heartbeat.
    pub(in crate::route_info) fn is_empty(&self) -> bool {
        let Self { group_changes, live_changes, joins_cluster, loses_master, .. } = *self;
        !(group_changes || live_changes || joins_cluster || loses_master)
            && self.put.is_empty()
            && self.absent.is_empty()
            && self.static_infos.is_empty()
            && self.filter_servers.is_none()
            && self.leaving.is_empty()
    }

    /// Returns whether the plan changes only queues and this broker's own live entry, not the group.
    pub(super) fn leaves_group_alone(&self) -> bool {
        !(self.group_changes || self.joins_cluster || self.loses_master) && self.leaving.is_empty()
    }
}

/// How a registration's topics are applied.
struct TopicRule {
    /// The broker may register topics because it is the master or stands in for one.
    sets_topics: bool,
    /// Existing topics are overwritten too; otherwise only missing topics are added.
    overwrites: bool,
    /// The topics lose write permission because a slave is standing in for the master of an acting-master
    /// group.
    read_only: bool,
}

impl TopicRule {
    /// Derives the rule for `r`, given the slots that its group keeps.
    fn of(r: &Registration, kept: &[&(i64, Name)], overwrites: bool) -> Self {
        let master_among_kept = kept.iter().any(|(id, _)| *id == MASTER_ID);
        // While the group has a master, a lower (negative) id is a DLedger candidate, not a stand-in.
        let stands_in = r.acting_master.is_some()
            && r.id != MASTER_ID
            && !master_among_kept
            && kept.iter().all(|(id, _)| *id >= r.id);
        let sets_topics = r.id == MASTER_ID || stands_in;
        let read_only = stands_in && r.acting_master == Some(true);
        Self { sets_topics, overwrites, read_only }
    }

    fn queue(&self, queue: QueueConfig) -> QueueConfig {
        if self.read_only { QueueConfig { perm: queue.perm & !PERM_WRITE, ..queue } } else { queue }
    }
}

impl RouteInfo {
    /// Computes the changes that a registration would make.
    ///
    /// # Errors
    /// Returns the outcome if the registration is rejected.
    pub(in crate::route_info) fn plan_registration<'a>(
        &self,
        r: &'a Registration,
    ) -> Result<Plan<'a>, Outcome> {
        self.plan_up_to(r, usize::MAX)
    }

    /// Returns whether a registration would change anything. That takes only its first new topic.
    ///
    /// # Errors
    /// Returns the outcome if the registration is rejected.
    pub(in crate::route_info) fn registration_changes(&self, r: &Registration) -> Result<bool, Outcome> {
        Ok(!self.plan_up_to(r, 1)?.is_empty())
    }

    /// Plans a registration, with at most `puts_max` of the queues that it sets.
    fn plan_up_to<'a>(&self, r: &'a Registration, puts_max: usize) -> Result<Plan<'a>, Outcome> {
        if let Basis::Difference { group_version, .. } = r.basis
            && !self.is_current_basis(r, group_version)
        {
            return Err(Outcome::Conflict { group_version: self.group_version(&r.broker) });
        }
        if self.contradicts_controller(r) {
            return Err(Outcome::Outdated);
        }
        let topics = sorted_by_name(&r.topics, |config| &config.topic);
        let topic_count = match r.basis {
            Basis::Whole => u32::try_from(topics.len()).unwrap_or(u32::MAX),
            Basis::Difference { topic_count, .. } => topic_count,
        };
        let group = self.groups.get(&r.broker);
        let slots = group.map_or(&[][..], |g| &g.brokers);
        let kept = kept_slots(r, slots);
        let holder = kept.iter().find(|(id, _)| *id == r.id).map(|(_, address)| address);
        if let Some(holder) = holder.filter(|holder| **holder != r.address)
            && self.holder_is_newer(r, holder)
        {
            return Err(Outcome::Outdated);
        }
        if holder.is_none() && topic_count == 1 {
            return Err(Outcome::SingleTopic);
        }

        let key = BrokerKey { cluster: r.cluster.clone(), address: r.address.clone() };
        let registered = self.live.get(&key);
        let previous = registered.filter(|live| live.broker == r.broker);
        let overwrites = holder.is_none() || previous.is_none_or(|live| live.data_version != r.data_version);
        let rule = TopicRule::of(r, &kept, overwrites);
        let put = self.topics_to_put(r, &topics, &rule, puts_max);
        let absent = self.topics_to_drop(r, &topics, &rule);
        let static_infos = self.static_infos_to_put(r, &rule, &put);

        let after = self.group_after(r, group, &kept);
        let live = live_after(r);
        let had_master = slots.iter().any(|(id, _)| *id == MASTER_ID);
        let lacks_origin =
            |live: &BrokerLiveInfo| live.origin.is_none() && self.cluster_version.has(Feature::ClosedPorts);
        Ok(Plan {
            put,
            absent,
            static_infos,
            filter_servers: self.filter_servers_to_put(r, previous.map(|_| &key)),
            topic_count,
            group_changes: group.is_none_or(|before| !same_group(before, &after)),
            loses_master: after.acting_master && had_master && after.master().is_none(),
            joins_cluster: self.clusters.get(&r.cluster).is_none_or(|names| !names.contains(&r.broker)),
            live_changes: previous.is_none_or(|before| !same_live(before, &live) || lacks_origin(before)),
            known: previous.is_some(),
            leaving: self.leaving(r, group, holder, registered),
            former_id: slots.iter().find(|(id, a)| *a == r.address && *id != r.id).map(|(id, _)| *id),
            group: after,
            live,
        })
    }

    /// Returns whether the tables already hold all queues that `r` would set if its data version were new.
    ///
    /// If so, registering the same topics with the same id and flag remains a no-op as long as nothing in the
    /// group changes except the queues of other topics.
    #[must_use]
    pub fn holds_topics(&self, r: &Registration) -> bool {
        let slots = self.groups.get(&r.broker).map_or(&[][..], |group| &group.brokers);
        let rule = TopicRule::of(r, &kept_slots(r, slots), true);
        self.topics_to_put(r, &sorted_by_name(&r.topics, |config| &config.topic), &rule, 1).is_empty()
    }

    /// Returns whether the id's holder in this cluster has a higher state version.
    pub(super) fn holder_is_newer(&self, r: &Registration, holder: &Name) -> bool {
        let key = BrokerKey { cluster: r.cluster.clone(), address: holder.clone() };
        self.live.get(&key).is_some_and(|live| {
            live.broker == r.broker && live.data_version.state_version > r.data_version.state_version
        })
    }

    fn topics_to_put<'a>(
        &self,
        r: &Registration,
        topics: &[&'a TopicConfig],
        rule: &TopicRule,
        max: usize,
    ) -> Vec<(&'a Name, QueueConfig)> {
        if !rule.sets_topics {
            return Vec::new();
        }
        let mut queue_of = self.queues_on(&r.broker);
        let put = topics.iter().filter_map(|config| {
            let queue = rule.queue(config.queues);
            let needed = match queue_of(&config.topic) {
                None => true,
                Some(present) => rule.overwrites && present != queue,
            };
            needed.then_some((&config.topic, queue))
        });
        put.take(max).collect()
    }

    fn topics_to_drop(&self, r: &Registration, topics: &[&TopicConfig], rule: &TopicRule) -> Vec<Name> {
        let by_setting = self.settings.delete_topic_with_broker_registration && r.static_infos.is_empty();
        let by_name = self.cluster_version.has(Feature::UnlistedTopics) && r.basis != Basis::Whole;
        if !(rule.sets_topics && (by_setting || by_name)) {
            return Vec::new();
        }
        match &r.basis {
            Basis::Whole => self
                .topics_of([&r.broker])
                .into_iter()
                .filter(|name| topics.binary_search_by(|config| config.topic.cmp(name)).is_err())
                .cloned()
                .collect(),
            Basis::Difference { absent, .. } => {
                let named: BTreeSet<&Name> = absent.iter().collect();
                named.into_iter().filter(|name| self.queue(name, &r.broker).is_some()).cloned().collect()
            }
        }
    }

    fn static_infos_to_put<'a>(
        &self,
        r: &'a Registration,
        rule: &TopicRule,
        put: &[(&Name, QueueConfig)],
    ) -> Vec<&'a (Name, StaticTopicInfo)> {
        // A mapping that leaves with its topic must also return with it, under the same data version.
        let returns = |topic: &Name| {
            self.clears_stale_entries() && put.binary_search_by(|(name, _)| (*name).cmp(topic)).is_ok()
        };
        if !rule.sets_topics {
            return Vec::new();
        }
        // A broker may write only its own mappings, so skip those that belong to another broker.
        let mut last = BTreeMap::new();
        for pair in r.static_infos.iter().filter(|(_, info)| info.broker.as_ref() == Some(&r.broker)) {
            last.insert(&pair.0, pair);
        }
        let present = |topic: &Name| self.static_topics.get(topic)?.get(&r.broker);
        let settable = last.into_values().filter(|(topic, _)| rule.overwrites || returns(topic));
        settable.filter(|(topic, info)| present(topic).is_none_or(|held| **held != *info)).collect()
    }

    fn filter_servers_to_put<'a>(
        &self,
        r: &'a Registration,
        known: Option<&BrokerKey>,
    ) -> Option<&'a Vec<Name>> {
        let present = known.and_then(|key| self.filter_servers.get(key)).map_or(&[][..], |list| list);
        r.filter_servers.as_ref().filter(|list| list.as_slice() != present)
    }

    fn group_after(&self, r: &Registration, group: Option<&BrokerData>, kept: &[&(i64, Name)]) -> BrokerData {
        let mut brokers: BTreeMap<i64, Name> =
            kept.iter().map(|(id, address)| (*id, address.clone())).collect();
        brokers.insert(r.id, r.address.clone());
        BrokerData {
            cluster: group.map_or_else(|| r.cluster.clone(), |g| g.cluster.clone()),
            zone: r.zone.clone(),
            acting_master: r.acting_master == Some(true),
            brokers: brokers.into_iter().collect(),
            version: Position::default(),
        }
    }

    fn leaving(
        &self,
        r: &Registration,
        group: Option<&BrokerData>,
        holder: Option<&Name>,
        registered: Option<&BrokerLiveInfo>,
    ) -> Vec<(BrokerKey, RemovedBy)> {
        let mut leaving = Vec::new();
        let key = BrokerKey { cluster: r.cluster.clone(), address: r.address.clone() };
        if registered.is_some_and(|live| live.broker != r.broker) {
            leaving.push((key.clone(), RemovedBy::Moved));
        }
        if group.is_some_and(|g| g.brokers.iter().any(|(_, address)| *address == r.address))
            && let Some(other) = self.broker_key(&r.broker, &r.address).filter(|other| *other != key)
        {
            leaving.push((other, RemovedBy::Moved));
        }
        if let Some(holder) = holder.filter(|holder| **holder != r.address)
            && let Some(other) = self.broker_key(&r.broker, holder)
        {
            leaving.push((other, RemovedBy::Replaced));
        }
        leaving
    }
}

/// Returns the slots without this address's other ids, since an address appears only once per broker group.
fn kept_slots<'a>(r: &Registration, slots: &'a [(i64, Name)]) -> Vec<&'a (i64, Name)> {
    slots.iter().filter(|(id, address)| *address != r.address || *id == r.id).collect()
}

fn live_after(r: &Registration) -> BrokerLiveInfo {
    BrokerLiveInfo {
        broker: r.broker.clone(),
        id: r.id,
        data_version: r.data_version,
        timeout_ms: r
            .heartbeat_timeout_ms
            .map_or(HEARTBEAT_TIMEOUT_DEFAULT_MS, |ms| u64::try_from(ms).unwrap_or(0)),
        ha_address: r.ha_address.clone(),
        incarnation: Position::default(),
        body: None,
        origin: None,
    }
}

fn same_group(a: &BrokerData, b: &BrokerData) -> bool {
    a.zone == b.zone && a.acting_master == b.acting_master && a.brokers == b.brokers
}

fn same_live(a: &BrokerLiveInfo, b: &BrokerLiveInfo) -> bool {
    a.broker == b.broker
        && a.id == b.id
        && a.data_version == b.data_version
        && a.timeout_ms == b.timeout_ms
        && a.ha_address == b.ha_address
}
