//! The rules of elections.

use super::candidacy::{self, Target, has_lost_messages, may_win, ranked, veto};
use super::observed::Observed;
use super::replacement::{Objection, may_replace};
use super::restarts;
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::controller::{
    Candidate, ControlledGroup, Election, ElectionReason, GroupChange, GroupNotes, GroupPhase,
};
use storage::deliberate_bug::Bug;

/// Stopped brokers may hold epochs that rebuilt state lacks, so its first election skips this many.
pub(super) const MASTER_EPOCH_MARGIN: i32 = 1_000;

/// A group's next state, and its description for the history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Update {
    pub(super) group: ControlledGroup,
    pub(super) change: GroupChange,
}

/// Why an election changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NoElection {
    UnknownGroup,
    /// See [`Observed::is_outdated`].
    Outdated,
    MasterStays,
    NoCandidate,
    /// The replica with this id may not win.
    Unfit(i64, candidacy::Objection),
}

fn next_epoch(group: &ControlledGroup) -> i32 {
    let skipped = group.notes.adopted_epoch.map_or(0, |epoch| epoch.saturating_add(MASTER_EPOCH_MARGIN));
    group.master_epoch.max(skipped).saturating_add(1)
}

/// Makes `id` the master in the next epoch.
pub(super) fn elect(seen: &Observed<'_>, id: i64, reason: ElectionReason) -> Update {
    let before = &*seen.group;
    let group = ControlledGroup {
        master: Some(id),
        former_master: before.master.or(before.former_master),
        master_epoch: next_epoch(before),
        sync_state_set: BTreeSet::from([id]),
        set_epoch: before.set_epoch.saturating_add(1),
        phase: GroupPhase::Active,
        notes: GroupNotes::default(),
        ..before.clone()
    };
    let election = Election {
        id,
        address: group.address(id).cloned().unwrap_or_default(),
        master_epoch: group.master_epoch,
        reason,
        is_unclean: reason != ElectionReason::First && !before.sync_state_set.contains(&id)
            || restarts::is_unclean(seen, id),
        candidates: ranked(seen),
    };
    Update { group, change: GroupChange::MasterElected(election) }
}

/// Returns the replicas that may win, best first.
fn eligible(seen: &Observed<'_>) -> impl Iterator<Item = Candidate> {
    let allows_any = seen.group.phase == GroupPhase::New
        || seen.table.settings().allows_unclean_election()
        || Bug::ElectionOutsideSet.is_on();
    ranked(seen).into_iter().filter(move |c| (c.is_in_sync || allows_any) && veto(seen, c.id).is_ok())
}

/// Returns the replicas that may replace the master, best first.
pub(super) fn contenders(seen: &Observed<'_>) -> Vec<Candidate> {
    eligible(seen).filter(|c| Some(c.id) != seen.group.master).collect()
}

/// Returns the best replacement for the master.
fn successor(seen: &Observed<'_>) -> Option<Candidate> {
    let best = *contenders(seen).first()?;
    // A member that is merely late with its heartbeat is still better than losing messages.
    (best.is_in_sync || !has_living_member(seen)).then_some(best)
}

/// Returns whether a member of the SyncStateSet other than the master is alive, may be intact and is not excluded.
fn has_living_member(seen: &Observed<'_>) -> bool {
    seen.group
        .sync_state_set
        .iter()
        .filter(|id| !seen.is_excluded(**id))
        .any(|id| Some(*id) != seen.group.master && seen.is_alive(*id) && !has_lost_messages(seen, *id))
}

fn check(seen: &Observed<'_>) -> Result<(), NoElection> {
    if seen.group.is_absent() {
        Err(NoElection::UnknownGroup)
    } else if seen.is_outdated() {
        Err(NoElection::Outdated)
    } else {
        Ok(())
    }
}

fn check_veto(seen: &Observed<'_>, id: i64) -> Result<(), NoElection> {
    veto(seen, id).map_err(|why| NoElection::Unfit(id, why))
}

/// Holds the election that a broker asks for when it knows of no living master.
pub(super) fn requested(seen: &Observed<'_>, requester: i64) -> Result<Update, NoElection> {
    check(seen)?;
    if seen.group.phase == GroupPhase::New {
        seen.group.address(requester).ok_or(NoElection::NoCandidate)?;
        check_veto(seen, requester)?;
        return Ok(elect(seen, requester, ElectionReason::First));
    }
    if seen.group.master == Some(requester) {
        return restarted(seen, requester);
    }
    let reason = may_replace(seen, None).map_err(|objection| match objection {
        Objection::Alive if restarts::may_follow(seen, requester) => NoElection::MasterStays,
        // The broker asks again. If it were told of the master, it would follow one that may be dead.
        _ => NoElection::NoCandidate,
    })?;
    let winner = if seen.is_paused() { returned_master(seen) } else { successor(seen) };
    Ok(elect(seen, winner.ok_or(NoElection::NoCandidate)?.id, reason))
}

/// Returns the last master of a group that has none. A pause must not keep it from starting.
fn returned_master(seen: &Observed<'_>) -> Option<Candidate> {
    let last = seen.group.former_master.filter(|_| seen.group.master.is_none())?;
    eligible(seen).find(|c| c.id == last && c.is_in_sync)
}

/// Records the restart that a code 1003 shows. A master is deposed at once, because it already serves replication,
/// and its slaves cut their logs to match when they reconnect.
pub(super) fn record_restart(seen: &Observed<'_>, id: i64) -> Option<Update> {
    let mut group = restarts::is_news(seen, id).then(|| (*seen.group).clone())?;
    group.notes.restarted.insert(id);
    if group.master != Some(id) {
        return Some(Update { group, change: GroupChange::Restarted { id } });
    }
    let (seen, reason) = (&seen.with_group(Arc::new(group)), ElectionReason::Restarted);
    Some(match restarts::unbroken(seen, &contenders(seen)).filter(|_| !seen.is_paused()) {
        Some(winner) => elect(seen, winner.id, reason),
        None => lose_master(seen, id, reason),
    })
}

/// Starts a new epoch after a master's restart that was not recorded: for it, or for a replica that has more messages.
fn restarted(seen: &Observed<'_>, master: i64) -> Result<Update, NoElection> {
    if seen.may_resume_epoch(master) {
        return Err(NoElection::MasterStays);
    }
    let candidates = ranked(seen);
    let own = candidates.iter().find(|candidate| candidate.id == master).ok_or(NoElection::NoCandidate)?;
    let ahead =
        candidates.iter().find(|c| c.is_in_sync && (c.epoch, c.max_offset) > (own.epoch, own.max_offset));
    // The request may be a delayed one of a running master, whose slave only has the newer heartbeat.
    let ahead = ahead.filter(|_| !seen.is_steady(master, seen.timeout(master)));
    if ahead.is_some_and(|c| seen.is_paused() || seen.is_excluded(c.id)) {
        return Err(NoElection::NoCandidate);
    }
    Ok(elect(seen, ahead.unwrap_or(own).id, ElectionReason::Restarted))
}

/// Holds an operator's switchover to `wanted`, or to the best other replica. `requested` is the target at the time
/// of the request, if that was earlier.
pub(super) fn designated(
    seen: &Observed<'_>,
    wanted: Option<i64>,
    requested: Option<Target>,
) -> Result<Update, NoElection> {
    check(seen)?;
    let winner = match wanted {
        Some(wanted) => {
            if seen.group.master != Some(wanted) {
                check_veto(seen, wanted)?;
            }
            eligible(seen).find(|c| c.id == wanted)
        }
        None => successor(seen),
    };
    let reason =
        if seen.group.phase == GroupPhase::New { ElectionReason::First } else { ElectionReason::Designated };
    switch_over(seen, &winner.ok_or(NoElection::NoCandidate)?, requested, reason)
}

/// Elects an operator's choice, unless the group has a living master and there is an objection.
pub(super) fn switch_over(
    seen: &Observed<'_>,
    winner: &Candidate,
    requested: Option<Target>,
    reason: ElectionReason,
) -> Result<Update, NoElection> {
    if Some(winner.id) == seen.group.master {
        return Err(NoElection::MasterStays);
    }
    if let Some(current) = Target::of(seen) {
        let target =
            requested.filter(|target| target.master_epoch == current.master_epoch).unwrap_or(current);
        let may_lag = reason == ElectionReason::Forced || seen.table.settings().allows_unclean_election();
        may_win(seen, winner, (!may_lag).then_some(target))
            .map_err(|why| NoElection::Unfit(winner.id, why))?;
    }
    Ok(elect(seen, winner.id, reason))
}

/// Replaces a dead master, or records that the group has none. Does nothing while no replica is running, so
/// that a group that was unreachable as a whole keeps its master.
pub(super) fn fail_over(seen: &Observed<'_>, master: i64, reason: ElectionReason) -> Option<Update> {
    if seen.is_paused() {
        return None;
    }
    if let Some(Candidate { id, .. }) = successor(seen) {
        return Some(elect(seen, id, reason));
    }
    if has_living_member(seen) || seen.candidates().is_empty() {
        return None;
    }
    Some(lose_master(seen, master, reason))
}

fn lose_master(seen: &Observed<'_>, master: i64, reason: ElectionReason) -> Update {
    let group = without_master(&seen.group);
    let change = GroupChange::MasterLost { id: master, master_epoch: group.master_epoch, reason };
    Update { group, change }
}

/// Starts an epoch without a master. Brokers ask for an election when they see it.
pub(super) fn without_master(group: &ControlledGroup) -> ControlledGroup {
    ControlledGroup {
        master: None,
        former_master: group.master,
        notes: GroupNotes { fence: None, ..group.notes.clone() },
        master_epoch: next_epoch(group),
        phase: if group.phase == GroupPhase::Imported { GroupPhase::Active } else { group.phase },
        ..group.clone()
    }
}
