//! Each group's status, as operators see it.

use super::hidden::HiddenTopic;
use super::uncopied::Uncopied;
use super::{NAMED_MAX, SAFE_RETURN};
use crate::controller::decisions::candidacy::{outlasts_set, ranked, veto};
use crate::controller::decisions::fence;
use crate::controller::decisions::objection::{ELECTING, Effect};
use crate::controller::decisions::observed::{Claim, LossPolicy, Observed, Presence};
use crate::controller::decisions::replacement::{ReplacementObjection, may_replace};
use crate::util::text::shell_word;
use serde::{Deserialize, Serialize};
use storage::command::Name;
use storage::controller::{Candidate, GroupPhase, id_list};
use storage::directives::{ALL_GROUPS, Directive};
use storage::route_info::Given;

const STOPPING: &str = "stopping";

/// The parameters of `GET /api/v1/controller`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct StatusQuery {
    pub(crate) broker: Option<Name>,
    /// Whether to list every hidden and uncopied topic.
    pub(crate) all_topics: bool,
}

impl StatusQuery {
    #[cfg(feature = "cli")]
    pub(crate) fn path(&self) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(self.broker.iter().map(|broker| ("broker", broker)));
        format!(
            "/api/v1/controller?{}",
            query.append_pair("allTopics", &self.all_topics.to_string()).finish()
        )
    }

    pub(in crate::controller) fn topics_max(&self) -> usize {
        if self.all_topics { usize::MAX } else { NAMED_MAX }
    }
}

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
    #[serde(default)]
    pub(crate) maintenance: Vec<Maintenance>,
    /// The first few, or all.
    #[serde(default)]
    pub(crate) hidden_topics: Vec<HiddenTopic>,
    /// A node of 0.1.4 lists all instead.
    #[serde(default)]
    pub(crate) hidden_topic_count: usize,
    #[serde(default)]
    pub(crate) uncopied_topics: Vec<Uncopied>,
}

/// A directive that applies to a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Maintenance {
    /// A stable identifier.
    code: String,
    /// The replica.
    id: Option<i64>,
    pub(crate) text: String,
    pub(crate) by: Name,
    unix_ms: u64,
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
    /// Absent if a replica outside the set is ahead, because its log may be another one.
    pub(crate) lag_bytes: Option<i64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Problem {
    /// A stable identifier.
    pub(crate) code: String,
    pub(crate) text: String,
}

impl GroupStatus {
    /// Returns whether a replica is marked as about to stop.
    #[cfg(feature = "cli")]
    pub(crate) fn is_stopping(&self, id: i64) -> bool {
        self.maintenance.iter().any(|given| given.code == STOPPING && given.id == Some(id))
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
            problem: problem(seen, unix_ms).map(|(code, text)| Problem {
                code: code.to_owned(),
                text: text + &return_advice(seen, code) + &removal_advice(seen),
            }),
        }
    }
}

fn maintenance(seen: &Observed<'_>) -> Vec<Maintenance> {
    let own = seen.broker.as_str();
    let pauses = [("all-paused", ALL_GROUPS, Directive::Pause), ("paused", own, Directive::Pause)];
    let of_replica =
        |id: &i64| [("excluded", own, Directive::Exclude(*id)), (STOPPING, own, Directive::Stop(*id))];
    let describe = |(code, broker, directive): (&str, &str, Directive)| {
        let Given { origin, reason } = seen.table.directive(broker, directive)?;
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

/// Applies while a group waits with a dead master and running slaves, whatever it waits for.
fn return_advice(seen: &Observed<'_>, code: &str) -> String {
    let group = &*seen.group;
    let is_last_master_dead = group.master.or(group.former_master).is_some_and(|id| !seen.is_alive(id));
    let is_waiting = group.phase == GroupPhase::Active && code != ELECTING && !seen.is_outdated();
    if is_waiting && is_last_master_dead && group.replicas.keys().any(|id| seen.is_alive(*id)) {
        format!(". {SAFE_RETURN}")
    } else {
        String::new()
    }
}

/// The controller keeps a group that was retired, and its problem with it.
fn removal_advice(seen: &Observed<'_>) -> String {
    let is_running = |id: &i64| seen.is_alive(*id) || seen.registration(*id).is_some();
    if seen.group.is_absent() || seen.group.replicas.keys().any(is_running) {
        return String::new();
    }
    format!(
        ". If the group is gone for good, remove it with `mqadmin cleanBrokerMetadata -a NODE_ADDRESS -c CLUSTER -bn {}`",
        shell_word(seen.broker)
    )
}

/// A fence needs a working master, so only a forced election replaces one that is still a slave.
fn role_advice(seen: &Observed<'_>) -> String {
    if seen.claim != Some(Claim::Slave) {
        return "the winner has not registered as the master, so it may refuse messages. Check its log, and restart it".to_owned();
    }
    let is_fit = |c: &Candidate| c.is_in_sync && Some(c.id) != seen.group.master && veto(seen, c.id).is_ok();
    let other = ranked(seen).into_iter().find(is_fit);
    let command = other.map(|c| {
        format!(", or run `raft-namesrv controller elect {} --id {} --force`", shell_word(seen.broker), c.id)
    });
    format!(
        "the winner still registers as a slave, so it refuses messages. Restart it{}",
        command.unwrap_or_default()
    )
}

fn problem(seen: &Observed<'_>, unix_ms: u64) -> Option<(&'static str, String)> {
    const FORCE: &str = "`controller elect --force` elects a running replica, which may lose messages";
    let group = &*seen.group;
    let is_any_member_alive = group.sync_state_set.iter().any(|id| seen.is_alive(*id));
    let vetoed = ranked(seen)
        .into_iter()
        .find(|c| c.is_in_sync)
        .and_then(|best| Some((best.id, veto(seen, best.id).err()?)));
    Some(match (group.phase, seen.master_presence()) {
        (GroupPhase::Restored { .. }, _) => (
            "restored",
            format!(
                "the state was restored, and no master has been adopted since. If that lasts, {FORCE}"
            ),
        ),
        _ if group.is_absent() || seen.is_outdated() => (
            "unknown-history",
            format!(
                "the brokers have ids or epochs that this controller did not assign. Run `controller import`; if \
                 their controller is gone, {FORCE}"
            ),
        ),
        (GroupPhase::New, _) => match seen.plain_master() {
            Some(address) => ("plain-master", format!("restart the plain master {address} in controller mode. If it is lost or has moved, {FORCE}")),
            None => ("new", "no broker has asked for the first election yet".to_owned()),
        },
        (GroupPhase::Imported, _) => (
            "imported",
            "no failover until the master sends its heartbeats here; set controllerAddr on all brokers"
                .to_owned(),
        ),
        (GroupPhase::Active, Some(Presence::Alive)) if seen.is_winner_overdue(unix_ms) => ("role-not-taken", role_advice(seen)),
        (GroupPhase::Active, None) if fence::awaited_winner(seen).is_some() => ("switching", format!("the master has been told to step down for replica {}", group.notes.fence?.winner)),
        (GroupPhase::Active, Some(Presence::Alive)) => ("switching", format!("a switchover to replica {} is in progress", group.notes.fence?.winner)),
        (GroupPhase::Active, _) if seen.is_paused() => (
            "paused",
            "no master is running, and elections are paused. Start the last master, or run `controller elect`".to_owned(),
        ),
        (GroupPhase::Active, None) if seen.loss_policy == LossPolicy::Elect && seen.candidates().iter().any(|c| outlasts_set(seen, c)) => {
            (ELECTING, "the last master is back without some of its messages, and a replica with a longer log is about to replace it".to_owned())
        }
        (GroupPhase::Active, _) if vetoed.is_some() => {
            let (id, why) = vetoed?;
            match why.effect() {
                Effect::Vetoes(code) if code != ELECTING => (code, format!("{}. {FORCE}", why.explain(seen.broker, id))),
                _ => (ELECTING, why.explain(seen.broker, id)),
            }
        }
        (GroupPhase::Active, None) if is_any_member_alive && group.notes.fence.is_none() => {
            (ELECTING, "an in-sync replica is back; its broker asks for an election within 5 s".to_owned())
        }
        (GroupPhase::Active, _) if is_any_member_alive => {
            let text = match may_replace(seen, None) {
                Err(ReplacementObjection::NoWitness) => {
                    "the master is not heard, but the other replicas were interrupted too; it is replaced once one of \
                     them has been heard for a whole heartbeat timeout"
                }
                Err(ReplacementObjection::MayReturn) => "the master is not heard; an in-sync replica replaces it unless it reconnects soon",
                _ => "the master is dead, and an in-sync replica is about to replace it",
            };
            (ELECTING, text.to_owned())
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
