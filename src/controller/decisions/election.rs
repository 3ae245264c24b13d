//! What an election, or the loss of a master, does to a group.

use super::candidacy::ranked;
use super::first_election;
use super::observed::Observed;
use super::restarts;
use super::set;
use super::shortfall;
use super::winner::{self, NoElection, Occasion, has_living_member};
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::controller::{ControlledGroup, Election, ElectionReason, GroupChange, GroupNotes, GroupPhase};

/// The first election after a group's state is rebuilt skips this many master epochs, because stopped brokers may hold
/// epochs that the state lacks.
pub(super) const MASTER_EPOCH_MARGIN: i32 = 1_000;

/// A group's next state, and its description for the history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::controller) struct Update {
    pub(in crate::controller) group: ControlledGroup,
    pub(in crate::controller) change: GroupChange,
}

impl Update {
    /// Describes a group whose set, or only its set epoch, has changed.
    pub(super) fn of_set(group: ControlledGroup) -> Self {
        let change =
            GroupChange::SetChanged { members: group.sync_state_set.clone(), set_epoch: group.set_epoch };
        Self { group, change }
    }
}

pub(super) fn next_epoch(group: &ControlledGroup) -> i32 {
    let skipped = group.notes.adopted_epoch.map_or(0, |epoch| epoch.saturating_add(MASTER_EPOCH_MARGIN));
    group.master_epoch.max(skipped).saturating_add(1)
}

/// Holds an election. Every new master comes from here, unless it is imported or adopted.
pub(in crate::controller) fn hold(seen: &Observed<'_>, occasion: Occasion) -> Result<Update, NoElection> {
    let (id, reason) = winner::choose(seen, occasion)?;
    Ok(elect(seen, id, reason, matches!(occasion, Occasion::Fenced { .. })))
}

/// Makes `id` the master in the next epoch. `has_whole_log` says that the winner is known to have the master's whole
/// log, even if its last heartbeat shows less.
fn elect(seen: &Observed<'_>, id: i64, reason: ElectionReason, has_whole_log: bool) -> Update {
    let before = &*seen.group;
    let group = ControlledGroup {
        master: Some(id),
        former_master: before.master.or(before.former_master),
        master_epoch: next_epoch(before),
        phase: GroupPhase::Active,
        notes: GroupNotes::default(),
        ..set::change(before.clone(), BTreeSet::from([id]))
    };
    let election = Election {
        id,
        address: group.address(id).cloned().unwrap_or_default(),
        master_epoch: group.master_epoch,
        reason,
        is_unclean: reason != ElectionReason::First && !before.sync_state_set.contains(&id)
            || first_election::is_unclean(seen, id)
            || restarts::is_unclean(seen, id)
            || !has_whole_log && shortfall::is_unclean(seen, id)
            || may_go_on_without(seen, id),
        candidates: ranked(seen),
    };
    Update { group, change: GroupChange::MasterElected(election) }
}

/// Returns whether the last master and another member may be running, cut off from the nodes. A 5.5.0 master then
/// drops the winner, and keeps acknowledging with that member.
fn may_go_on_without(seen: &Observed<'_>, winner: i64) -> bool {
    let group = &*seen.group;
    // A replica that has closed its connections may still be running, since a broker also closes a connection on which
    // its requests time out.
    let is_unheard = |id: i64| id != winner && !seen.is_in_touch(id) && !seen.has_restarted(id);
    group.master.or(group.former_master).is_some_and(|master| {
        is_unheard(master)
            && !seen.is_alive(master)
            && group.sync_state_set.iter().any(|id| *id != master && is_unheard(*id))
    })
}

/// Records the restart that a code 1003 shows. A master is deposed at once, because it already serves replication,
/// and its slaves cut their logs to match when they reconnect.
pub(super) fn record_restart(seen: &Observed<'_>, id: i64) -> Option<Update> {
    let mut group = restarts::is_news(seen, id).then(|| (*seen.group).clone())?;
    group.notes.restarted.insert(id);
    if group.master != Some(id) {
        return Some(Update { group, change: GroupChange::Restarted { id } });
    }
    let seen = seen.with_group(Arc::new(group));
    // Drop the members that lack confirmed messages now. The evidence is in the heartbeats of the master's old process,
    // which those of the new one will replace.
    let seen = &shortfall::drop_members(&seen).map_or(seen.clone(), |group| seen.with_group(Arc::new(group)));
    Some(
        hold(seen, Occasion::MasterRestarted)
            .unwrap_or_else(|_| lose_master(seen, id, ElectionReason::Restarted)),
    )
}

/// Returns the group as the rules saw it when they elected nobody, or `None` if `update` is no such outcome.
pub(in crate::controller) fn without_winner<'a>(
    seen: &Observed<'a>,
    update: Option<&Update>,
) -> Option<Observed<'a>> {
    match update.map(|update| &update.change) {
        None => Some(seen.clone()),
        // Include the master's restart, without which the master can still look alive.
        Some(GroupChange::MasterLost { id, reason: ElectionReason::Restarted, .. }) => {
            let mut group = (*seen.group).clone();
            group.notes.restarted.insert(*id);
            Some(seen.with_group(Arc::new(group)))
        }
        Some(_) => None,
    }
}

/// Replaces a dead master, or records that the group has none. Does nothing while no replica is running, so
/// that a group that was unreachable as a whole keeps its master.
pub(super) fn fail_over(seen: &Observed<'_>, master: i64, reason: ElectionReason) -> Option<Update> {
    hold(seen, Occasion::MasterDied(reason))
        .ok()
        .or_else(|| shortfall::drop_members(seen).map(Update::of_set))
        .or_else(|| {
            let waits = seen.is_paused() || has_living_member(seen) || seen.candidates().is_empty();
            (!waits).then(|| lose_master(seen, master, reason))
        })
}

fn lose_master(seen: &Observed<'_>, master: i64, reason: ElectionReason) -> Update {
    let group = without_master(&seen.group);
    let change = GroupChange::MasterLost { id: master, master_epoch: group.master_epoch, reason };
    Update { group, change }
}

/// Starts an epoch without a master. Brokers ask for an election when they see it.
pub(in crate::controller) fn without_master(group: &ControlledGroup) -> ControlledGroup {
    // A restored group keeps its epoch. The next one may already have a running master, which could then not be
    // adopted.
    let is_restored = matches!(group.phase, GroupPhase::Restored { .. });
    ControlledGroup {
        master: None,
        former_master: group.master,
        notes: GroupNotes { fence: None, ..group.notes.clone() },
        master_epoch: if is_restored { group.master_epoch } else { next_epoch(group) },
        phase: if group.phase == GroupPhase::Imported { GroupPhase::Active } else { group.phase },
        ..group.clone()
    }
}
