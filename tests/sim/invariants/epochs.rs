//! A master epoch has at most one master, a set epoch has one SyncStateSet, and neither epoch ever decreases.
//!
//! This holds across the tables of all nodes and their restarts, the controller's replies, and its notices. A
//! reply is also at least as new as what any node had applied when the request was sent.

use crate::controlled::View;
use std::collections::{BTreeMap, BTreeSet};
use storage::RouteInfo;
use storage::command::Name;
use storage::controller::GroupPhase;

#[derive(Default)]
pub(crate) struct Epochs {
    groups: BTreeMap<Name, History>,
}

#[derive(Default)]
struct History {
    masters: BTreeMap<i32, Option<i64>>,
    sets: BTreeMap<i32, BTreeSet<i64>>,
    /// The group's state in every table revision that was observed.
    revisions: BTreeMap<u64, View>,
}

fn is_older(view: &View, than: &View) -> bool {
    view.master_epoch < than.master_epoch || view.set_epoch < than.set_epoch
}

impl Epochs {
    pub(crate) fn forget_revisions(&mut self) {
        self.groups.values_mut().for_each(|history| history.revisions.clear());
    }

    /// Returns a group's state in the newest table on any node.
    pub(crate) fn newest(&self, group: &Name) -> View {
        let newest = self.groups.get(group).and_then(|history| history.revisions.values().next_back());
        newest.cloned().unwrap_or_default()
    }

    pub(crate) fn table(&mut self, table: &RouteInfo) -> Result<(), String> {
        let Some(index) = table.revision().map(|id| id.index) else { return Ok(()) };
        // Known groups too, so that one that disappears counts as going back to epoch 0.
        let present = table.controlled_groups().map(|(group, _)| group);
        let groups: BTreeSet<Name> = present.chain(self.groups.keys()).cloned().collect();
        for group in groups {
            let state = table.controlled_group(&group);
            let view = View::of(&state);
            if state.notes.adopted_epoch == Some(view.master_epoch) {
                self.adopted(&group, &view);
            }
            // A restored group gives no broker a role, and its epochs may be ones that the backup has missed.
            if !matches!(state.phase, GroupPhase::Restored { .. }) {
                self.announced(&group, &view)?;
            }
            let revisions = &mut self.groups.entry(group.clone()).or_default().revisions;
            let earlier = revisions.range(..=index).next_back().filter(|(_, other)| is_older(&view, other));
            let later = revisions.range(index..).next().filter(|(_, other)| is_older(other, &view));
            if let Some((at, other)) = earlier.or(later) {
                return Err(format!("an epoch of {group} decreased: {view:?} at {index}, {other:?} at {at}"));
            }
            revisions.insert(index, view);
        }
        Ok(())
    }

    /// Every epoch that the brokers show can be too low. So the latest master, and no other broker, may be adopted under
    /// the epoch of a predecessor.
    fn adopted(&mut self, group: &Name, view: &View) {
        let masters = &mut self.groups.entry(group.clone()).or_default().masters;
        if view.master.is_some() && masters.values().rev().find_map(|master| *master) == view.master {
            masters.insert(view.master_epoch, view.master);
        }
    }

    /// Checks a state from any source against all others.
    pub(crate) fn announced(&mut self, group: &Name, view: &View) -> Result<(), String> {
        let history = self.groups.entry(group.clone()).or_default();
        // Only brokers are told of the member that fences a master, or that it steps down for.
        let named = view.master.filter(|id| *id != -2);
        let master = history.masters.entry(view.master_epoch).or_insert(named);
        let members = &view.set - &BTreeSet::from([-2]);
        let set = history.sets.entry(view.set_epoch).or_insert_with(|| members.clone());
        if *master != named || *set != members {
            return Err(format!("{group} has {view:?}, but also {master:?} and {set:?} in these epochs"));
        }
        Ok(())
    }

    /// `committed` is the result of [`Epochs::newest`] when the request was sent.
    pub(crate) fn replied(&mut self, group: &Name, view: &View, committed: &View) -> Result<(), String> {
        if is_older(view, committed) {
            return Err(format!("a reply about {group} has {view:?}, after {committed:?} was applied"));
        }
        self.announced(group, view)
    }
}
