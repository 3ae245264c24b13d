//! What operators see of the controller: each group's status, and the alerts.

use super::observed::{Observed, Presence};
use super::replacement::{Objection, may_replace};
use super::rules::Refusal;
use raft::{Alert, AlertKey};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Name;
use storage::controller::{ControlledGroup, GroupPhase, id_list};
use tokio::time::Instant;

/// A refused broker retries every 5 s, so its alert ends soon after the cause does.
const REFUSAL_ALERT_FOR: Duration = Duration::from_secs(30);
const REFUSED_GROUPS_MAX: usize = 1_024;
const UNCLEAN_ALERT_MS: u64 = 3_600_000;
/// The number of broker names in the text of an alert.
const ALERT_NAMES_MAX: usize = 5;

/// A group in `GET /api/v1/controller`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GroupStatus {
    pub(crate) broker: Name,
    pub(crate) cluster: Name,
    pub(crate) master: Option<i64>,
    pub(crate) master_address: Option<Name>,
    pub(crate) master_epoch: i32,
    pub(crate) sync_state_set: Vec<i64>,
    pub(crate) sync_state_set_epoch: i32,
    pub(crate) replicas: Vec<ReplicaStatus>,
    /// Why the group has no master or no failover.
    pub(crate) problem: Option<Problem>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReplicaStatus {
    pub(crate) id: i64,
    pub(crate) address: Name,
    pub(crate) in_sync: bool,
    pub(crate) alive: bool,
    /// The fields below come from heartbeats, and are absent if no node has a recent one.
    pub(crate) idle_ms: Option<u64>,
    pub(crate) epoch: Option<i32>,
    pub(crate) max_offset: Option<i64>,
    /// How far the commit log is behind the master's. The two heartbeats may be up to a second apart.
    pub(crate) lag_bytes: Option<i64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Problem {
    /// A stable identifier.
    pub(crate) code: String,
    pub(crate) text: String,
}

impl GroupStatus {
    pub(super) fn of(seen: &Observed<'_>) -> Self {
        let group = &*seen.group;
        let newest =
            |id: i64| seen.sightings_of(id).min_by_key(|sighting| sighting.age).map(|s| &s.heartbeat);
        let master_offset = group.master.and_then(newest).map(|heartbeat| heartbeat.max_offset);
        let replicas = group.replicas.iter().map(|(&id, replica)| {
            let max_offset = newest(id).map(|heartbeat| heartbeat.max_offset);
            ReplicaStatus {
                id,
                address: replica.address.clone(),
                in_sync: group.sync_state_set.contains(&id),
                alive: seen.is_alive(id),
                idle_ms: seen.idle(id).and_then(|idle| u64::try_from(idle.as_millis()).ok()),
                epoch: newest(id).map(|heartbeat| heartbeat.epoch),
                max_offset,
                lag_bytes: master_offset
                    .zip(max_offset)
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
            problem: problem(seen).map(|(code, text)| Problem { code: code.to_owned(), text }),
        }
    }
}

fn problem(seen: &Observed<'_>) -> Option<(&'static str, String)> {
    const FORCE: &str = "`controller elect --force` elects a running replica, which may lose messages";
    let group = &*seen.group;
    let is_any_member_alive = group.sync_state_set.iter().any(|id| seen.is_alive(*id));
    Some(match (group.phase, seen.master_presence()) {
        (GroupPhase::Restored { .. }, _) => (
            "restored",
            format!(
                "the state was restored, and no master has registered since. If none is running, {FORCE}"
            ),
        ),
        _ if group.is_absent() || seen.is_outdated() => (
            "unknown-history",
            format!(
                "the brokers have ids or epochs that this controller did not assign. Run `controller import`; if \
                 their controller is gone, {FORCE}"
            ),
        ),
        (GroupPhase::New, _) => ("new", "no broker has asked for the first election yet".to_owned()),
        (GroupPhase::Imported, _) => (
            "imported",
            "no failover until the master sends its heartbeats here; set controllerAddr on all brokers"
                .to_owned(),
        ),
        (GroupPhase::Active, Some(Presence::Alive)) => return None,
        (GroupPhase::Active, None) if is_any_member_alive => {
            ("electing", "an in-sync replica is back; its broker asks for an election within 5 s".to_owned())
        }
        (GroupPhase::Active, Some(_)) if is_any_member_alive => {
            let text = if may_replace(seen, None) == Err(Objection::NoWitness) {
                "the master is not heard, but the other replicas were interrupted too; it is replaced once one of \
                 them has been heard for a whole heartbeat timeout"
            } else {
                "the master is dead, and an in-sync replica is about to replace it"
            };
            ("electing", text.to_owned())
        }
        (GroupPhase::Active, _) => (
            "no-in-sync-replica",
            format!(
                "no member of the SyncStateSet ({}) is alive. Start one; otherwise {FORCE}",
                id_list(&group.sync_state_set)
            ),
        ),
    })
}

/// The problems that only this node knows of.
#[derive(Debug, Default)]
pub(super) struct Troubles {
    refused: BTreeMap<Name, (Instant, Refusal)>,
    dead_masters: Vec<Name>,
    held: Vec<Name>,
}

/// The groups that need attention, by kind of problem.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    pub(crate) groups: usize,
    pub(crate) without_master: Vec<Name>,
    pub(crate) single_copy: Vec<Name>,
    pub(crate) unclean: Vec<Name>,
    pub(crate) suspended: Vec<Name>,
    /// Broker names whose brokers this node has refused lately.
    pub(crate) refused: Vec<Name>,
    refusals: BTreeSet<Refusal>,
}

impl Troubles {
    pub(super) fn refuse(&mut self, broker: &Name, refusal: Refusal, now: Instant) {
        self.refused.retain(|_, (at, _)| now < *at + REFUSAL_ALERT_FOR);
        if self.refused.len() < REFUSED_GROUPS_MAX || self.refused.contains_key(broker) {
            self.refused.insert(broker.clone(), (now, refusal));
        }
    }

    /// Records the findings of the leader's last pass. Both lists are sorted.
    pub(super) fn set_findings(&mut self, dead_masters: &[Name], held: &[Name]) {
        self.dead_masters = dead_masters.to_vec();
        self.held = held.to_vec();
    }

    pub(super) fn summary(&self, table: &RouteInfo, now: Instant, unix_ms: u64) -> Summary {
        let groups_where = |holds: &dyn Fn(&Name, &ControlledGroup) -> bool| -> Vec<Name> {
            table
                .controlled_groups()
                .filter(|(name, g)| holds(name, g))
                .map(|(name, _)| name.clone())
                .collect()
        };
        let refused = || self.refused.iter().filter(|(_, (at, _))| now < *at + REFUSAL_ALERT_FOR);
        Summary {
            groups: table.controlled_groups().count(),
            without_master: groups_where(&|name, group| {
                group.master.is_none() || self.dead_masters.binary_search(name).is_ok()
            }),
            single_copy: groups_where(&|_, group| {
                group.master.is_some() && group.sync_state_set.len() == 1 && group.replicas.len() > 1
            }),
            unclean: groups_where(&|_, group| {
                group.unclean_unix_ms.is_some_and(|at| unix_ms < at.saturating_add(UNCLEAN_ALERT_MS))
            }),
            suspended: groups_where(&|name, group| {
                matches!(group.phase, GroupPhase::Imported | GroupPhase::Restored { .. })
                    || self.held.binary_search(name).is_ok()
            }),
            refused: refused().map(|(name, _)| name.clone()).collect(),
            refusals: refused().map(|(_, (_, refusal))| *refusal).collect(),
        }
    }
}

impl Summary {
    pub(crate) fn alerts(&self) -> Vec<Alert> {
        const STATUS: &str = "See `raft-namesrv controller status`";
        let advice = self.refusals.iter().map(|refusal| match refusal {
            Refusal::UnknownIdentity => {
                "They have ids from another controller; see `raft-namesrv docs controller`"
            }
            Refusal::OldProtocol => "Upgrade brokers older than 5.1.3",
            Refusal::OtherCluster => "Correct brokers whose brokerClusterName is not that of their group",
        });
        let refused_advice = advice.collect::<Vec<_>>().join(". ");
        let all = [
            (AlertKey::NoMaster, &self.without_master, "no living master", STATUS),
            (
                AlertKey::SingleCopy,
                &self.single_copy,
                "only the master is in sync, so no failover is possible",
                STATUS,
            ),
            (
                AlertKey::UncleanElection,
                &self.unclean,
                "an unclean election in the last hour may have lost messages",
                "See `raft-namesrv why NAME`",
            ),
            (
                AlertKey::FailoverSuspended,
                &self.suspended,
                "automatic failover is suspended after an import, a restore, or the silence of most masters",
                STATUS,
            ),
            (AlertKey::RefusedBrokers, &self.refused, "the controller refuses brokers", &refused_advice),
        ];
        let raised = all.into_iter().filter(|(_, brokers, ..)| !brokers.is_empty());
        raised
            .map(|(key, brokers, what, advice)| {
                Alert::new(&key, format!("{}: {what}. {advice}", named(brokers)))
            })
            .collect()
    }
}

fn named(brokers: &[Name]) -> String {
    let (shown, rest) = brokers.split_at(brokers.len().min(ALERT_NAMES_MAX));
    let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    format!("{}{more}", shown.join(", "))
}
