//! What keeps a group from having a working master, and what to do about it. An election is advised only if the rules
//! would hold it now, because its refusal points back to this advice.

use super::SAFE_RETURN;
use crate::controller::decisions::candidacy::{outlasts_set, ranked, veto};
use crate::controller::decisions::objection::{ELECTING, Effect, WinnerObjection, forced_election};
use crate::controller::decisions::observed::{LossPolicy, Observed, Presence, RegisteredRole};
use crate::controller::decisions::replacement::{ReplacementObjection, may_replace};
use crate::controller::decisions::restarts::RestartRisk;
use crate::controller::decisions::winner::{self, Occasion};
use crate::controller::decisions::{fence, first_election, recovery, step_down};
use crate::util::advice::shell_word;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use storage::command::Name;
use storage::controller::{Candidate, GroupPhase, id_list};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct Problem {
    /// A stable identifier.
    #[cfg_attr(test, schemars(extend("x-extensible-enum" = [
        "new", "electing", "no-in-sync-replica", "imported", "restored", "unknown-history",
        "role-not-taken", "plain-master", "awaiting-replicas", "log-lost", "switching", "paused", "excluded",
        "refused"
    ])))]
    pub(crate) code: String,
    /// What is wrong, and what to do.
    pub(crate) text: String,
}

/// A problem's code and text.
type Diagnosis = (&'static str, String);

impl Problem {
    pub(super) fn of(seen: &Observed<'_>, unix_ms: u64) -> Option<Self> {
        let (code, text) = diagnose(seen, unix_ms)?;
        Some(Self { code: code.to_owned(), text: text + &return_advice(seen, code) + &removal_advice(seen) })
    }

    /// Replaces advice that takes these replicas for dead, unless the group is about to get a master anyway.
    pub(super) fn blame_refusal(&mut self, broker: &str, ids: &BTreeSet<i64>) {
        if ![ELECTING, "switching"].contains(&&*self.code) {
            self.code = "refused".to_owned();
            self.text = format!(
                "replicas that the group needs ({}) are running, but the nodes refuse their requests. `raft-namesrv why {}` \
                 shows the reason; correct their credentials, or the users and access settings",
                id_list(ids),
                shell_word(broker)
            );
        }
    }
}

fn diagnose(seen: &Observed<'_>, unix_ms: u64) -> Option<Diagnosis> {
    let group = &*seen.group;
    let force_or = |otherwise: &str| force_advice(seen, unix_ms).unwrap_or_else(|| otherwise.to_owned());
    Some(match (group.phase, seen.master_presence()) {
        (GroupPhase::Restored { .. }, _) => (
            "restored",
            format!(
                "the state was restored, and no master has been adopted since. If that lasts, {}",
                force_or("start all replicas, and look here again")
            ),
        ),
        _ if group.is_absent() || seen.is_outdated() => (
            "unknown-history",
            format!(
                "the brokers have ids or epochs that this controller did not assign. Run `controller import`; if \
                 their controller is gone, {}",
                force_or(
                    "give the last master a new id: stop it, delete the file brokerIdentity in its store, start it, and \
                     look here again"
                )
            ),
        ),
        (GroupPhase::New, _) => match seen.plain_master() {
            Some(address) => (
                "plain-master",
                format!(
                    "restart the plain master {address} in controller mode. If it is lost or has moved, {}",
                    force_or("start another replica in controller mode, and look here again")
                ),
            ),
            None if let Some(address) = awaited_plain_master(seen) => (
                "plain-master",
                format!(
                    "start the plain master {address} in controller mode. An empty replica would hide its messages, and \
                     waits for it until an hour after its stop. If it is gone for good, {}",
                    force_or("start another replica in controller mode, and look here again")
                ),
            ),
            None => ("new", "no broker has asked for the first election yet".to_owned()),
        },
        (GroupPhase::Imported, _) => (
            "imported",
            "no failover until the master sends its heartbeats here; set controllerAddr on all brokers"
                .to_owned(),
        ),
        (GroupPhase::Active, Some(Presence::Alive)) if seen.is_winner_overdue(unix_ms) => {
            ("role-not-taken", role_advice(seen))
        }
        (GroupPhase::Active, Some(Presence::Alive)) => {
            ("switching", format!("a switchover to replica {} is in progress", group.notes.fence?.winner))
        }
        (GroupPhase::Active, None) if fence::awaited_winner(seen).is_some() => (
            "switching",
            format!("the master has been told to step down for replica {}", group.notes.fence?.winner),
        ),
        (GroupPhase::Active, _) if seen.is_paused() => ("paused", paused_advice(seen, unix_ms)),
        (GroupPhase::Active, _) => obstacle(seen, unix_ms).unwrap_or_else(|| (ELECTING, next_election(seen))),
    })
}

/// Returns the stopped plain master that all running replicas wait for.
fn awaited_plain_master<'a>(seen: &Observed<'a>) -> Option<&'a Name> {
    seen.candidates().iter().map(|c| first_election::awaited_master(seen, c.id)).min()?
}

/// Returns what keeps every replica from winning until an operator acts.
fn obstacle(seen: &Observed<'_>, unix_ms: u64) -> Option<Diagnosis> {
    let force = |lead: &str| force_advice(seen, unix_ms).map(|it| format!("{lead} {it}")).unwrap_or_default();
    if is_outlasted(seen) {
        return None;
    }
    if let Some((id, why)) = vetoed_member(seen) {
        let code = match why.effect() {
            Effect::Vetoes(code) if code != ELECTING => code,
            _ => return None,
        };
        let names_winner = matches!(why, WinnerObjection::Restarted(RestartRisk::LongerLog(_)));
        return Some((
            code,
            why.explain(seen.broker, id) + &if names_winner { String::new() } else { force(".") },
        ));
    }
    let members = &seen.group.sync_state_set;
    (!members.iter().any(|id| seen.is_alive(*id))).then(|| {
        let text = format!("no member of the SyncStateSet ({}) is alive. Start one", id_list(members));
        ("no-in-sync-replica", text + &force("; otherwise"))
    })
}

fn is_outlasted(seen: &Observed<'_>) -> bool {
    seen.loss_policy == LossPolicy::Elect && seen.candidates().iter().any(|c| outlasts_set(seen, c))
}

/// Returns the best running member of the set, if it may not win.
fn vetoed_member(seen: &Observed<'_>) -> Option<(i64, WinnerObjection)> {
    let best = ranked(seen).into_iter().find(|c| c.is_in_sync)?;
    Some((best.id, veto(seen, best.id).err()?))
}

/// Says what the election of a group that needs no operator is waiting for.
fn next_election(seen: &Observed<'_>) -> String {
    if let Some((id, why)) = vetoed_member(seen).filter(|_| !is_outlasted(seen)) {
        return why.explain(seen.broker, id);
    }
    let text = match may_replace(seen, None) {
        _ if is_outlasted(seen) => {
            "the last master is back without some of its messages, and a replica with a longer log is about to replace it"
        }
        _ if step_down::old_master(&seen.group).is_none() => {
            "an in-sync replica is back; its broker asks for an election within 5 s"
        }
        Err(ReplacementObjection::NoWitness) => {
            "the master is not heard, but the other replicas were interrupted too; it is replaced once one of them has \
             been heard for a whole heartbeat timeout"
        }
        Err(ReplacementObjection::MayReturn) => {
            "the master is not heard; an in-sync replica replaces it unless it reconnects soon"
        }
        _ => "the master is dead, and an in-sync replica is about to replace it",
    };
    text.to_owned()
}

fn paused_advice(seen: &Observed<'_>, unix_ms: u64) -> String {
    let has_winner = winner::choose(seen, Occasion::Designated { wanted: None, target: None }).is_ok();
    let advice = if has_winner {
        let start = if is_last_master_dead(seen) { ", or start the last master" } else { "" };
        format!("Run `raft-namesrv controller elect {}`{start}", shell_word(seen.broker))
    } else if let Some((_, why)) = obstacle(seen, unix_ms) {
        format!("Also, {why}")
    } else {
        "No replica may win yet; look here again in a few seconds".to_owned()
    };
    format!("no master is running, and elections are paused. {advice}")
}

/// Returns `None` if no replica could be forced. One that is excluded must be named.
fn force_advice(seen: &Observed<'_>, unix_ms: u64) -> Option<String> {
    let named = ranked(seen).into_iter().map(|c| Some(c.id));
    let wanted =
        [None].into_iter().chain(named).find(|id| recovery::force_election(seen, *id, unix_ms).is_ok())?;
    Some(format!(
        "{} elects a running replica, which may lose messages",
        forced_election(seen.broker, wanted)
    ))
}

/// A fence needs a working master, so only a forced election replaces one that is still a slave.
fn role_advice(seen: &Observed<'_>) -> String {
    if seen.registered_role != Some(RegisteredRole::Slave) {
        return "the winner has not registered as the master, so it may refuse messages. Check its log, and restart it".to_owned();
    }
    let is_fit = |c: &Candidate| c.is_in_sync && Some(c.id) != seen.group.master && veto(seen, c.id).is_ok();
    let other = ranked(seen).into_iter().find(is_fit);
    let command = other.map(|c| format!(", or run {}", forced_election(seen.broker, Some(c.id))));
    format!(
        "the winner still registers as a slave, so it refuses messages. Restart it{}",
        command.unwrap_or_default()
    )
}

fn is_last_master_dead(seen: &Observed<'_>) -> bool {
    seen.group.master.or(seen.group.former_master).is_some_and(|id| !seen.is_alive(id))
}

/// Applies while a group waits with a dead master and running slaves, whatever it waits for.
fn return_advice(seen: &Observed<'_>, code: &str) -> String {
    let group = &*seen.group;
    let is_waiting = group.phase == GroupPhase::Active && code != ELECTING && !seen.is_outdated();
    if is_waiting && is_last_master_dead(seen) && group.replicas.keys().any(|id| seen.is_alive(*id)) {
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
