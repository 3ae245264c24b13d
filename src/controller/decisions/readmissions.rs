//! Keeps a former master from winning until `SENDS_WAIT` after its return to the set. A master keeps its pending sends
//! for `slaveTimeout` after it has stepped down, and cuts its log meanwhile. If it won again that soon, it would be
//! alone in its set, and would acknowledge sends whose messages it has cut.
//!
//! The wait counts from the return to the set, because nothing else proves that the master has stepped down. Every node
//! notes when it first sees that return, which is never too early. So the wait needs neither the history nor a wall
//! clock, and a new leader does not restart it.

use super::election::next_epoch;
use super::objection::SENDS_WAIT;
use std::collections::{BTreeMap, BTreeSet};
use storage::Position;
use storage::command::Name;
use storage::controller::ControlledGroup;
use tokio::time::Instant;

/// The former masters that this node is holding back, by broker name.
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
        // Ignore a state that is older than the last one seen. Concurrent requests can get here in a different order
        // than they read the tables.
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
            // In a new epoch, hold back the previous masters. `former_master` covers one epoch that this node has
            // missed. If the node has missed more, hold back every replica, since any may have been the master.
            let is_unknown =
                group.former_master.is_some() && group.master_epoch > self.next_epoch.saturating_add(1);
            let was_master =
                |id: &&i64| is_unknown || [self.master, group.former_master].contains(&Some(**id));
            self.former.extend(group.replicas.keys().filter(was_master).map(|id| (*id, None)));
        }
        // The latest master is not held back. It has followed no other master since, so it has not cut its log.
        let last = group.master.or(group.former_master);
        self.former.retain(|id, _| Some(*id) != last && group.replicas.contains_key(id));
        for (_, since) in self.former.iter_mut().filter(|(id, _)| group.sync_state_set.contains(id)) {
            since.get_or_insert(now);
        }
        (self.version, self.master) = (group.version, last);
        (self.master_epoch, self.next_epoch) = (group.master_epoch, next_epoch(group));
    }
}
