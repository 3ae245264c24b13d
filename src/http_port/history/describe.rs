//! Turns events into sentences.

use crate::namesrv::event_log::describe_conflict;
use crate::util::phrases::{counted, first_of, seconds};
use storage::command::{
    Cause, ClusterEvent, MemberAction, Name, PERM_READ, PERM_WRITE, QueueConfig, Suspension, SuspensionCause,
    UnlistedMappings,
};
use storage::controller::GroupChange;
use storage::directives::{ALL_GROUPS, Directive};
use storage::outcome::{ConflictKind, Event, PermissionCause, RegistrationSummary, RemovedBy};

/// Returns the topic and the broker name that an event refers to.
pub(super) fn names(event: &Event) -> (Option<&Name>, Option<&Name>) {
    match event {
        Event::TopicNew { topic, broker, .. } | Event::TopicChanged { topic, broker, .. } => {
            (Some(topic), Some(broker))
        }
        Event::TopicGone { topic, broker } => (Some(topic), broker.as_ref()),
        Event::GroupChanged { broker, .. } if broker == ALL_GROUPS => (None, None),
        Event::BrokerRegistered { broker, .. }
        | Event::BrokerRemoved { broker, .. }
        | Event::NameGone { broker, .. }
        | Event::PermissionChanged { broker, .. }
        | Event::MinBrokerIdChanged { broker, .. }
        | Event::GroupChanged { broker, .. }
        | Event::DrainChanged { broker, .. }
        | Event::Conflict { broker, .. } => (None, Some(broker)),
        Event::Registration(summary) => (None, Some(&summary.broker)),
        Event::Cluster(event) => (None, event.process().map(|(broker, _)| broker)),
        Event::ClusterGone { .. }
        | Event::ViewChanged { .. }
        | Event::KvChanged { .. }
        | Event::SettingsChanged { .. }
        | Event::UserChanged { .. }
        | Event::EvictionGuardChanged { .. } => (None, None),
    }
}

/// Returns an event's kind and description; `None` for events that histories omit.
pub(super) fn describe(event: &Event) -> Option<(&'static str, String)> {
    Some(match event {
        Event::BrokerRegistered { cluster, broker, id, address, .. } => {
            ("brokerRegistered", format!("{broker} id {id} at {address} registered in cluster {cluster}"))
        }
        Event::BrokerRemoved { broker, id, address, cause, .. } => {
            ("brokerRemoved", format!("{broker} id {id} at {address} removed: {}", reason(*cause)))
        }
        Event::NameGone { cluster, broker } => (
            "brokerNameGone",
            format!("{broker} has no process left in cluster {cluster}; its topics were removed"),
        ),
        Event::TopicNew { topic, broker, queues, resurrected } => {
            let again =
                if *resurrected { ", though it had been deleted: the broker still has it" } else { "" };
            ("topicNew", format!("{topic} new on {broker}: {}{again}", describe_queues(*queues)))
        }
        Event::TopicChanged { topic, broker, old, new } => (
            "topicChanged",
            format!(
                "{topic} changed on {broker}: {}, before: {}",
                describe_queues(*new),
                describe_queues(*old)
            ),
        ),
        Event::TopicGone { topic, broker } => {
            let from = broker.as_ref().map_or_else(String::new, |broker| format!(" from {broker}"));
            ("topicGone", format!("{topic} gone{from}"))
        }
        Event::PermissionChanged { broker, writable, why, topics } => {
            let what = if *writable { "restored" } else { "wiped" };
            let why = match why {
                PermissionCause::Asked => "",
                PermissionCause::MasterGone => ": its master is gone, so a slave is acting as the master",
            };
            ("permissionChanged", format!("write permission of {broker} {what} ({topics} topics){why}"))
        }
        Event::Conflict { kind: ConflictKind::StateVersion, broker, id, holder, claimant } => (
            "conflict",
            format!(
                "{broker} id {id} has passed to {holder}, so an outdated registration of {claimant} was ignored; this is normal during a failover"
            ),
        ),
        Event::Conflict { kind, broker, id, holder, claimant } => (
            "conflict",
            format!(
                "{}: {broker} id {id}, held by {holder}, claimed by {claimant}",
                describe_conflict(*kind)
            ),
        ),
        Event::Registration(summary) => describe_registration(summary),
        Event::GroupChanged { broker, change }
            if matches!(**change, GroupChange::Directed { directive: Directive::Drain, .. }) =>
        {
            ("brokerDrained", format!("{broker} {change}"))
        }
        Event::GroupChanged { broker, change } => {
            let subject = if broker == ALL_GROUPS { "all groups" } else { broker };
            (group_change_kind(change), format!("{subject}: {change}"))
        }
        Event::Cluster(event) => describe_cluster_event(event),
        _ => return describe_configuration(event),
    })
}

fn describe_configuration(event: &Event) -> Option<(&'static str, String)> {
    Some(match event {
        Event::KvChanged { namespace, key, deleted } => {
            ("kvChanged", format!("KV entry {namespace}/{key} {}", if *deleted { "deleted" } else { "put" }))
        }
        Event::SettingsChanged { changes } => {
            let texts = changes.iter().map(|(name, old, new)| {
                format!("{name} changed from {} to {}", or_empty(old), or_empty(new))
            });
            ("settingsChanged", texts.collect::<Vec<_>>().join(", "))
        }
        Event::EvictionGuardChanged { active } => {
            let what = if *active { "began: most brokers disappeared at once" } else { "ended" };
            ("evictionGuardChanged", format!("the mass eviction guard {what}"))
        }
        Event::UserChanged { access_key, role } => {
            let what = role.map_or_else(|| "deleted".to_owned(), |role| format!("set with role {role}"));
            ("userChanged", format!("user {access_key} {what}"))
        }
        Event::DrainChanged { broker, drained: true } => ("brokerDrained", format!("{broker} drained")),
        Event::DrainChanged { broker, drained: false } => ("brokerUndrained", format!("{broker} undrained")),
        Event::ViewChanged { name, size: Some((networks, addresses)) } => {
            let size = [counted(*networks as usize, "network"), counted(*addresses as usize, "mapping")];
            ("viewChanged", format!("address view {name} set: {}", size.join(", ")))
        }
        Event::ViewChanged { name, size: None } => ("viewChanged", format!("address view {name} deleted")),
        _ => return None,
    })
}

fn describe_registration(summary: &RegistrationSummary) -> (&'static str, String) {
    let RegistrationSummary { cluster, broker, id, address, examples, .. } = summary;
    let counts =
        [(summary.topics_new, "new"), (summary.topics_changed, "changed"), (summary.topics_gone, "removed")];
    let counts =
        counts.into_iter().filter(|(count, _)| *count > 0).map(|(count, what)| (count as usize, what));
    let total = counts.clone().map(|(count, _)| count).sum();
    let parts: Vec<String> = counts.map(|(count, what)| counted(count, &format!("{what} topic"))).collect();
    let topics = if total == 0 {
        String::new()
    } else {
        format!(" with {} ({})", parts.join(", "), first_of(examples, total))
    };
    if summary.joined {
        ("brokerRegistered", format!("{broker} id {id} at {address} registered in cluster {cluster}{topics}"))
    } else {
        let cause = if summary.topics_gone > 0 { "; it no longer lists those that were removed" } else { "" };
        ("topicsChanged", format!("{broker} id {id} at {address} registered again{topics}{cause}"))
    }
}

fn describe_cluster_event(event: &ClusterEvent) -> (&'static str, String) {
    match event {
        ClusterEvent::LeaderElected { node, term } => {
            ("leaderElected", format!("node {node} is the leader in term {term}"))
        }
        ClusterEvent::MembersChanged { voters, learners } => {
            let list =
                |ids: &[u64]| if ids.is_empty() { "none".to_owned() } else { first_of(ids, ids.len()) };
            ("membersChanged", format!("voters: {}; learners: {}", list(voters), list(learners)))
        }
        ClusterEvent::VersionRaised(to) => ("versionRaised", format!("the cluster version rose to {to}")),
        ClusterEvent::MemberChangeAsked { node, action } => {
            let what = match action {
                MemberAction::Add => format!("add node {node}"),
                MemberAction::Promote => format!("promote node {node}"),
                MemberAction::Remove => format!("remove node {node}"),
                MemberAction::Move => format!("change the address of node {node}"),
                MemberAction::ReplaceWith(new) => format!("replace node {node} with node {new}"),
            };
            ("memberChangeAsked", format!("asked to {what}"))
        }
        ClusterEvent::NodeDrained { node, drained: true } => ("nodeDrained", format!("node {node} drained")),
        ClusterEvent::NodeDrained { node, drained: false } => {
            ("nodeUndrained", format!("node {node} accepts clients again"))
        }
        ClusterEvent::Restored { revision } => (
            "clusterRestored",
            format!("the cluster was restored or recovered from the state at revision {revision}"),
        ),
        ClusterEvent::Suspension(Suspension { broker, address, cause, .. }) => {
            let (kind, what) = match cause {
                SuspensionCause::Frozen => ("brokerSuspended", "suspended: it stopped answering"),
                SuspensionCause::Woken => ("brokerResumed", "resumed: it answers again"),
                SuspensionCause::Unwitnessed => {
                    ("brokerResumed", "resumed: no node can tell that it is still frozen")
                }
            };
            (kind, format!("{broker} id 0 at {address} {what}"))
        }
        ClusterEvent::MappingsDropped(UnlistedMappings { broker, topics, .. }) => {
            let topics = first_of(topics.get(..3).unwrap_or(topics), topics.len());
            (
                "mappingsDropped",
                format!("static mapping of {topics} gone from {broker}: its master no longer lists it"),
            )
        }
    }
}

fn group_change_kind(change: &GroupChange) -> &'static str {
    match change {
        GroupChange::IdAssigned { .. } => "replicaAdded",
        GroupChange::AddressChanged { .. } => "replicaMoved",
        GroupChange::Restarted { .. } => "replicaRestarted",
        GroupChange::CaughtUp { .. } => "replicaCaughtUp",
        GroupChange::FenceStarted { .. } => "switchoverStarted",
        GroupChange::FenceConfirmed { .. } => "masterFenced",
        GroupChange::Directed { .. } => "maintenanceChanged",
        GroupChange::FenceAborted { .. } => "switchoverAborted",
        GroupChange::MasterElected(_) => "masterElected",
        GroupChange::MasterLost { .. } => "masterLost",
        GroupChange::SetChanged { .. } => "syncStateSetChanged",
        GroupChange::Cleaned { .. } => "replicasRemoved",
        GroupChange::Imported { .. } => "groupImported",
        GroupChange::Confirmed { .. } => "masterConfirmed",
    }
}

fn reason(cause: RemovedBy) -> String {
    match cause {
        RemovedBy::Removal(Cause::Expired { idle_ms }) => {
            format!("idle for {}; no node accepted a heartbeat from it", seconds(idle_ms))
        }
        RemovedBy::Removal(Cause::Disconnected) => "it closed its last connection".to_owned(),
        RemovedBy::Removal(Cause::Refused) => "its port refuses connections".to_owned(),
        RemovedBy::Removal(Cause::Asked) => "it unregistered".to_owned(),
        RemovedBy::Removal(Cause::Evicted) => "an operator evicted it".to_owned(),
        RemovedBy::Removal(Cause::Released) => {
            "an operator released it from the mass eviction guard".to_owned()
        }
        RemovedBy::Moved => "the same process took another id, as in an election, or another name".to_owned(),
        RemovedBy::Replaced => "another address took its id, as in an election or a move".to_owned(),
    }
}

pub(super) fn describe_queues(queues: QueueConfig) -> String {
    let permission = match (queues.perm & PERM_READ != 0, queues.perm & PERM_WRITE != 0) {
        (true, true) => "read+write",
        (true, false) => "read only",
        (false, true) => "write only",
        (false, false) => "no access",
    };
    format!("{} read and {} write queues, {permission}", queues.read, queues.write)
}

/// Makes an empty value visible in a sentence.
pub(super) fn or_empty(value: &str) -> &str {
    if value.is_empty() { "(empty)" } else { value }
}
