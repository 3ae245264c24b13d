//! Applies the controller's decisions, and makes the routes follow them.

use crate::cluster_version::Feature;
use crate::command::{Basis, MASTER_ID, Name, Registration};
use crate::controller::{ControlledGroup, GroupChange, GroupNotes, GroupPhase, UpdateGroup};
use crate::deliberate_bug::Bug;
use crate::outcome::{Event, Outcome, RemovedBy};
use crate::route_info::tables::size::controlled_bytes;
use crate::route_info::{BrokerKey, BrokerLiveInfo, RouteInfo};
use crate::{At, Position};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The number of cleaned groups whose epochs are remembered.
const CLEANED_GROUPS_MAX: usize = 10_000;

impl RouteInfo {
    /// Returns whether this cluster acts as a controller.
    #[must_use]
    pub fn is_controller(&self) -> bool {
        self.cluster_version.has(Feature::Controller) && self.settings.enables_controller()
    }

    /// Returns the controller's state for a broker name. It is absent if there is no such group.
    #[must_use]
    pub fn controlled_group(&self, broker: &str) -> Arc<ControlledGroup> {
        self.controlled.get(broker).cloned().unwrap_or_default()
    }

    /// Returns all controlled groups, sorted by broker name.
    pub fn controlled_groups(&self) -> impl Iterator<Item = (&Name, &Arc<ControlledGroup>)> {
        self.controlled.iter().filter(|(_, group)| !group.is_absent())
    }

    /// Returns the end of the winner's log at a group's last election. It is unknown if the history dropped that
    /// election before cluster version 8.
    #[must_use]
    pub fn election_offset(&self, broker: &str) -> Option<i64> {
        self.election_offsets.get(broker).copied()
    }

    /// Looks up a registered broker by its broker name and address.
    #[must_use]
    pub fn registered_at(&self, broker: &str, address: &Name) -> Option<&BrokerLiveInfo> {
        self.live.get(&self.broker_key(broker, address)?)
    }

    /// Marks all controlled groups as restored, for a new cluster that starts at `revision`.
    pub fn mark_controller_restored(&mut self, revision: u64) {
        let groups: Vec<_> = self.controlled_groups().map(|(n, g)| (n.clone(), Arc::clone(g))).collect();
        for (name, mut group) in groups {
            // The next registration must not pass as unchanged: it tells the controller the broker's role.
            let slots = self.groups.get(&name).map(|routed| Arc::clone(&routed.brokers)).unwrap_or_default();
            for (_, address) in slots.iter() {
                if let Some(live) = self.broker_key(&name, address).and_then(|key| self.live.get_mut(&key)) {
                    live.data_version.timestamp = live.data_version.timestamp.wrapping_sub(1);
                    live.body = None;
                }
            }
            Arc::make_mut(&mut group).phase = GroupPhase::Restored { revision };
            Arc::make_mut(&mut group).notes = GroupNotes::default();
            self.controlled.insert(name, group);
        }
    }

    /// Returns the outcome if the update must be rejected.
    pub(in crate::route_info) fn check_group_update(&self, update: &UpdateGroup) -> Result<(), Outcome> {
        let current = self.controlled_group(&update.broker);
        if current.version == update.group.version && current.may_become(&update.group) {
            return Ok(());
        }
        Err(Outcome::Conflict { group_version: current.version })
    }

    pub(in crate::route_info) fn update_group(
        &mut self,
        at: At,
        update: &UpdateGroup,
        notes: Option<&GroupNotes>,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let UpdateGroup { broker, group, change, decided_in_term } = update;
        if let Err(outcome) = self.check_group_update(update) {
            return outcome;
        }
        if decided_in_term.is_some_and(|term| term != at.term) {
            return Outcome::Conflict { group_version: group.version };
        }
        let at = at.position();
        let notes = notes.cloned().unwrap_or_default();
        let group = &Arc::new(ControlledGroup { version: at, notes, ..group.clone() });
        let before = self.controlled.insert(broker.clone(), Arc::clone(group));
        let bytes_before = before.as_ref().map_or(0, |before| controlled_bytes(broker, before));
        self.count_bytes(bytes_before, controlled_bytes(broker, group));
        events.push(Event::GroupChanged { broker: broker.clone(), change: Box::new(change.clone()) });
        if let Some(before) = &before {
            self.drop_directives(broker, before, group);
        }
        if group.is_absent() {
            self.election_offsets.remove(broker);
            self.forget_oldest_cleaned_group();
        } else if let GroupChange::MasterElected(election) = change
            && self.cluster_version.has(Feature::ElectionOffsets)
        {
            self.election_offsets.insert(broker.clone(), election.winning_offset());
        }
        // An import describes what the brokers already do.
        let is_new_epoch = before.is_some_and(|before| before.master_epoch < group.master_epoch);
        if let Some(master) = group.master_address().filter(|_| is_new_epoch) {
            self.route_to_master(at, broker, master, events);
        }
        Outcome::Done { changed: true }
    }

    fn forget_oldest_cleaned_group(&mut self) {
        let cleaned = || self.controlled.iter().filter(|(_, group)| group.is_absent());
        if cleaned().count() > CLEANED_GROUPS_MAX
            && let Some((name, group)) = cleaned().min_by_key(|(_, group)| group.version)
        {
            let (name, bytes) = (name.clone(), controlled_bytes(name, group));
            self.controlled.remove(&name);
            self.count_bytes(bytes, 0);
        }
    }

    /// Removes the deposed master from the routes, and lists the new one under id 0.
    fn route_to_master(&mut self, at: Position, broker: &Name, master: &Name, events: &mut Vec<Event>) {
        let Some(routed) = self.groups.get(broker).filter(|routed| routed.master() != Some(master)) else {
            return;
        };
        let lowest = routed.lowest().cloned();
        let deposed = routed.master().and_then(|address| self.broker_key(broker, address));
        let deposed = deposed.and_then(|key| Some((self.live.get(&key)?.clone(), key)));
        if let Some((live, key)) = &deposed {
            self.detach(key, live, RemovedBy::Replaced, events);
        }
        match self.broker_key(broker, master) {
            Some(key) => self.promote(at, &key, events),
            None if deposed.is_some() => {
                self.repair_groups(at, &BTreeMap::from([(broker.clone(), lowest)]), events)
            }
            None => {}
        }
    }

    /// Moves a registered broker to id 0, as if it had registered with that id and no other change.
    fn promote(&mut self, at: Position, key: &BrokerKey, events: &mut Vec<Event>) {
        let Some(live) = self.live.get(key).cloned() else { return };
        let Some(routed) = self.groups.get(&live.broker) else { return };
        let group_version = self.group_version(&live.broker);
        let registration = Registration {
            ha_address: live.ha_address,
            zone: routed.zone.clone(),
            acting_master: Some(routed.acting_master),
            heartbeat_timeout_ms: Some(i64::try_from(live.timeout_ms).unwrap_or(i64::MAX)),
            data_version: live.data_version,
            basis: Basis::Difference { group_version, topic_count: 0, absent: Vec::new() },
            ..Registration::of_master(key.cluster.clone(), live.broker, key.address.clone())
        };
        self.register(at, &registration, None, None, events);
        // The broker's sessions stand for its own registration. A disconnect must still remove it.
        if let Some(promoted) = self.live.get_mut(key) {
            promoted.incarnation = live.incarnation;
        }
    }

    /// Returns whether a registration disagrees with the controller about who the master is.
    pub(super) fn contradicts_controller(&self, r: &Registration) -> bool {
        let Some(group) = self.controlled.get(&r.broker).filter(|_| self.is_controller()) else {
            return false;
        };
        // A broker with a later epoch knows of an election that this controller has missed.
        let is_authoritative = matches!(group.phase, GroupPhase::Active | GroupPhase::Imported)
            && r.data_version.state_version <= i64::from(group.master_epoch);
        let claims_master = r.id == MASTER_ID;
        let is_in_sync = || group.sync_state_set.iter().any(|id| group.address(*id) == Some(&r.address));
        is_authoritative
            && !Bug::RegistrationUndoesElection.is_on()
            && match group.master_address() {
                Some(master) => claims_master != (*master == r.address),
                // Without a successor, the last master may as well keep its route.
                None => claims_master && !is_in_sync(),
            }
    }
}
