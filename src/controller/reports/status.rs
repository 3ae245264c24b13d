//! Each group's status, as operators see it.

use super::NAMED_MAX;
use super::hidden::HiddenTopic;
use super::problem::Problem;
use super::uncopied::Uncopied;
use crate::controller::decisions::observed::Observed;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use storage::command::Name;
use storage::directives::{ALL_GROUPS, Directive};
use storage::route_info::DirectiveOrigin;

const STOPPING: &str = "stopping";

/// The parameters of `GET /api/v1/controller`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct StatusQuery {
    /// Select only this broker name.
    pub(crate) broker: Option<Name>,
    /// List every hidden and uncopied topic, instead of the first ten of each list.
    pub(crate) all_topics: bool,
}

impl StatusQuery {
    pub(in crate::controller) fn topics_max(&self) -> usize {
        if self.all_topics { usize::MAX } else { NAMED_MAX }
    }
}

/// The replicas of one broker name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ControlledGroup"))]
pub(crate) struct GroupStatus {
    /// The broker name.
    pub(crate) broker: Name,
    /// The RocketMQ cluster.
    pub(crate) cluster: Name,
    /// The master's replica ID.
    pub(crate) master: Option<i64>,
    pub(crate) master_address: Option<Name>,
    pub(crate) master_epoch: i32,
    /// The IDs of the in-sync replicas.
    pub(crate) sync_state_set: Vec<i64>,
    pub(crate) sync_state_set_epoch: i32,
    pub(crate) replicas: Vec<ReplicaStatus>,
    /// Why the group has no master or no failover.
    pub(crate) problem: Option<Problem>,
    pub(crate) maintenance: Vec<Maintenance>,
    /// Topics that the master lacks, or has fewer queues of, since an election in the last hour. Empty for a caller who
    /// may not read topics.
    pub(crate) hidden_topics: Vec<HiddenTopic>,
    /// The number of hidden topics, listed or not.
    pub(crate) hidden_topic_count: usize,
    /// The members of the SyncStateSet that have lacked topics of their master for two minutes.
    pub(crate) uncopied_topics: Vec<Uncopied>,
}

/// What an operator has ordered for a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Maintenance {
    /// A stable identifier.
    #[cfg_attr(test, schemars(extend("x-extensible-enum" = ["all-paused", "paused", "excluded", "stopping"])))]
    code: String,
    /// The replica.
    id: Option<i64>,
    /// A sentence, with the operator's reason.
    pub(crate) text: String,
    /// Who ordered it.
    pub(crate) by: Name,
    /// When.
    unix_ms: u64,
}

/// A replica. The nullable fields come from heartbeats, and are null without a recent one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Replica"))]
pub(crate) struct ReplicaStatus {
    pub(crate) id: i64,
    pub(crate) address: Name,
    /// Whether it is in the SyncStateSet.
    pub(crate) in_sync: bool,
    pub(crate) alive: bool,
    /// Whether it is not alive only because its heartbeats lack permission.
    #[serde(default)]
    pub(crate) refused: bool,
    /// The fields below come from heartbeats, and are absent if no node has a recent one.
    pub(crate) idle_ms: Option<u64>,
    /// The epoch that it reports.
    pub(crate) epoch: Option<i32>,
    /// The end of its commit log.
    pub(crate) max_offset: Option<i64>,
    /// How far the commit log is behind the master's. The two heartbeats may be up to a second apart.
    /// Absent if a replica outside the set is ahead, because its log may be another one.
    pub(crate) lag_bytes: Option<i64>,
}

impl GroupStatus {
    /// Returns whether a replica is marked as about to stop.
    #[cfg(feature = "cli")]
    pub(crate) fn is_stopping(&self, id: i64) -> bool {
        self.maintenance.iter().any(|given| given.code == STOPPING && given.id == Some(id))
    }

    /// Marks the replicas that the access check keeps from the controller, which takes them for dead.
    pub(crate) fn mark_refused(&mut self, is_refused: impl Fn(&str) -> bool) {
        for replica in &mut self.replicas {
            replica.refused = !replica.alive && is_refused(&replica.address);
        }
        let is_needed = |replica: &&ReplicaStatus| replica.in_sync || self.sync_state_set.is_empty();
        let refused = self.replicas.iter().filter(|replica| replica.refused).filter(is_needed);
        let ids: BTreeSet<i64> = refused.map(|replica| replica.id).collect();
        if let Some(problem) = self.problem.as_mut().filter(|_| !ids.is_empty()) {
            problem.blame_refusal(&self.broker, &ids);
        }
    }

    pub(in crate::controller) fn of(seen: &Observed<'_>, unix_ms: u64) -> Self {
        let group = &*seen.group;
        let newest = |id: i64| seen.newest(id).map(|s| &s.heartbeat);
        let master_offset = group.master.and_then(newest).map(|heartbeat| heartbeat.max_offset);
        let replicas = group.replicas.iter().map(|(&id, replica)| {
            let max_offset = newest(id).map(|heartbeat| heartbeat.max_offset);
            ReplicaStatus {
                id,
                address: replica.address.clone(),
                in_sync: group.sync_state_set.contains(&id),
                alive: seen.is_alive(id),
                refused: false,
                idle_ms: seen.idle(id).and_then(|idle| u64::try_from(idle.as_millis()).ok()),
                epoch: newest(id).map(|heartbeat| heartbeat.epoch),
                max_offset,
                lag_bytes: master_offset
                    .zip(max_offset)
                    .filter(|(master, own)| own <= master || group.sync_state_set.contains(&id))
                    .map(|(master, own)| master.saturating_sub(own).max(0)),
            }
        });
        Self {
            broker: seen.broker.clone(),
            cluster: group.cluster.clone(),
            master: group.master,
            master_address: group.master_address().cloned(),
            master_epoch: group.master_epoch,
            sync_state_set: group.sync_state_set.iter().copied().collect(),
            sync_state_set_epoch: group.set_epoch,
            replicas: replicas.collect(),
            maintenance: maintenance(seen),
            hidden_topics: Vec::new(),
            hidden_topic_count: 0,
            uncopied_topics: Vec::new(),
            problem: Problem::of(seen, unix_ms),
        }
    }
}

fn maintenance(seen: &Observed<'_>) -> Vec<Maintenance> {
    let own = seen.broker.as_str();
    let pauses = [("all-paused", ALL_GROUPS, Directive::Pause), ("paused", own, Directive::Pause)];
    let of_replica =
        |id: &i64| [("excluded", own, Directive::Exclude(*id)), (STOPPING, own, Directive::Stop(*id))];
    let describe = |(code, broker, directive): (&str, &str, Directive)| {
        let DirectiveOrigin { origin, reason } = seen.table.directive(broker, directive)?;
        let scope = if broker == own { "" } else { "in all groups, " };
        Some(Maintenance {
            code: code.to_owned(),
            id: directive.replica(),
            text: format!("{scope}{}", directive.describe(Some(reason))),
            by: origin.peer.clone(),
            unix_ms: origin.unix_ms,
        })
    };
    pauses.into_iter().chain(seen.group.replicas.keys().flat_map(of_replica)).filter_map(describe).collect()
}
