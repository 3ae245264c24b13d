//! Whether a running replica may win, and how the replicas rank.

use super::objection::{Effect, WinnerObjection};
use super::observed::Observed;
use super::restarts::{self, RestartRisk};
use super::{first_election, shortfall};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use storage::controller::Candidate;
use storage::directives::Directive;

/// The offset that a switchover's winner must reach: the end of the master's log at the time of the request. It is
/// fixed then, because under load a slave never reaches the current end.
#[derive(Debug, Clone, Copy)]
pub(in crate::controller) struct Target {
    pub(in crate::controller) master_epoch: i32,
    pub(in crate::controller) offset: i64,
}

impl Target {
    /// Returns the end of the master's log, or `None` without a living master. An operator's election is then a
    /// failover.
    pub(in crate::controller) fn of(seen: &Observed<'_>) -> Option<Self> {
        Self::of_replica(seen, seen.group.master?)
    }

    pub(super) fn of_replica(seen: &Observed<'_>, id: i64) -> Option<Self> {
        let offset = seen
            .recent_sightings(id)
            .filter(|_| seen.is_alive(id))
            .map(|sighting| sighting.heartbeat.max_offset)
            .max()?;
        Some(Self { master_epoch: seen.group.master_epoch, offset })
    }
}

/// Returns all objections to a replica, in the order in which they are reported. `behind` is its lag in bytes.
fn objections(
    seen: &Observed<'_>,
    id: i64,
    behind: Option<i64>,
) -> impl Iterator<Item = WinnerObjection> + use<> {
    let is_registered = |id: &i64| seen.registration(*id).is_some();
    // An unregistered replica draws an objection only if another replica is registered. If none is, the group may be
    // registering with other nameservers.
    let is_unregistered = !is_registered(&id) && seen.group.replicas.keys().any(is_registered);
    let is_other_plain = seen.plain_master().is_some_and(|plain| seen.group.address(id) != Some(plain))
        || first_election::awaited_master(seen, id).is_some();
    let all = [
        seen.is_excluded(id).then_some(WinnerObjection::Excluded),
        is_other_plain.then_some(WinnerObjection::NotPlainMaster),
        seen.has_lost_log(id).then_some(WinnerObjection::LostLog),
        restarts::hold(seen, id).map(WinnerObjection::Restarted),
        shortfall::veto(seen, id).map(WinnerObjection::Short),
        // A readmitted former master must wait until its pending sends have timed out, unless a restart has ended them.
        // This veto comes last because it expires by itself, and must not hide a lasting one.
        (seen.readmitted.contains(&id) && !seen.has_restarted(id)).then_some(WinnerObjection::Readmitted),
        is_unregistered.then_some(WinnerObjection::Unregistered),
        (!seen.is_responsive(id)).then(|| WinnerObjection::Unheard(seen.silence(id))),
        seen.is_directed(Directive::Stop(id)).then_some(WinnerObjection::Stopping),
        behind.filter(|bytes| *bytes > 0).map(WinnerObjection::Behind),
    ];
    all.into_iter().flatten()
}

/// Returns the first objection that [vetoes](Effect::Vetoes).
pub(in crate::controller) fn veto(seen: &Observed<'_>, id: i64) -> Result<(), WinnerObjection> {
    objections(seen, id, None).find(|why| why.effect() != Effect::Ranks).map_or(Ok(()), Err)
}

pub(super) fn has_lost_messages(seen: &Observed<'_>, id: i64) -> bool {
    seen.has_lost_log(id) || matches!(restarts::hold(seen, id), Some(RestartRisk::LongerLog(_)))
}

/// Returns whether the set's only member has returned with messages lost, and `candidate` has a longer log. A group
/// whose loss policy is `Elect` lets such a candidate win from outside the set.
pub(in crate::controller) fn outlasts_set(seen: &Observed<'_>, candidate: &Candidate) -> bool {
    let group = &*seen.group;
    let is_outlasted = |member: &i64| {
        // A candidate from an earlier epoch qualifies only if the offset at the member's election is known. Without
        // that offset, the member's loss is only presumed.
        let is_comparable = candidate.epoch >= restarts::last_shown_epoch(seen, *member)
            || seen.table.election_offset(seen.broker).is_some();
        is_comparable
            && has_lost_messages(seen, *member)
            && seen.returned(*member).is_some_and(|log| log.max_offset < candidate.max_offset)
    };
    group.master.is_none()
        && group.sync_state_set.len() == 1
        && !seen.is_paused()
        && group.sync_state_set.iter().all(is_outlasted)
        && veto(seen, candidate.id).is_ok()
}

/// Returns the replicas that a master adds to its set, although their heartbeats show that they lack its log. An
/// emptied slave reports to the master an offset that it does not have.
pub(in crate::controller) fn false_newcomers(
    seen: &Observed<'_>,
    members: &BTreeSet<i64>,
    target: Option<Target>,
) -> BTreeSet<i64> {
    // Only a current heartbeat can show that a replica is behind. An older one may predate its catching up.
    let is_behind = |id| {
        seen.has_current_offset(id)
            && seen
                .newest(id)
                .zip(target)
                .is_some_and(|(own, target)| own.heartbeat.max_offset < target.offset)
    };
    members
        .difference(&seen.group.sync_state_set)
        .copied()
        .filter(|id| seen.has_lost_log(*id) || is_behind(*id))
        .collect()
}

/// Returns the first objection that only [ranks](Effect::Ranks). Without a `target`, the candidate's offset is not
/// checked.
pub(in crate::controller) fn may_win(
    seen: &Observed<'_>,
    candidate: &Candidate,
    target: Option<Target>,
) -> Result<(), WinnerObjection> {
    let behind = target.map(|target| target.offset.saturating_sub(candidate.max_offset));
    objections(seen, candidate.id, behind).find(|why| why.effect() == Effect::Ranks).map_or(Ok(()), Err)
}

/// Returns the running replicas, best first. Objections that only rank are ignored for replicas outside the set,
/// because there the longer log may hold more acknowledged messages.
pub(in crate::controller) fn ranked(seen: &Observed<'_>) -> Vec<Candidate> {
    let mut all = seen.candidates();
    all.sort_by_cached_key(|c| {
        let is_preferred = c.is_in_sync && may_win(seen, c, None).is_ok();
        // Among equally fit replicas, a restarted one ranks last. Its epoch is ignored, because the epoch file can
        // outlive a lost log.
        let standing = (!seen.has_restarted(c.id)).then_some((c.epoch, is_preferred));
        let fitness = (!has_lost_messages(seen, c.id), c.is_in_sync, !seen.is_excluded(c.id));
        // The offset outranks missing topics, because a topic can be created again and a message cannot.
        (Reverse((fitness, standing, c.max_offset)), seen.lacking_topics.contains(&c.id), c.priority, c.id)
    });
    all
}
