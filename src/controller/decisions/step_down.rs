//! The switchover of a group without `allAckInSyncStateSet=true`, whose master no [fence](super::fence) would stop. The group starts an
//! epoch without a master, and the old one is told to follow a replica that does not exist. It then refuses sends, and
//! goes on serving its log to the winner. Only an election ends that state, also if the switchover is aborted.

use super::observed::{Observed, Presence, RETURNS_WITHIN, registered_epoch};
use storage::command::MASTER_ID;
use storage::controller::ControlledGroup;

/// Returns the former master that has been told to step down, if a step-down is in progress.
pub(in crate::controller) fn leaver(group: &ControlledGroup) -> Option<i64> {
    group.former_master.filter(|_| group.master.is_none() && group.notes.fence.is_some())
}

/// Returns the master that a switchover replaces.
pub(in crate::controller) fn old_master(group: &ControlledGroup) -> Option<i64> {
    group.master.or(leaver(group))
}

/// Returns whether the master can be told to step down, and its next registration would show that it has.
pub(in crate::controller) fn is_possible(seen: &Observed<'_>) -> bool {
    seen.table.settings().notifies_role_changes()
        && seen.group.master.and_then(|id| seen.registration(id)).is_some_and(|live| live.id == MASTER_ID)
}

/// Returns whether the master has registered at the end of its change of role, when its offset covers all messages. A
/// periodic registration during that change already has a slave's id, but still has the earlier epoch.
pub(super) fn has_stepped_down(seen: &Observed<'_>) -> bool {
    let earlier = 1..seen.group.master_epoch;
    let registration = leaver(&seen.group).and_then(|id| seen.registration(id));
    registration.is_some_and(|live| live.id != MASTER_ID && !earlier.contains(&registered_epoch(live)))
}

/// Returns whether the master has died or restarted since it was told to step down.
pub(super) fn is_abandoned(seen: &Observed<'_>) -> bool {
    leaver(&seen.group).is_some_and(|leaver| is_gone(seen, leaver))
}

/// Returns whether a replica that the switchover needs has died or restarted.
pub(super) fn is_disrupted(seen: &Observed<'_>, winner: i64) -> bool {
    leaver(&seen.group).is_some_and(|leaver| is_gone(seen, leaver) || is_gone(seen, winner))
}

fn is_gone(seen: &Observed<'_>, id: i64) -> bool {
    match seen.presence(id) {
        Presence::Alive => seen.has_restarted(id),
        Presence::Disconnected => seen.closed_for(id) >= RETURNS_WITHIN,
        Presence::Silent => seen.has_waited_for(id),
    }
}
