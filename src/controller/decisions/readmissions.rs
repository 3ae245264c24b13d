//! Former masters whose sends may still wait. A master keeps them for `slaveTimeout` after it has stepped down, and
//! cuts its log meanwhile. If it won again, it would be alone in its set, and acknowledge them all.
//!
//! Only its return to the set proves that it has stepped down. Every node notes when it first sees that, which is never
//! too early. So the wait needs neither the history nor a wall clock, and a new leader does not begin it again.

use super::election::next_epoch;
use super::objection::SENDS_WAIT;
use std::collections::{BTreeMap, BTreeSet};
use storage::Position;
use storage::command::Name;
use storage::controller::ControlledGroup;
use tokio::time::Instant;

/// By broker name.
#[derive(Debug, Default)]
pub(in crate::controller) struct Readmissions(BTreeMap<Name, Group>);

#[derive(Debug, Default)]
struct Group {
    version: Position,
    /// The last replica that had the role.
    master: Option<i64>,
    master_epoch: i32,
    next_epoch: i32,
    /// When each former master was first seen in the set again, by id.
    former: BTreeMap<i64, Option<Instant>>,
}

impl Readmissions {
    /// Takes a group's state, and returns the members that must not win yet.
    pub(in crate::controller) fn follow(
        &mut self,
        broker: &Name,
        group: &ControlledGroup,
        now: Instant,
    ) -> BTreeSet<i64> {
        if group.is_absent() {
            return BTreeSet::new();
        }
        let known = self.0.entry(broker.clone()).or_default();
        // A request may have read the tables before another.
        if group.version >= known.version {
            known.advance(group, now);
        }
        let waits = |since: &Option<Instant>| since.is_none_or(|since| now < since + SENDS_WAIT);
        known.former.retain(|_, since| waits(since));
        known.former.keys().copied().filter(|id| group.sync_state_set.contains(id)).collect()
    }

    pub(in crate::controller) fn retain(&mut self, exists: impl Fn(&Name) -> bool) {
        self.0.retain(|broker, _| exists(broker));
    }
}

impl Group {
    fn advance(&mut self, group: &ControlledGroup, now: Instant) {
        if group.master_epoch != self.master_epoch {
            // `former_master` covers one epoch that this node has missed. In more, anyone may have been the master.
            let is_unknown =
                group.former_master.is_some() && group.master_epoch > self.next_epoch.saturating_add(1);
            let was_master =
                |id: &&i64| is_unknown || [self.master, group.former_master].contains(&Some(**id));
            self.former.extend(group.replicas.keys().filter(was_master).map(|id| (*id, None)));
        }
        // The last master has followed nobody since, so it has cut nothing.
        let last = group.master.or(group.former_master);
        self.former.retain(|id, _| Some(*id) != last && group.replicas.contains_key(id));
        for (_, since) in self.former.iter_mut().filter(|(id, _)| group.sync_state_set.contains(id)) {
            since.get_or_insert(now);
        }
        (self.version, self.master) = (group.version, last);
        (self.master_epoch, self.next_epoch) = (group.master_epoch, next_epoch(group));
    }
}
