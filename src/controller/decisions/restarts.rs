//! Decides whether a member of the SyncStateSet may win after a restart. Being in sync holds only for one process: the
//! next one may lack the log, or its tail.

use super::observed::{LossPolicy, Observed};
use crate::liveness::Heartbeat;
use storage::controller::{Candidate, ControlledGroup, GroupPhase};
use storage::deliberate_bug::Bug;

/// How many heartbeat timeouts a restarted member waits for the other replicas.
pub(super) const WAIT_TIMEOUTS: u32 = 6;

/// Why a restarted member may lack acknowledged messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::controller) enum RestartRisk {
    /// The replica with this id has not returned, so the two logs cannot be compared.
    Missing(i64),
    /// The replica with this id has a longer log.
    LongerLog(i64),
}

/// Returns whether this replica's code 1003 is a restart to record.
pub(super) fn is_news(seen: &Observed<'_>, id: i64) -> bool {
    let group = &*seen.group;
    let is_watched =
        matches!(group.phase, GroupPhase::Active | GroupPhase::Imported) || group.master == Some(id);
    let has_copy_to_lose = group.sync_state_set.contains(&id) && group.replicas.len() > 1;
    is_watched && has_copy_to_lose && !seen.is_outdated() && !seen.has_restarted(id)
        // A replica that has missed no heartbeat has not restarted. No broker starts that fast, so the request was
        // delayed.
        && !seen.has_current_offset(id)
        && !Bug::RestartIsTrusted.is_on()
}

/// Returns the first candidate that is a member and has run without a break.
pub(super) fn unbroken(seen: &Observed<'_>, candidates: &[Candidate]) -> Option<Candidate> {
    candidates.iter().copied().find(|c| c.is_in_sync && !seen.has_restarted(c.id) && seen.is_responsive(c.id))
}

/// Returns a restarted slave that has the log of its running master.
pub(super) fn caught_up(seen: &Observed<'_>) -> Option<i64> {
    let offset = |id| {
        seen.assured_log(id).filter(|_| seen.has_current_offset(id)).map(|heartbeat| heartbeat.max_offset)
    };
    let target = offset(seen.group.master?)?;
    seen.group.notes.restarted.iter().copied().find(|id| offset(*id) >= Some(target))
}

/// Returns whether a starting replica may become a slave. A restarted member may do so only if the master is
/// responsive, because the master may be restarting too, with a shorter log.
pub(super) fn may_follow(seen: &Observed<'_>, id: i64) -> bool {
    // A slave may always follow an imported master, which no node hears yet, and which may need the slave in order to
    // acknowledge.
    seen.group.phase == GroupPhase::Imported
        || !seen.has_restarted(id)
        || seen.group.master.is_some_and(|master| seen.is_responsive(master))
}

/// Returns the reason not to elect this replica yet.
pub(in crate::controller) fn hold(seen: &Observed<'_>, id: i64) -> Option<RestartRisk> {
    let has_waited = |member: &i64| seen.has_run_for(*member, seen.timeout(*member) * WAIT_TIMEOUTS);
    let awaits_missing = !seen.group.notes.restarted.iter().any(has_waited)
        && !seen.table.settings().allows_unclean_election();
    let gives_up_logs = seen.loss_policy == LossPolicy::Elect && only_excluded_have_more(seen, id);
    risks(seen, id).into_iter().find(|risk| match risk {
        RestartRisk::Missing(_) => awaits_missing,
        RestartRisk::LongerLog(_) => !gives_up_logs,
    })
}

/// Returns whether some replicas have longer logs than this one, and all of them are excluded. A group whose loss
/// policy is `Elect` then gives up the ends of those logs, unless it is paused or this replica's log is empty.
pub(super) fn only_excluded_have_more(seen: &Observed<'_>, id: i64) -> bool {
    let longer = risks(seen, id).into_iter().filter_map(|risk| match risk {
        RestartRisk::LongerLog(other) => Some(seen.is_excluded(other)),
        RestartRisk::Missing(_) => None,
    });
    longer.min() == Some(true)
        && !seen.is_paused()
        && seen.assured_log(id).is_some_and(|log| log.max_offset > 0)
}

/// Returns whether an election of this replica must raise an alert.
pub(in crate::controller) fn is_unclean(seen: &Observed<'_>, id: i64) -> bool {
    seen.has_lost_log(id)
        || risks(seen, id).first().is_some_and(|risk| match *risk {
            RestartRisk::Missing(other) => {
                seen.group.sync_state_set.contains(&other) || may_have_shrunk(seen, id)
            }
            RestartRisk::LongerLog(_) => true,
        })
}

/// Returns why a restarted member may lack messages: the replicas with longer logs, the longest first, and then the
/// missing replicas.
fn risks(seen: &Observed<'_>, id: i64) -> Vec<RestartRisk> {
    let group = &*seen.group;
    // Compare the logs only if no master is alive. Otherwise the election is a switchover, which compares the winner
    // with the master.
    let is_compared = seen.has_restarted(id) && group.master.is_none_or(|master| !seen.is_alive(master));
    let Some(own) = seen.assured_log(id).filter(|_| is_compared).map(|log| log.max_offset) else {
        return Vec::new();
    };
    let is_member = |other: i64| group.sync_state_set.contains(&other);
    // Compare with the other members. Replicas outside the set count too if no other member can vouch for this
    // replica's log, or if that log is empty.
    let others = group.replicas.keys().copied().filter(|other| {
        *other != id
            && (is_member(*other)
                || (group.sync_state_set.len() == 1 || own <= 0) && !is_replaced(seen, *other))
    });
    // Outside the set, a longer log from an earlier epoch counts only if this replica's log may have shrunk. Otherwise
    // the excess may be an earlier master's unacknowledged tail.
    let counts = |h: &&Heartbeat| {
        h.max_offset > own
            && (is_member(h.id) || h.epoch >= last_shown_epoch(seen, id) || may_have_shrunk(seen, id))
    };
    let mut longer: Vec<_> = others.clone().filter_map(|other| seen.returned(other)).filter(counts).collect();
    longer.sort_by_key(|h| h.max_offset);
    let missing = others.filter(|other| seen.returned(*other).is_none()).map(RestartRisk::Missing);
    longer.into_iter().rev().map(|h| RestartRisk::LongerLog(h.id)).chain(missing).collect()
}

/// Returns the epoch of the last master of a group that has none. Losing the master started the current epoch.
pub(super) fn last_epoch(group: &ControlledGroup) -> i32 {
    group.notes.adopted_epoch.unwrap_or(group.master_epoch - 1)
}

/// Returns the epoch under which the last master's messages are filed, going by one of its members. That is an earlier one
/// if the brokers have not recorded the last.
pub(super) fn last_shown_epoch(seen: &Observed<'_>, member: i64) -> i32 {
    let last = last_epoch(&seen.group);
    seen.assured_log(member).map_or(last, |heartbeat| heartbeat.epoch.min(last))
}

/// Returns whether a newer id has returned at a replica's address, as after the replacement of its disk.
fn is_replaced(seen: &Observed<'_>, id: i64) -> bool {
    let group = &*seen.group;
    let mut successors =
        group.replicas.keys().filter(|other| **other > id && group.address(**other) == group.address(id));
    seen.returned(id).is_none() && successors.any(|other| seen.returned(*other).is_some())
}

/// Returns whether a member's log is empty, or may be shorter than the winner's was at the last election.
fn may_have_shrunk(seen: &Observed<'_>, id: i64) -> bool {
    let Some(own) = seen.assured_log(id).map(|heartbeat| heartbeat.max_offset) else { return false };
    own <= 0
        || seen.group.notes.elected.is_some()
            && seen.table.election_offset(seen.broker).is_none_or(|offset| own < offset)
}
