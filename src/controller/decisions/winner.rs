//! Who wins an election, on each occasion for one.

use super::candidacy::{Target, has_lost_messages, may_win, outlasts_set, ranked, veto};
use super::objection::{Waiter, WinnerObjection};
use super::observed::{LossPolicy, Observed};
use super::replacement::{Memory, ReplacementObjection, may_replace};
use super::{restarts, step_down};
use storage::controller::{Candidate, ElectionReason, GroupPhase};
use storage::deliberate_bug::Bug;

/// What calls for an election.
#[derive(Debug, Clone, Copy)]
pub(in crate::controller) enum Occasion {
    /// The broker with this id knows of no living master.
    Requested(i64),
    MasterDied(ElectionReason),
    MasterRestarted,
    /// The master is shutting down, and has stopped acknowledging.
    MasterStopping(ElectionReason),
    /// An operator asks for the replica `wanted`, or for the best one other than the master. `target` is the end of the
    /// master's log at the time of the request.
    Designated {
        wanted: Option<i64>,
        target: Option<Target>,
    },
    /// Like `Designated`, but the winner need not have all acknowledged messages.
    Forced {
        wanted: Option<i64>,
    },
    /// The master is fenced. `reached` is the offset that the winner reported, if the node asked it directly.
    Fenced {
        winner: i64,
        target: Target,
        reached: Option<i64>,
    },
    /// A switchover has failed after the master was told to step down. That master gets its role back, unless it is
    /// gone.
    Aborted(Option<Memory>),
}

/// Why an election changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::controller) enum NoElection {
    UnknownGroup,
    /// See [`Observed::is_outdated`].
    Outdated,
    MasterStays,
    NoCandidate,
    /// The replica with this id may not win.
    Unfit(i64, WinnerObjection),
}

/// The winner's id, with the reason for the history.
type Choice = Result<(i64, ElectionReason), NoElection>;

/// Returns the winner, or why there is none.
pub(in crate::controller) fn choose(seen: &Observed<'_>, occasion: Occasion) -> Choice {
    let unless_paused =
        |found: Option<Candidate>| found.filter(|_| !seen.is_paused()).ok_or(NoElection::NoCandidate);
    let unbroken = || unless_paused(restarts::unbroken(seen, &contenders(seen)));
    match occasion {
        Occasion::Requested(requester) => requested(seen, requester),
        Occasion::MasterDied(reason) => Ok((unless_paused(successor(seen))?.id, reason)),
        Occasion::MasterRestarted => Ok((unbroken()?.id, ElectionReason::Restarted)),
        // A stopping master is replaced early only by a registered member that has not restarted, has the master's
        // whole log, and draws no objection. Otherwise the group waits for the ordinary failover.
        Occasion::MasterStopping(reason) => {
            let winner = unbroken()?;
            seen.registration(winner.id)
                .ok_or(NoElection::Unfit(winner.id, WinnerObjection::Unregistered))?;
            check_fit(seen, &winner, Target::of(seen))?;
            Ok((winner.id, reason))
        }
        Occasion::Designated { wanted, target } => designated(seen, wanted, target),
        Occasion::Forced { wanted } => {
            let is_other = |id: i64| Some(id) != seen.group.master && !seen.is_excluded(id);
            let winner = ranked(seen).into_iter().find(|c| wanted.map_or(is_other(c.id), |id| c.id == id));
            switch_over(seen, winner, None, ElectionReason::Forced)
        }
        Occasion::Fenced { winner, target, reached } => {
            let heard = seen
                .candidates()
                .into_iter()
                .find(|c| c.id == winner && c.is_in_sync)
                .ok_or(NoElection::NoCandidate)?;
            check_veto(seen, winner)?;
            check_fit(
                seen,
                &Candidate { max_offset: reached.unwrap_or(heard.max_offset), ..heard },
                Some(target),
            )?;
            Ok((winner, ElectionReason::Designated))
        }
        Occasion::Aborted(memory) => after_abort(seen, memory).ok_or(NoElection::NoCandidate),
    }
}

/// Re-elects the master that has stepped down, even if it is excluded, because it has all messages. Another replica can
/// win only if that master has restarted, or is gone by the same evidence as in a failover.
fn after_abort(seen: &Observed<'_>, memory: Option<Memory>) -> Option<(i64, ElectionReason)> {
    let leaver = step_down::leaver(&seen.group)?;
    let failure =
        if seen.has_restarted(leaver) { Ok(ElectionReason::Restarted) } else { may_replace(seen, memory) };
    let Ok(reason) = failure else {
        return seen
            .candidates()
            .iter()
            .any(|c| c.id == leaver)
            .then_some((leaver, ElectionReason::NoMaster));
    };
    let winner = if seen.is_paused() { returned_master(seen) } else { successor(seen) };
    Some((winner?.id, reason))
}

fn requested(seen: &Observed<'_>, requester: i64) -> Choice {
    check(seen)?;
    if seen.group.phase == GroupPhase::New {
        seen.group.address(requester).ok_or(NoElection::NoCandidate)?;
        check_veto(seen, requester)?;
        return Ok((requester, ElectionReason::First));
    }
    // A broker's request elects nobody during a step-down, which only the switchover's own election or abort may end.
    if step_down::leaver(&seen.group).is_some() {
        return Err(NoElection::NoCandidate);
    }
    if seen.group.master == Some(requester) {
        return restarted(seen, requester);
    }
    let reason = may_replace(seen, None).map_err(|objection| match objection {
        ReplacementObjection::Alive if restarts::may_follow(seen, requester) => NoElection::MasterStays,
        // Refuse without naming the master, so that the broker asks again. Otherwise it would follow a master that may
        // be dead.
        _ => NoElection::NoCandidate,
    })?;
    let winner = if seen.is_paused() { returned_master(seen) } else { successor(seen) };
    Ok((winner.ok_or(NoElection::NoCandidate)?.id, reason))
}

/// Returns the last master of a group that has none, if it is in the set and may win. It may win even while elections
/// are paused, because a pause must not keep it from starting.
fn returned_master(seen: &Observed<'_>) -> Option<Candidate> {
    let last = seen.group.former_master.filter(|_| seen.group.master.is_none())?;
    eligible(seen).find(|c| c.id == last && c.is_in_sync)
}

/// Chooses the winner of a new epoch after a master's restart that was not recorded: the master itself, or a member
/// that has more messages.
fn restarted(seen: &Observed<'_>, master: i64) -> Choice {
    if seen.may_resume_epoch(master) {
        return Err(NoElection::MasterStays);
    }
    let candidates = ranked(seen);
    let own = candidates.iter().find(|candidate| candidate.id == master).ok_or(NoElection::NoCandidate)?;
    let ahead =
        candidates.iter().find(|c| c.is_in_sync && (c.epoch, c.max_offset) > (own.epoch, own.max_offset));
    // A master that has run for a whole timeout wins even if a member seems to be ahead. Its request may have been
    // delayed, and the member may merely have the newer heartbeat.
    let ahead = ahead.filter(|_| !seen.has_run_for(master, seen.timeout(master)));
    // Elect nobody while the member that is ahead may not win, since electing the master would discard that member's
    // extra messages. Unlike `veto`, this holds back a readmitted former master even if it has restarted since.
    if ahead.is_some_and(|c| seen.is_paused() || seen.is_excluded(c.id) || seen.readmitted.contains(&c.id)) {
        return Err(NoElection::NoCandidate);
    }
    Ok((ahead.unwrap_or(own).id, ElectionReason::Restarted))
}

fn designated(seen: &Observed<'_>, wanted: Option<i64>, requested: Option<Target>) -> Choice {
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
    if (wanted, winner) == (None, None) {
        // If a replica's veto is one that a switchover waits out, report that veto instead of `NoCandidate`, so that
        // the caller tries again.
        for candidate in ranked(seen) {
            if let Err(why) = veto(seen, candidate.id)
                && why.is_awaited_by(Waiter::Switchover)
            {
                return Err(NoElection::Unfit(candidate.id, why));
            }
        }
    }
    let reason =
        if seen.group.phase == GroupPhase::New { ElectionReason::First } else { ElectionReason::Designated };
    switch_over(seen, winner, requested, reason)
}

/// Accepts an operator's choice, unless the group has a living master and there is an objection.
fn switch_over(
    seen: &Observed<'_>,
    winner: Option<Candidate>,
    requested: Option<Target>,
    reason: ElectionReason,
) -> Choice {
    let winner = winner.ok_or(NoElection::NoCandidate)?;
    if Some(winner.id) == seen.group.master {
        return Err(NoElection::MasterStays);
    }
    if let Some(current) = Target::of(seen) {
        let target =
            requested.filter(|target| target.master_epoch == current.master_epoch).unwrap_or(current);
        let may_lag = reason == ElectionReason::Forced || seen.table.settings().allows_unclean_election();
        check_fit(seen, &winner, (!may_lag).then_some(target))?;
    }
    Ok((winner.id, reason))
}

/// Returns the replicas that may win, best first.
fn eligible(seen: &Observed<'_>) -> impl Iterator<Item = Candidate> {
    let allows_any = seen.group.phase == GroupPhase::New
        || seen.table.settings().allows_unclean_election()
        || Bug::ElectionOutsideSet.is_on();
    let takes_over = |c: &Candidate| seen.loss_policy == LossPolicy::Elect && outlasts_set(seen, c);
    ranked(seen)
        .into_iter()
        .filter(move |c| (c.is_in_sync || allows_any || takes_over(c)) && veto(seen, c.id).is_ok())
}

/// Returns the replicas that may replace the master, best first.
fn contenders(seen: &Observed<'_>) -> Vec<Candidate> {
    eligible(seen).filter(|c| Some(c.id) != seen.group.master).collect()
}

/// Returns the best replacement for the master.
fn successor(seen: &Observed<'_>) -> Option<Candidate> {
    let best = *contenders(seen).first()?;
    // A replica outside the set wins only if no living member could. Waiting for a member that is merely late with its
    // heartbeat is better than losing messages.
    (best.is_in_sync || !has_living_member(seen)).then_some(best)
}

/// Returns whether a member of the SyncStateSet other than the master is alive, may be intact and is not excluded.
pub(super) fn has_living_member(seen: &Observed<'_>) -> bool {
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

fn check_fit(seen: &Observed<'_>, winner: &Candidate, target: Option<Target>) -> Result<(), NoElection> {
    may_win(seen, winner, target).map_err(|why| NoElection::Unfit(winner.id, why))
}
