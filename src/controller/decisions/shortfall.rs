//! Members of the SyncStateSet that lack messages which the master has confirmed. A master after 5.3.3 drops a slave
//! and acknowledges without it, even if it cannot tell the controller. Only a group that has asked for it waits for those
//! messages; see [`super::loss_policy`].
//!
//! Under load, a slave's last heartbeat nearly always ends before the master's confirmed offset. So offsets are compared
//! only once the master is gone, and only a clearly newer heartbeat proves anything.

use super::observed::{LossPolicy, Observed};
use super::restarts::last_epoch;
use super::{set, step_down};
use crate::liveness::{Link, Sighting};
use std::time::Duration;
use storage::controller::ControlledGroup;

/// Heartbeats that have been on time for this long are not a backlog from before the master's last one.
const NEWER_BY: Duration = Duration::from_secs(3);

/// How strong the evidence is that a member lacks confirmed messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::controller) enum Shortfall {
    /// The member's heartbeats are no newer than the master's.
    Unknown,
    /// A heartbeat of the member arrived after the master's, but may have been delayed.
    Likely,
    Certain,
}

/// Returns a member's shortfall once the master is gone or has restarted. Returns `None` if the replica has all that
/// the master is known to have confirmed, or is not a slave in the set.
pub(in crate::controller) fn of(seen: &Observed<'_>, id: i64) -> Option<Shortfall> {
    let group = &*seen.group;
    let is_gone = |master: &i64| !seen.is_alive(*master) || seen.has_restarted(*master);
    let master =
        group.master.filter(|master| *master != id && group.sync_state_set.contains(&id)).filter(is_gone)?;
    measure(seen, id, master, group.master_epoch)
}

/// Returns the shortfall that keeps a member from winning.
pub(super) fn veto(seen: &Observed<'_>, id: i64) -> Option<Shortfall> {
    of(seen, id).filter(|_| seen.loss_policy != LossPolicy::Elect)
}

/// Returns whether the election of this replica must be reported as a loss of confirmed messages.
pub(super) fn is_unclean(seen: &Observed<'_>, id: i64) -> bool {
    let group = &*seen.group;
    if group.master.is_some() {
        return of(seen, id)
            .is_some_and(|it| it >= Shortfall::Likely || seen.loss_policy == LossPolicy::Elect);
    }
    // After a step-down, compare with the end of the former master's log, which holds all that it has acknowledged. As
    // a slave, it reports as confirmed only what had been copied.
    if let Some(leaver) = step_down::leaver(group) {
        let longest = |id: i64| {
            let epoch = seen.newest(id)?.heartbeat.epoch;
            seen.sightings_of(id).filter(|s| s.heartbeat.epoch == epoch).map(|s| s.heartbeat.max_offset).max()
        };
        return longest(id) < longest(leaver);
    }
    // Without a master, even an uncertain shortfall counts, provided that the replica's offset is current. The last
    // master may be back, so the order of the heartbeats proves nothing.
    let last = group.former_master.filter(|last| *last != id && seen.has_current_offset(id));
    last.is_some_and(|last| measure(seen, id, last, last_epoch(group)).is_some())
}

/// Compares a replica's log with what `master` has confirmed in `epoch`.
fn measure(seen: &Observed<'_>, id: i64, master: i64, epoch: i32) -> Option<Shortfall> {
    let current = seen.sightings_in_term(master, epoch);
    let (confirmed, age) = current.filter_map(|s| Some((s.heartbeat.confirmed?, s.age))).max()?;
    if seen.sightings_of(id).any(|s| s.heartbeat.max_offset >= confirmed) {
        return None;
    }
    seen.sightings_of(id).map(|sighting| certainty(sighting, age.saturating_sub(sighting.age))).max()
}

/// Rates a member's heartbeat as evidence of a shortfall. `lead` is how much later it arrived than the master's.
fn certainty(sighting: &Sighting, lead: Duration) -> Shortfall {
    let unbroken = sighting.steady.saturating_sub(sighting.idle).min(lead);
    let on_time =
        sighting.since_late.map_or(unbroken, |since| since.saturating_sub(sighting.idle).min(unbroken));
    if sighting.link == Link::Open
        && (on_time >= NEWER_BY || unbroken >= sighting.heartbeat.timeout.max(NEWER_BY))
    {
        Shortfall::Certain
    } else if lead.is_zero() {
        Shortfall::Unknown
    } else {
        Shortfall::Likely
    }
}

/// Returns the group without the members that are certainly short, as the master's own change of the set would have
/// left it. Returns `None` if there are none, or if the loss policy is not `Wait`.
pub(super) fn drop_members(seen: &Observed<'_>) -> Option<ControlledGroup> {
    let group = (seen.loss_policy == LossPolicy::Wait).then_some(&*seen.group)?;
    let mut members = group.sync_state_set.clone();
    members.retain(|id| of(seen, *id) != Some(Shortfall::Certain));
    (members != group.sync_state_set).then(|| set::change(group.clone(), members))
}
