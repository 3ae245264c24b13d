//! Applies REGISTER_BROKER.

use super::plan::Plan;
use crate::Position;
use crate::cluster_version::Feature;
use crate::command::{MASTER_ID, Name, Origin, Registration};
use crate::outcome::{ConflictKind, Event, Outcome, RemovedBy};
use crate::route_info::tables::size::{broker_bytes, names_bytes, static_info_bytes};
use crate::route_info::{BodyDigest, BrokerData, BrokerKey, BrokerLiveInfo, RouteInfo};
use std::collections::BTreeMap;
use std::sync::Arc;

impl RouteInfo {
    /// Applies a registration. `digest` is the digest of the original request, and `origin` its sender, unless
    /// the controller has made it up.
    pub(in crate::route_info) fn register(
        &mut self,
        at: Position,
        r: &Registration,
        digest: Option<u128>,
        origin: Option<&Origin>,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let mut plan = match self.plan_registration(r) {
            Ok(plan) => plan,
            Err(outcome) => {
                // A new master's last registration as a slave is outdated too, but conflicts with no one.
                let has_holder =
                    self.groups.get(&r.broker).is_some_and(|group| group.address(r.id).is_some());
                if outcome == Outcome::Outdated && has_holder {
                    events.push(self.conflict(ConflictKind::StateVersion, r));
                }
                return outcome;
            }
        };
        if plan.is_empty() {
            return Outcome::Done { changed: false };
        }
        if !plan.known {
            self.push_conflicts(r, events);
        }
        plan.live.body = digest.map(|digest| BodyDigest { digest, group_version: at });
        let origin = origin.or_else(|| self.registered_at(&r.broker, &r.address)?.origin.as_ref());
        plan.live.origin = origin.filter(|_| self.cluster_version.has(Feature::ClosedPorts)).cloned();
        self.carry_digests_over(at, &plan, r);
        let version_before = self.group_version(&r.broker);
        let lowest_before = self.groups.get(&r.broker).and_then(|g| g.lowest().map(|(id, _)| *id));
        let routes_change = plan.group_changes || plan.filter_servers.is_some() || !plan.leaving.is_empty();
        if routes_change {
            self.brokers_version = at;
        }
        self.remove_replaced(at, &plan, r, events);
        self.put_broker(at, &plan, r, events);
        if routes_change {
            self.leave_former_clusters(at, &r.broker, events);
        }
        if r.id == MASTER_ID && (!plan.known || plan.former_id.is_some()) {
            self.begin_tenure(at, &r.broker, plan.topic_count > 0);
        }
        self.apply_topics(at, &plan, r, events);
        self.apply_static_infos(at, &plan, r);
        self.apply_filter_servers(&plan, r);
        if plan.loses_master {
            events.extend(self.wipe_for_missing_masters(at, [&r.broker]).into_values());
        }
        if lowest_before.is_some_and(|lowest| r.id < lowest) {
            self.push_lower_id(r, events);
        }
        if plan.leaves_group_alone() {
            let put = plan.put.iter().map(|(topic, _)| (*topic).clone());
            self.note_topic_change(&r.broker, version_before, at, put.chain(plan.absent.iter().cloned()));
        }
        Outcome::Done { changed: true }
    }

    /// Records that a registration advanced the group version from `from` to `to` and touched only `topics`.
    fn note_topic_change(
        &mut self,
        broker: &Name,
        from: Position,
        to: Position,
        topics: impl Iterator<Item = Name>,
    ) {
        let changes = self.topic_changes.entry(broker.clone()).or_default();
        *changes = changes.appended(from, to, topics);
    }

    /// Removes the brokers that this registration displaces.
    fn remove_replaced(&mut self, at: Position, plan: &Plan<'_>, r: &Registration, events: &mut Vec<Event>) {
        for (key, cause) in &plan.leaving {
            debug_assert!(self.live.contains_key(key), "the plan displaces {key:?}, which is not live");
            let Some(live) = self.live.get(key).cloned() else { continue };
            if live.broker == r.broker {
                // `put_broker` rewrites this broker's slot along with the rest of the group.
                self.forget_live(key);
                events.push(removed_event(key, &live, *cause));
            } else {
                let lowest = self.groups.get(&live.broker).and_then(|g| g.lowest().cloned());
                let name = live.broker.clone();
                self.detach(key, &live, *cause, events);
                self.repair_groups(at, &BTreeMap::from([(name, lowest)]), events);
            }
        }
        if let Some(id) = plan.former_id {
            let key = BrokerKey { cluster: r.cluster.clone(), address: r.address.clone() };
            if let Some(live) = self.live.get(&key) {
                events.push(removed_event(&key, &BrokerLiveInfo { id, ..live.clone() }, RemovedBy::Moved));
            }
        }
    }

    /// Writes the group, the cluster and the live entry.
    fn put_broker(&mut self, at: Position, plan: &Plan<'_>, r: &Registration, events: &mut Vec<Event>) {
        let broker = self.shared_name(&r.broker);
        let cluster =
            self.clusters.get_key_value(&r.cluster).map_or_else(|| r.cluster.clone(), |(k, _)| k.clone());
        if plan.joins_cluster {
            self.clusters.entry(cluster.clone()).or_default().insert(broker.clone());
        }
        match self.groups.get_mut(&broker) {
            Some(group) if !plan.group_changes => group.version = at,
            Some(group) => *group = BrokerData { version: at, ..plan.group.clone() },
            None => {
                let group = BrokerData { version: at, cluster: cluster.clone(), ..plan.group.clone() };
                self.groups.insert(broker.clone(), group);
            }
        }
        let key = BrokerKey { cluster, address: r.address.clone() };
        let live = BrokerLiveInfo { incarnation: at, broker: broker.clone(), ..plan.live.clone() };
        let after = broker_bytes(&key, &live);
        let before = match self.live.get_mut(&key) {
            Some(present) => {
                let former = std::mem::replace(present, live);
                let bytes = broker_bytes(&key, &former);
                self.resume_registered(at, &key.address, former, events);
                bytes
            }
            None => {
                self.live.insert(key, live);
                0
            }
        };
        self.count_bytes(before, after);
        // Emitted even if only topics changed, because leases track the incarnation through this event.
        events.push(Event::BrokerRegistered {
            cluster: r.cluster.clone(),
            broker,
            id: r.id,
            address: r.address.clone(),
            ha_address: r.ha_address.clone(),
            first: !plan.known,
        });
    }

    fn apply_topics(&mut self, at: Position, plan: &Plan<'_>, r: &Registration, events: &mut Vec<Event>) {
        self.drop_queues(at, &plan.absent, |broker| *broker == r.broker);
        for topic in &plan.absent {
            events.push(Event::TopicGone { topic: topic.clone(), broker: Some(r.broker.clone()) });
        }
        self.put_queues(at, &r.broker, &plan.put, events);
    }

    fn apply_static_infos(&mut self, at: Position, plan: &Plan<'_>, r: &Registration) {
        for (topic, info) in plan.static_infos.iter().copied() {
            let infos = self.static_topics.entry(topic.clone()).or_default();
            let before = infos.insert(r.broker.clone(), Arc::new(info.clone()));
            self.count_bytes(
                before.map_or(0, |info| static_info_bytes(topic, &info)),
                static_info_bytes(topic, info),
            );
        }
        self.touch_topics(at, plan.static_infos.iter().map(|(topic, _)| topic));
    }

    fn apply_filter_servers(&mut self, plan: &Plan<'_>, r: &Registration) {
        let Some(list) = plan.filter_servers else { return };
        let key = BrokerKey { cluster: r.cluster.clone(), address: r.address.clone() };
        let before = if list.is_empty() {
            self.filter_servers.remove(&key)
        } else {
            self.filter_servers.insert(key, list.iter().cloned().collect())
        };
        self.count_bytes(before.map_or(0, |list| names_bytes(&list)), names_bytes(list));
    }
}

/// Builds the event for a removed broker.
pub(in crate::route_info) fn removed_event(
    key: &BrokerKey,
    live: &BrokerLiveInfo,
    cause: RemovedBy,
) -> Event {
    Event::BrokerRemoved {
        cluster: key.cluster.clone(),
        broker: live.broker.clone(),
        id: live.id,
        address: key.address.clone(),
        incarnation: live.incarnation,
        cause,
    }
}
