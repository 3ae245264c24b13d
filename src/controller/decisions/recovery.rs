//! Rebuilds a group's state from outside sources: another controller, or the brokers themselves.

use super::election::{self, MASTER_EPOCH_MARGIN, Update};
use super::observed::{Observed, Presence, registered_epoch};
use super::replies::ReplicasInfo;
use super::winner::{NoElection, Occasion};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::command::{MASTER_ID, Name};
use storage::controller::{ControlledGroup, GroupChange, GroupNotes, GroupPhase, Replica};
use storage::limits::NAME_BYTES_MAX;

// Rebuilt state skips this many ids and set epochs, because brokers that are down may hold some that no running broker
// shows.
const ID_MARGIN: i64 = 100;
const SET_EPOCH_MARGIN: i32 = 1_000_000;
/// The start of 2026, in seconds since the Unix epoch.
const CLOCK_ORIGIN_S: u64 = 1_767_225_600;

/// A group as another controller reports it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct ForeignGroup {
    /// The RocketMQ cluster.
    pub(crate) cluster: Name,
    /// The reply to request code 1012.
    pub(crate) next_id: i64,
    /// The group's part of the reply to request code 1006.
    pub(crate) state: ReplicasInfo,
}

/// Returns the update that copies a group, or `None` if this controller already has it.
///
/// # Errors
/// The source is invalid, describes other brokers, or is older than what this controller or the brokers know.
pub(in crate::controller) fn import(
    seen: &Observed<'_>,
    source: &ForeignGroup,
) -> Result<Option<Update>, String> {
    let before = &*seen.group;
    let mut group = imported_state(before, source)?;
    if let Some((id, address)) = living_master(seen)
        && group.address(id) != Some(address)
    {
        return Err(format!(
            "the group's master, replica {id}, is running at {address}, and the source lacks it; check that the \
             source is the controller of these brokers"
        ));
    }
    // The source must name the cluster that the master is in. Under a mistyped name, all slaves would count as brokers
    // of another cluster.
    if let Some(cluster) = group.master_address().and_then(|address| seen.cluster_at(address))
        && cluster != group.cluster
    {
        return Err(format!(
            "the master is in cluster {cluster}, not {}; import it as {cluster}/{}",
            group.cluster, seen.broker
        ));
    }
    if !before.may_become(&group) {
        return Err(format!(
            "this controller has master epoch {} and set epoch {}, which the source's {} and {} would contradict",
            before.master_epoch, before.set_epoch, group.master_epoch, group.set_epoch
        ));
    }
    if seen.with_group(Arc::new(group.clone())).is_outdated() {
        return Err(format!(
            "the brokers show master epoch {}, but the source has {}; import from their current controller",
            seen.highest_shown_epoch(),
            group.master_epoch
        ));
    }
    // An active group with the source's epochs keeps its own state, because it may have gained replicas here that the
    // source lacks.
    let has_same_epochs = (before.master_epoch, before.set_epoch) == (group.master_epoch, group.set_epoch);
    if before.phase == GroupPhase::Active && has_same_epochs {
        // If the master is unheard, the group returns to `Imported`, because the master may have gone back to the
        // source.
        let is_unheard = before.master.is_some_and(|id| !seen.is_alive(id));
        let phase = if is_unheard { GroupPhase::Imported } else { GroupPhase::Active };
        group = ControlledGroup { cluster: group.cluster, phase, ..before.clone() };
    }
    if before.phase == GroupPhase::Imported && has_same_epochs {
        // A repeated import keeps the replicas that got their ids here, since the source lacks them. The runbook calls
        // for such a repetition.
        for (id, replica) in before.replicas.iter().filter(|(_, replica)| !replica.check_code.is_empty()) {
            group.replicas.entry(*id).or_insert_with(|| replica.clone());
        }
    }
    if before.phase == GroupPhase::Imported {
        // Keep the restarts recorded here for the members of the imported set, since the source does not track
        // restarts. The master is exempt, because the source has chosen it.
        let restarted = before.notes.restarted.intersection(&group.sync_state_set);
        group.notes.restarted = restarted.copied().filter(|id| Some(*id) != group.master).collect();
    }
    if *before == group {
        return Ok(None);
    }
    let change = GroupChange::Imported { master: group.master, master_epoch: group.master_epoch };
    Ok(Some(Update { group, change }))
}

/// Returns the recorded master, if it may be running. An imported one may so far show only in the routes.
fn living_master<'a>(seen: &'a Observed<'_>) -> Option<(i64, &'a Name)> {
    let id = seen.group.master?;
    let is_living = match seen.group.phase {
        GroupPhase::Imported => seen.is_alive(id) || seen.registration(id).is_some(),
        _ => seen.master_presence() == Some(Presence::Alive),
    };
    is_living.then_some((id, seen.group.address(id)?))
}

fn imported_state(before: &ControlledGroup, source: &ForeignGroup) -> Result<ControlledGroup, String> {
    let state = &source.state;
    let identities = || state.in_sync_replicas.iter().chain(&state.not_in_sync_replicas);
    let replica = |address: &Name| Replica { address: address.clone(), check_code: Name::default() };
    let last_id = before.last_id.max(source.next_id.saturating_sub(1));
    let group = ControlledGroup {
        cluster: source.cluster.clone(),
        replicas: identities().map(|r| (r.broker_id, replica(&r.broker_address))).collect(),
        last_id: identities().map(|r| r.broker_id).fold(last_id, i64::max),
        master: state.master_broker_id,
        master_epoch: state.master_epoch,
        sync_state_set: state.in_sync_replicas.iter().map(|r| r.broker_id).collect(),
        set_epoch: state.sync_state_set_epoch,
        phase: match (state.master_broker_id, state.master_epoch) {
            (Some(_), _) => GroupPhase::Imported,
            (None, 0) => GroupPhase::New,
            (None, _) => GroupPhase::Active,
        },
        notes: GroupNotes::default(),
        ..before.clone()
    };
    let mut names = identities().map(|r| &r.broker_address).chain([&source.cluster]);
    if group.is_absent()
        || !group.is_consistent()
        || group.replicas.len() != identities().count()
        || identities().any(|r| r.broker_id < 1)
        || names.any(|name| name.len() > NAME_BYTES_MAX)
    {
        return Err("the source's replicas, master, SyncStateSet or epochs are invalid".to_owned());
    }
    Ok(group)
}

/// Activates an imported group once its master sends its heartbeats here.
pub(super) fn confirm_import(seen: &Observed<'_>) -> Option<Update> {
    let id = seen.group.master.filter(|id| seen.group.phase == GroupPhase::Imported && seen.is_alive(*id))?;
    let group = ControlledGroup { phase: GroupPhase::Active, ..(*seen.group).clone() };
    Some(Update { change: GroupChange::Confirmed { id, master_epoch: group.master_epoch }, group })
}

/// Adopts the broker that acts as the master of an outdated group, if nothing contradicts it.
pub(in crate::controller) fn adopt_master(seen: &Observed<'_>, unix_ms: u64) -> Option<Update> {
    // Never adopt the master of a new group. Only an operator can tell whether another controller is still in charge.
    if seen.group.phase == GroupPhase::New {
        return None;
    }
    // Adopt only once a node has been in service for a heartbeat timeout. Until then, a newer master may not have
    // reached the nodes.
    keep_running_master(seen, unix_ms)
        .filter(|update| update.group.master.is_some_and(|id| seen.has_waited_for(id)))
}

/// Records the registered, running master under the epoch that it already has, because a new epoch can make 5.3.3
/// slaves cut their logs. The SyncStateSet restarts with the master alone, because brokers do not report it.
fn keep_running_master(seen: &Observed<'_>, unix_ms: u64) -> Option<Update> {
    let since = if let GroupPhase::Restored { revision } = seen.group.phase { revision } else { 0 };
    let (address, live) =
        seen.registrations().find(|(_, live)| live.id == MASTER_ID && live.incarnation.index > since)?;
    let heartbeats = seen.running_sightings().map(|sighting| &sighting.heartbeat);
    let heartbeat = heartbeats.filter(|h| h.address == *address).max_by_key(|h| h.epoch)?;
    let id = heartbeat.id;
    // In an active or imported group, adopt only a broker that has registered with a later epoch. The tables of such a
    // group ignore a registration that contradicts its state, so any other broker may have become a slave since.
    if matches!(seen.group.phase, GroupPhase::Active | GroupPhase::Imported)
        && registered_epoch(live) <= seen.group.master_epoch
    {
        return None;
    }
    // Take the highest of the three epochs, because each is only a lower bound. Heartbeats, for example, can miss the
    // epochs of an idle group.
    let recorded = if seen.group.master == Some(id) { seen.group.master_epoch } else { 0 };
    let master_epoch = registered_epoch(live).max(heartbeat.epoch).max(recorded);
    if master_epoch < seen.highest_shown_epoch().max(1) {
        return None;
    }
    let group = ControlledGroup {
        master: Some(id),
        master_epoch,
        sync_state_set: BTreeSet::from([id]),
        notes: GroupNotes { adopted_epoch: Some(master_epoch), ..GroupNotes::default() },
        ..rebuilt(seen, unix_ms)
    };
    let is_valid = seen.group.may_become(&group) && group.master_address() == Some(address);
    is_valid.then_some(Update { group, change: GroupChange::Confirmed { id, master_epoch } })
}

/// Records the epoch in an adopted master's proposal of a set, if all that the brokers showed was lower. The master
/// ignores a state with a lower epoch, and would wait for good if a slave of its set died.
pub(super) fn correct_adopted_epoch(group: &ControlledGroup, id: i64, master_epoch: i32) -> Option<Update> {
    let is_adopted = group.phase == GroupPhase::Active
        && group.master == Some(id)
        && group.notes.adopted_epoch == Some(group.master_epoch);
    (is_adopted && master_epoch > group.master_epoch).then(|| {
        let notes = GroupNotes { adopted_epoch: Some(master_epoch), ..group.notes.clone() };
        let group = ControlledGroup { master_epoch, notes, ..group.clone() };
        Update { group, change: GroupChange::Confirmed { id, master_epoch } }
    })
}

/// Elects `wanted`, or the best running replica, whether or not it has all acknowledged messages. An unknown
/// or outdated group keeps its running master, unless another replica is wanted.
pub(in crate::controller) fn force_election(
    seen: &Observed<'_>,
    wanted: Option<i64>,
    unix_ms: u64,
) -> Result<Update, NoElection> {
    let mut group = (*seen.group).clone();
    if group.is_absent() || seen.is_outdated() {
        if let Some(kept) = keep_running_master(seen, unix_ms)
            && (wanted.is_none() || wanted == kept.group.master)
        {
            return Ok(kept);
        }
        let master_epoch =
            group.master_epoch.max(seen.highest_shown_epoch()).saturating_add(MASTER_EPOCH_MARGIN);
        let rebuilt = rebuilt(seen, unix_ms);
        group = ControlledGroup { master: None, master_epoch, sync_state_set: BTreeSet::new(), ..rebuilt };
    }
    election::hold(&seen.with_group(Arc::new(group)), Occasion::Forced { wanted })
}

/// Adds the newcomers that an adopted master proposes, if the adoption missed them because no node heard them then.
/// Nothing else would add them, since a running broker never repeats its code 1003.
pub(in crate::controller) fn with_missed_replicas<'a>(
    seen: &Observed<'a>,
    proposed: &BTreeSet<i64>,
) -> Observed<'a> {
    // Only a group with an adopted master gains replicas this way. In any other, an unknown replica is one that an
    // operator has removed.
    if seen.group.notes.adopted_epoch.is_none() {
        return seen.clone();
    }
    let newcomers = proposed - &seen.group.sync_state_set;
    seen.with_group(Arc::new(with_running(seen, |id| newcomers.contains(&id) && !seen.is_alive(id))))
}

/// Returns the group with the wanted ids as replicas, at the addresses where they are running.
fn with_running(seen: &Observed<'_>, is_wanted: impl Fn(i64) -> bool) -> ControlledGroup {
    let mut group = (*seen.group).clone();
    let heartbeats = seen.running_sightings().map(|sighting| &sighting.heartbeat);
    for heartbeat in heartbeats.filter(|h| h.id >= 1 && is_wanted(h.id)) {
        if group.is_absent() {
            group.cluster = heartbeat.cluster.clone();
        }
        if group.address(heartbeat.id) != Some(&heartbeat.address) {
            let replica = Replica { address: heartbeat.address.clone(), check_code: Name::default() };
            group.replicas.insert(heartbeat.id, replica);
        }
    }
    group.last_id = group.replicas.keys().copied().fold(group.last_id, i64::max);
    group
}

/// Returns the group with all running brokers as replicas, and with unused ids and an unused set epoch.
fn rebuilt(seen: &Observed<'_>, unix_ms: u64) -> ControlledGroup {
    let mut group = with_running(seen, |_| true);
    group.last_id = group.last_id.saturating_add(ID_MARGIN);
    // The set epoch follows the clock, so that restoring a backup twice does not repeat one. The margin is for a
    // clock that is wrong.
    let seconds = i32::try_from((unix_ms / 1000).saturating_sub(CLOCK_ORIGIN_S)).unwrap_or(0);
    let is_clock_ahead = seconds > group.set_epoch.max(SET_EPOCH_MARGIN);
    group.set_epoch = if is_clock_ahead { seconds } else { group.set_epoch.saturating_add(SET_EPOCH_MARGIN) };
    group.phase = GroupPhase::Active;
    group.notes = GroupNotes::default();
    group
}
