//! Members of the SyncStateSet that have restarted. Being in sync is a fact about a process: the next one may lack
//! the log, or its tail.

use super::observed::Observed;
use storage::controller::{Candidate, GroupPhase};

/// Returns whether this replica's code 1003 is a restart to record.
pub(super) fn is_news(seen: &Observed<'_>, id: i64) -> bool {
    let group = &*seen.group;
    // An imported master is not heard, so its slaves could not show that they have caught up.
    let is_watched = group.phase == GroupPhase::Active || group.master == Some(id);
    let has_copy_to_lose = group.sync_state_set.contains(&id) && group.replicas.len() > 1;
    is_watched && has_copy_to_lose && seen.table.keeps_group_notes() && !seen.is_outdated() && !seen.has_restarted(id)
        // No broker starts that fast, so the request was delayed.
        && !seen.is_beating(id)
}

/// Returns the first candidate that is a member and has run without a break.
pub(super) fn unbroken(seen: &Observed<'_>, candidates: &[Candidate]) -> Option<Candidate> {
    candidates
        .iter()
        .copied()
        .find(|c| c.is_in_sync && !seen.has_restarted(c.id) && seen.is_heard_lately(c.id))
}

/// Returns a restarted slave that has the log of its running master.
pub(super) fn caught_up(seen: &Observed<'_>) -> Option<i64> {
    let offset =
        |id| seen.newest(id).filter(|_| seen.is_beating(id)).map(|sighting| sighting.heartbeat.max_offset);
    let target = offset(seen.group.master?)?;
    seen.group.notes.restarted.iter().copied().find(|id| offset(*id) >= Some(target))
}
