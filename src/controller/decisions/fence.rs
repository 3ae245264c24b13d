//! The fence of a planned switchover, as pure functions. The master is told of a member that no broker has, so it
//! cannot acknowledge another message. `docs/design/elections.md` gives the reasons.

use super::candidacy::Target;
use super::election::{self, Update};
use super::observed::Observed;
use super::replacement::Memory;
use super::winner::Occasion;
use super::{set, step_down};
use crate::controller::request::SyncStateSet;
use std::collections::BTreeSet;
use std::time::Duration;
use storage::controller::{ControlledGroup, Fence, GroupChange, GroupPhase};

/// The id of the member that no broker has. It is never assigned, and differs from the -1 that a replication connection
/// has before its handshake.
pub(super) const ABSENT_MEMBER: i64 = -2;
/// The time that a fence allows for two heartbeats of the master, one of the winner, and pauses.
const HEARTBEATS_ALLOWANCE: Duration = Duration::from_secs(10);
const LIMIT_MIN: Duration = Duration::from_secs(20);
const LIMIT_MAX: Duration = Duration::from_secs(300);
/// Two arrivals count as separate heartbeats only if they are this far apart. Closer ones may be one heartbeat at two
/// nodes.
const HEARTBEATS_APART: Duration = Duration::from_millis(500);

/// Returns the SyncStateSet that brokers are told.
pub(in crate::controller) fn told_set(group: &ControlledGroup) -> BTreeSet<i64> {
    group.sync_state_set.iter().copied().chain(group.notes.fence.map(|_| ABSENT_MEMBER)).collect()
}

/// Returns the winner of the switchover in progress. A switchover whose master is gone no longer counts, since it may
/// stay on record until an operator elects, as in a paused group.
pub(in crate::controller) fn awaited_winner(seen: &Observed<'_>) -> Option<i64> {
    seen.group.notes.fence.filter(|_| !step_down::is_abandoned(seen)).map(|fence| fence.winner)
}

/// Returns the time for a fence, given how long the master takes to learn of it and to show that.
pub(in crate::controller) fn limit(reaction: Duration) -> Duration {
    reaction.saturating_add(HEARTBEATS_ALLOWANCE).clamp(LIMIT_MIN, LIMIT_MAX)
}

pub(in crate::controller) fn start(
    group: &ControlledGroup,
    winner: i64,
    unix_ms: u64,
    limit: Duration,
) -> Update {
    let mut group = set::renew(group);
    group.notes.fence = Some(Fence {
        winner,
        is_confirmed: false,
        started_unix_ms: unix_ms,
        limit_ms: limit.as_secs() * 1_000,
    });
    Update { group, change: GroupChange::FenceStarted { id: winner } }
}

/// Lifts the fence, and raises the set epoch so that the master adopts the real set again.
fn abort(group: &ControlledGroup, members: BTreeSet<i64>, why: &str) -> Update {
    let mut group = set::change(group.clone(), members);
    group.notes.fence = None;
    Update {
        change: GroupChange::FenceAborted { why: why.into(), members: group.sync_state_set.clone() },
        group,
    }
}

/// Returns the update that follows from a fenced master's proposal (code 1001): an abort if it drops the winner, or
/// else the fence's confirmation if it has the fence's set epoch. The proposal itself is always refused.
pub(in crate::controller) fn proposed(group: &ControlledGroup, set: &SyncStateSet) -> Option<Update> {
    let (fence, master) = group.notes.fence.zip(group.master)?;
    // A proposal without the winner aborts the switchover even if it is one set epoch behind, as it is when the master
    // has not learned of the fence yet.
    if !set.members.contains(&fence.winner) && set.epoch >= group.set_epoch - 1 {
        let members =
            group.sync_state_set.iter().copied().filter(|id| *id == master || set.members.contains(id));
        return Some(abort(group, members.collect(), "the master dropped the winner"));
    }
    let mut group = group.clone();
    group.notes.fence = Some(Fence { is_confirmed: true, ..fence });
    (set.epoch == group.set_epoch && !fence.is_confirmed)
        .then_some(Update { group, change: GroupChange::FenceConfirmed { id: master } })
}

/// What one leader has seen of a fence. The next leader starts over. All times are in-service time.
#[derive(Debug, Default)]
pub(in crate::controller) struct Progress {
    since: Option<Duration>,
    confirmed_at: Option<Duration>,
    first_heartbeat_at: Option<Duration>,
    target: Option<Target>,
}

impl Progress {
    /// Returns the election or the abort, once one is due.
    pub(in crate::controller) fn advance(
        &mut self,
        seen: &Observed<'_>,
        memory: Option<Memory>,
        now: Duration,
        unix_ms: u64,
    ) -> Option<Update> {
        let group = &*seen.group;
        let fence = group.notes.fence?;
        // The fence's age is the greater of two measures. The stored start time survives a change of leader, and this
        // leader's own timer ends the fence even if a wall clock is wrong.
        let age = Duration::from_millis(unix_ms.saturating_sub(fence.started_unix_ms))
            .max(now.saturating_sub(*self.since.get_or_insert(now)));
        let why = if let Some(why) = obstacle(seen, fence.winner) {
            why
        } else if (fence.is_confirmed || step_down::has_stepped_down(seen))
            && let Some(target) = self.target(seen, now)
            && let Some(election) = finish(seen, target, None)
        {
            return Some(election);
        } else if age < Duration::from_millis(fence.limit_ms) {
            return None;
        } else if self.target.is_some() {
            "the winner did not catch up in time"
        } else {
            "the master did not confirm the fence in time"
        };
        match group.master {
            Some(_) => Some(abort(group, group.sync_state_set.clone(), why)),
            // Only an election aborts a step-down, so the step-down lasts until some replica can win.
            None => election::hold(seen, Occasion::Aborted(memory)).ok(),
        }
    }

    /// Returns the offset in the master's second heartbeat since the confirmation. The first may have been built
    /// before it.
    fn target(&mut self, seen: &Observed<'_>, now: Duration) -> Option<Target> {
        let confirmed_at = *self.confirmed_at.get_or_insert(now);
        let master = step_down::old_master(&seen.group)?;
        let heard_at = now.saturating_sub(seen.newest(master)?.age);
        if heard_at > confirmed_at
            && heard_at >= *self.first_heartbeat_at.get_or_insert(heard_at) + HEARTBEATS_APART
        {
            self.target = self.target.or_else(|| Target::of_replica(seen, master));
        }
        self.target
    }
}

fn obstacle(seen: &Observed<'_>, winner: i64) -> Option<&'static str> {
    if seen.has_restarted(winner) {
        return Some("the winner restarted");
    }
    let group = &*seen.group;
    (!group.sync_state_set.contains(&winner)
        || group.phase != GroupPhase::Active
        || seen.is_outdated()
        || step_down::is_disrupted(seen, winner))
    .then_some("the group changed")
}

/// Elects the winner, unless there is an objection. `reached` is the offset that the winner reported, if the node asked
/// it directly.
pub(in crate::controller) fn finish(
    seen: &Observed<'_>,
    target: Target,
    reached: Option<i64>,
) -> Option<Update> {
    let winner = seen.group.notes.fence?.winner;
    election::hold(seen, Occasion::Fenced { winner, target, reached })
        .ok()
        .filter(|_| obstacle(seen, winner).is_none())
}
