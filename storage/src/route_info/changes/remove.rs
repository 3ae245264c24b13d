//! Removes unregistered, disconnected and expired brokers. Each pass over the topics serves a whole batch.

use super::registration::register::removed_event;
use crate::command::{Cause, Name, Removal, RemoveBrokers};
use crate::deliberate_bug::Bug;
use crate::outcome::{Event, Outcome, RemovedBy};
use crate::route_info::tables::size::{broker_bytes, names_bytes};
use crate::route_info::{BrokerKey, BrokerLiveInfo, RouteInfo};
use crate::{At, Position};
use std::collections::{BTreeMap, BTreeSet};

impl RouteInfo {
    /// Applies `RemoveBrokers`.
    pub(in crate::route_info) fn remove_brokers(
        &mut self,
        at: At,
        command: &RemoveBrokers,
        events: &mut Vec<Event>,
    ) -> Outcome {
        if command.decided_in_term.is_some_and(|term| term != at.term) {
            return Outcome::Removed { count: 0 };
        }
        let mut count = 0;
        let mut touched: BTreeMap<Name, Option<(i64, Name)>> = BTreeMap::new();
        for removal in &command.brokers {
            let Some((key, live)) = self.removal_target(removal) else { continue };
            let live = live.clone();
            let lowest = self.groups.get(&live.broker).and_then(|group| group.lowest().cloned());
            touched.entry(live.broker.clone()).or_insert(lowest);
            self.detach(&key, &live, RemovedBy::Removal(removal.cause), events);
            count += 1;
        }
        self.repair_groups(at.position(), &touched, events);
        Outcome::Removed { count }
    }

    /// Finds the broker that a removal refers to, by broker name and address.
    ///
    /// The incarnation must match the current one. Only a requested removal may omit it, and the leader fills
    /// it in before proposing.
    pub(in crate::route_info) fn removal_target(
        &self,
        removal: &Removal,
    ) -> Option<(BrokerKey, &BrokerLiveInfo)> {
        let named = BrokerKey { cluster: removal.cluster.clone(), address: removal.address.clone() };
        let key = match self.live.get(&named) {
            Some(live) if live.broker == removal.broker => named,
            _ => self.broker_key(&removal.broker, &removal.address)?,
        };
        let live = self.live.get(&key)?;
        let matches = match removal.incarnation {
            Some(incarnation) => incarnation == live.incarnation || Bug::RemovalWithoutIncarnation.is_on(),
            None => removal.cause == Cause::Asked,
        };
        matches.then_some((key, live))
    }

    /// Removes a broker from the live table, the filter servers and its group. This may leave the group
    /// empty, so the caller must follow up with [`RouteInfo::repair_groups`].
    pub(super) fn detach(
        &mut self,
        key: &BrokerKey,
        live: &BrokerLiveInfo,
        cause: RemovedBy,
        events: &mut Vec<Event>,
    ) {
        self.forget_live(key);
        if let Some(group) = self.groups.get_mut(&live.broker) {
            group.brokers = group.brokers.iter().filter(|(_, a)| *a != key.address).cloned().collect();
        }
        events.push(removed_event(key, live, cause));
    }

    /// Removes a broker from the live table, the suspensions and the filter servers.
    pub(super) fn forget_live(&mut self, key: &BrokerKey) {
        debug_assert!(self.live.contains_key(key), "{key:?} is not live");
        let live = self.live.remove(key).map_or(0, |live| {
            self.forget_suspension(&live);
            broker_bytes(key, &live)
        });
        let filters = self.filter_servers.remove(key).map_or(0, |list| names_bytes(&list));
        self.count_bytes(live + filters, 0);
    }

    /// Restores the invariants after brokers were detached. `touched` maps each affected broker group to its
    /// previous lowest id and address.
    pub(super) fn repair_groups(
        &mut self,
        at: Position,
        touched: &BTreeMap<Name, Option<(i64, Name)>>,
        events: &mut Vec<Event>,
    ) {
        if touched.is_empty() {
            return;
        }
        self.brokers_version = at;
        let lacks_master = |name: &&Name| {
            let group = self.groups.get(*name).filter(|group| !group.brokers.is_empty());
            group.is_some_and(|group| group.acting_master && group.master().is_none())
        };
        let masterless: Vec<&Name> = touched.keys().filter(lacks_master).collect();
        let mut wiped = self.wipe_for_missing_masters(at, masterless);
        let mut gone = BTreeSet::new();
        for (name, lowest_before) in touched {
            debug_assert!(self.groups.contains_key(name), "{name} had a broker, but no group");
            let Some(group) = self.groups.get_mut(name) else { continue };
            group.version = at;
            if group.brokers.is_empty() {
                gone.insert(name.clone());
                continue;
            }
            events.extend(wiped.remove(name));
            self.leave_former_clusters(at, name, events);
            self.push_lowest_id_removed(name, lowest_before.as_ref(), events);
        }
        self.forget_names(at, &gone, events);
    }

    /// Removes empty broker groups from the group, cluster, topic and static mapping tables.
    fn forget_names(&mut self, at: Position, gone: &BTreeSet<Name>, events: &mut Vec<Event>) {
        if gone.is_empty() {
            return;
        }
        for name in gone {
            self.topic_changes.remove(name);
            self.tenures.remove(name);
            if let Some(group) = self.groups.remove(name) {
                events.push(Event::NameGone { cluster: group.cluster, broker: name.clone() });
            }
        }
        let clusters: Vec<Name> = self.clusters.keys().cloned().collect();
        for cluster in clusters {
            let Some(names) = self.clusters.get(&cluster) else { continue };
            let left: imbl::OrdSet<Name> = names.iter().filter(|n| !gone.contains(*n)).cloned().collect();
            if left.is_empty() {
                self.clusters.remove(&cluster);
                events.push(Event::ClusterGone { cluster });
            } else if left.len() < names.len() {
                self.clusters.insert(cluster, left);
            }
        }
        self.forget_static_infos(at, gone);
        self.drop_queues_of(at, gone, events);
    }

    fn forget_static_infos(&mut self, at: Position, gone: &BTreeSet<Name>) {
        let touched: Vec<Name> = self
            .static_topics
            .iter()
            .filter(|(_, infos)| infos.keys().any(|name| gone.contains(name)))
            .map(|(topic, _)| topic.clone())
            .collect();
        for topic in &touched {
            self.drop_mappings(topic, |name| gone.contains(name));
        }
        self.touch_topics(at, touched.iter());
    }

    /// Emits the event for a group that lost its lowest id. As in Java, only acting-master groups are
    /// notified.
    fn push_lowest_id_removed(&self, name: &Name, before: Option<&(i64, Name)>, events: &mut Vec<Event>) {
        let Some(group) = self.groups.get(name) else { return };
        let (Some((min_id, min_address)), Some((id_before, offline))) = (group.lowest(), before) else {
            return;
        };
        if !self.settings.notify_min_broker_id_changed || !group.acting_master || min_id == id_before {
            return;
        }
        events.push(Event::MinBrokerIdChanged {
            broker: name.clone(),
            min_id: *min_id,
            min_address: min_address.clone(),
            ha_address: None,
            offline_address: Some(offline.clone()),
            targets: group.brokers.iter().map(|(_, address)| address.clone()).collect(),
        });
    }
}
