//! The health of brokers and topics. Every command and the web page get their marks from here.

mod conflicts;
mod losses;
mod lost_topics;
mod mark;
mod order_entry;
mod scans;
mod topics;
mod unlisted;

pub(crate) use conflicts::ENDED_AFTER_MS as CONFLICT_ENDED_AFTER_MS;
pub(crate) use lost_topics::{LostTopics, LostTopicsMemory, Routeless};
pub(crate) use mark::{Mark, MarkInfo};
pub(crate) use order_entry::OrderEntry;
pub(crate) use scans::{LastScans, Scans};
pub(crate) use topics::{
    SAMPLE_TOPICS, StrandedZone, TopicClass, TopicSample, accepts_writes, is_writable, stranded_zones,
};
pub(crate) use unlisted::Unlisted;

use crate::liveness::Liveness;
use crate::security::access::broker_proofs::RefusedBroker;
use crate::util::address::{is_loopback, unusable};
use crate::util::phrases::first_of;
use crate::util::printable::distinct;

use losses::{Loss, LostProcess};
use raft::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use storage::RouteInfo;
use storage::command::{Name, Origin};
use storage::directives::Directive;
use storage::outcome::Event;
use storage::route_info::{BrokerKey, Section};
use tokio::time::Instant;

/// A broker is overdue once it has been idle for this share of its timeout. Java's longest registration period
/// is half of the default timeout.
const OVERDUE_PERCENT: u64 = 60;

/// What the tables do not say about the brokers. Only the leader knows most of it.
#[derive(Debug, Default)]
pub(crate) struct Observations {
    pub(crate) idle_ms: BTreeMap<BrokerKey, u64>,
    /// The brokers held by the mass eviction guard; `None` if the leader did not answer.
    pub(crate) held: Option<BTreeSet<BrokerKey>>,
    /// The brokers that have stayed at one of several ready nodes, with that node.
    pub(crate) only_nodes: BTreeMap<BrokerKey, NodeId>,
    /// The brokers that exist twice, with their hosts, as this node sees them.
    pub(crate) twins: BTreeMap<BrokerKey, BTreeSet<IpAddr>>,
    /// The controlled groups with a member that fails to copy topics, as this node sees them.
    pub(crate) with_uncopied_topics: BTreeSet<Name>,
    /// By broker name, the sorted topics that stay routed although its master lacks them, as this node sees them.
    pub(crate) kept_topics: BTreeMap<Name, Arc<[Name]>>,
    /// The brokers that a node refuses, sorted by name and address.
    pub(crate) refused: Vec<RefusedBroker>,
    /// The number of brokers that no running node has heard.
    pub(crate) unheard: Option<u64>,
    /// Whether a broker without an idle time has not been heard. Otherwise it is only newer than these observations.
    pub(crate) has_gaps: bool,
}

impl Observations {
    pub(crate) async fn collect(liveness: &Liveness, deadline: Instant) -> Self {
        let (idle_ms, held, only_nodes, unheard) = tokio::join!(
            liveness.idle_times(deadline),
            liveness.held(deadline),
            liveness.sole_sessions(deadline),
            liveness.unheard(deadline)
        );
        let (held, has_gaps) = (held.map(BTreeSet::from_iter), unheard != Some(0));
        Self { idle_ms, held, only_nodes, unheard, has_gaps, ..Self::default() }
    }

    /// Adds another node's refusals. Of a process's reasons, the first stays.
    pub(crate) fn add_refused(&mut self, more: impl IntoIterator<Item = RefusedBroker>) {
        self.refused.extend(more);
        self.refused.sort_by(|a, b| (&a.broker, &a.address).cmp(&(&b.broker, &b.address)));
        self.refused.dedup_by(|a, b| (&a.broker, &a.address) == (&b.broker, &b.address));
    }

    /// Returns the refused processes of a broker name.
    pub(crate) fn refused_of(&self, broker: &str) -> &[RefusedBroker] {
        let from = &self.refused[self.refused.partition_point(|one| *one.broker < *broker)..];
        &from[..from.partition_point(|one| one.broker == broker)]
    }

    /// Returns the marks that say that a process may be dead.
    pub(crate) fn marks(&self, table: &RouteInfo, key: &BrokerKey) -> Vec<Mark> {
        let times = self.idle_ms.get(key).zip(table.live(key));
        let is_overdue =
            times.is_some_and(|(idle, live)| *idle > live.timeout_ms.saturating_mul(OVERDUE_PERCENT) / 100);
        let is_held = self.held.as_ref().is_some_and(|held| held.contains(key));
        let is_frozen = table.live(key).is_some_and(|live| table.is_suspended(live));
        present([(is_held, Mark::Held), (is_frozen, Mark::Frozen), (is_overdue, Mark::Overdue)])
    }
}

fn present<const N: usize>(marks: [(bool, Mark); N]) -> Vec<Mark> {
    marks.into_iter().filter_map(|(applies, mark)| applies.then_some(mark)).collect()
}

/// A broker name. It has no members if it is only drained, controlled, displaced, refused or lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "BrokerGroup"))]
pub(crate) struct GroupHealth {
    /// The broker name.
    pub(crate) broker: Name,
    /// The RocketMQ cluster, if known.
    pub(crate) cluster: Option<Name>,
    /// The number of topics on it.
    pub(crate) topics: usize,
    /// The name's own marks, and those of its members.
    pub(crate) marks: Vec<Mark>,
    /// Who drained it.
    pub(crate) drained_by: Option<Name>,
    /// When it was drained.
    pub(crate) drained_unix_ms: Option<u64>,
    /// Why, if they said so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) drain_reason: Option<Name>,
    /// The registered processes.
    pub(crate) members: Vec<MemberHealth>,
    /// The processes that died within the last hour and have not returned, as they were last registered.
    #[serde(default)]
    pub(crate) lost: Vec<LostProcess>,
    /// With the mark `conflict`, the two brokers and the setting to change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) conflict: Option<String>,
    /// With the mark `refused`, those processes. They may have left the routes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) refused: Vec<RefusedBroker>,
}

impl GroupHealth {
    /// Formats the marks, the addresses of the lost processes, and a conflict.
    pub(crate) fn state(&self) -> String {
        let addresses: Vec<_> = self.lost.iter().map(|lost| distinct(&lost.address)).collect();
        let marks = Mark::list_with_reasons(&self.marks, self.drain_reason.as_deref(), self.refused.first());
        let state =
            if addresses.is_empty() { marks } else { format!("{marks} (last at {})", addresses.join(", ")) };
        match &self.conflict {
            Some(conflict) => format!("{state}: {conflict}"),
            None => state,
        }
    }
}

/// A registered broker process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct MemberHealth {
    /// The broker ID; 0 for a master.
    pub(crate) id: i64,
    /// The registered `ip:port`.
    pub(crate) address: Name,
    /// The address that slaves replicate from.
    pub(crate) ha_address: Option<Name>,
    /// The time since its last heartbeat to any node, if known.
    pub(crate) idle_ms: Option<u64>,
    /// The idle time after which it is removed.
    pub(crate) timeout_ms: u64,
    /// Those of the process alone.
    pub(crate) marks: Vec<Mark>,
    /// With the mark `one-node`, the ID of that node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) only_node: Option<NodeId>,
}

/// Names the brokers that are connected to this node alone, if there are any.
pub(crate) fn brokers_only_at(groups: &[GroupHealth], node: NodeId) -> Option<String> {
    const LISTED_MAX: usize = 5;
    let members = groups.iter().flat_map(|group| group.members.iter().map(|member| (&group.broker, member)));
    let alone = members.filter(|(_, member)| member.only_node == Some(node));
    let alone: Vec<String> =
        alone.map(|(broker, member)| format!("{broker} at {}", member.address)).collect();
    (!alone.is_empty()).then(|| first_of(alone.get(..LISTED_MAX).unwrap_or(&alone), alone.len()))
}

/// Returns all broker names, sorted. `unix_ms` is the current time.
pub(crate) fn groups(
    table: &RouteInfo,
    scans: &Scans,
    seen: &Observations,
    unix_ms: u64,
) -> Vec<GroupHealth> {
    let losses = losses::by_name(table, unix_ms);
    let mut conflicts = conflicts::by_name(table, unix_ms);
    conflicts.extend(conflicts::of_twins(table, &seen.twins));
    let clashing = scans.clashing(table);
    let mut names: BTreeSet<&Name> = table.groups().map(|(name, _)| name).collect();
    names.extend(table.drains().map(|(name, _)| name).chain(losses.keys().chain(conflicts.keys()).copied()));
    names.extend(seen.refused.iter().map(|refused| &refused.broker));
    names.extend(table.controlled_groups().filter(|_| table.is_controller()).map(|(name, _)| name));
    names
        .into_iter()
        .map(|name| group(table, seen, name, losses.get(name), conflicts.remove(name), clashing))
        .collect()
}

fn group(
    table: &RouteInfo,
    seen: &Observations,
    broker: &Name,
    loss: Option<&Loss<'_>>,
    conflict: Option<String>,
    clashing: &BTreeSet<Name>,
) -> GroupHealth {
    let (registered, refused) = (table.group(broker), seen.refused_of(broker));
    let member = |(id, address): &(i64, Name)| {
        let key = table.broker_key(broker, address)?;
        let live = table.live(&key)?;
        let only_node = seen.only_nodes.get(&key).copied();
        Some(MemberHealth {
            id: *id,
            address: address.clone(),
            ha_address: live.ha_address.clone(),
            idle_ms: seen.idle_ms.get(&key).copied(),
            timeout_ms: live.timeout_ms,
            marks: [
                present([
                    (refused.iter().any(|one| one.address == *address), Mark::Refused),
                    (unusable(address).is_some(), Mark::BadAddress),
                    (clashing.contains(address), Mark::AddressClash),
                ]),
                seen.marks(table, &key),
                present([
                    (seen.has_gaps && !seen.idle_ms.contains_key(&key), Mark::Unheard),
                    (only_node.is_some(), Mark::OneNode),
                    (
                        is_loopback(address)
                            && live.origin.as_ref().and_then(Origin::ip).is_some_and(|ip| !ip.is_loopback()),
                        Mark::LoopbackAddress,
                    ),
                ]),
            ]
            .concat(),
            only_node,
        })
    };
    let members: Vec<_> =
        registered.iter().flat_map(|group| group.brokers.iter()).filter_map(member).collect();
    let drain = table.drain(broker);
    let lost = loss.map(|loss| loss.processes.clone()).unwrap_or_default();
    let has_lost_replica = !lost.is_empty() && has_master(table, broker);
    let controlled =
        Some(table.controlled_group(broker)).filter(|group| table.is_controller() && !group.is_absent());
    let is_excluded = |id: &i64| table.directive(broker, Directive::Exclude(*id)).is_some();
    let own = present([
        (conflict.is_some(), Mark::Conflict),
        (!refused.is_empty(), Mark::Refused),
        (!lost.is_empty() && registered.is_none(), Mark::Lost),
        (!has_master(table, broker), Mark::NoMaster),
        (is_single_copy(table, broker, has_lost_replica && members.len() == 1), Mark::SingleCopy),
        (seen.with_uncopied_topics.contains(broker), Mark::UncopiedTopics),
        (is_wiped(table, broker), Mark::WriteWiped),
        (has_lost_replica, Mark::ReplicaLost),
        (controlled.is_some() && table.pause(broker).is_some(), Mark::Paused),
        (drain.is_some(), Mark::Drained),
        (controlled.is_some_and(|group| group.replicas.keys().any(is_excluded)), Mark::Excluded),
    ]);
    let marks: BTreeSet<Mark> =
        members.iter().flat_map(|member| &member.marks).chain(&own).copied().collect();
    GroupHealth {
        broker: broker.clone(),
        cluster: registered.map(|group| &group.cluster).or(loss.map(|loss| loss.cluster)).cloned(),
        topics: table.topic_count(broker),
        marks: marks.into_iter().collect(),
        drained_by: drain.map(|origin| origin.peer.clone()),
        drained_unix_ms: drain.map(|origin| origin.unix_ms),
        drain_reason: table
            .directive(broker, Directive::Drain)
            .map(|given| given.reason.clone())
            .filter(|text| !text.is_empty()),
        members,
        lost,
        conflict,
        refused: refused.to_vec(),
    }
}

/// Only a controller knows which replicas are in sync. Without one, `is_left_alone` decides.
fn is_single_copy(table: &RouteInfo, broker: &str, is_left_alone: bool) -> bool {
    let group = table.controlled_group(broker);
    if group.is_absent() || !table.is_controller() { is_left_alone } else { group.has_single_copy() }
}

fn has_master(table: &RouteInfo, broker: &str) -> bool {
    table.group(broker).is_some_and(|group| group.master().is_some())
}

pub(crate) fn is_wiped(table: &RouteInfo, broker: &str) -> bool {
    let last_was_wipe = || {
        table.history_section(Section::Admin).rev().find_map(|record| match &record.event {
            Event::PermissionChanged { broker: name, writable, .. } if name == broker => Some(!writable),
            _ => None,
        })
    };
    // A topic that is created after a wipe is writable, and leaves the others as they are.
    let (read_only, all) = (table.read_only_topic_count(broker), table.topic_count(broker));
    read_only > all / 2 && (read_only == all || last_was_wipe() == Some(true))
}

#[cfg(test)]
pub(crate) mod tests;
