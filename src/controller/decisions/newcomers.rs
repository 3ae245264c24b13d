//! Ends a master's wait for a newcomer that has died, as a pure state machine.
//!
//! A master waits for every replica of its last proposal until the set epoch rises, and the proposal may never have
//! reached a node. So the set epoch must rise once after each replica outside the set is gone. Usually an election or
//! the master's own next set does that. A needless rise loses nothing, so the leader's own sightings are enough.

use super::election::Update;
use super::observed::Observed;
use super::set;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::command::Name;
use storage::controller::GroupPhase;
use storage::deliberate_bug::Bug;

/// How long a replica must be gone before the set epoch rises. A rise makes the master's proposals fail until its next
/// poll, so a replica that only reconnects should not cause one.
const GRACE: Duration = Duration::from_secs(5);

/// The state of one leader's term.
#[derive(Debug, Default)]
pub(in crate::controller) struct Newcomers {
    /// By broker name and replica id.
    last_chances: BTreeMap<Name, BTreeMap<i64, LastChance>>,
}

/// The last set epoch and in-service time at which a replica may have been proposed.
#[derive(Debug)]
struct LastChance {
    set_epoch: i32,
    at: Duration,
    /// The replica was alive at the last pass, so it may have lived into a set epoch that has begun since.
    was_alive: bool,
}

impl Newcomers {
    /// Drops the groups that no longer exist. `brokers` is sorted.
    pub(in crate::controller) fn retain(&mut self, brokers: &[Name]) {
        if self.last_chances.len() > brokers.len() {
            self.last_chances.retain(|broker, _| brokers.binary_search(broker).is_ok());
        }
    }

    /// Returns the same set in the next set epoch, if that is due.
    pub(in crate::controller) fn due(&mut self, seen: &Observed<'_>, now: Duration) -> Option<Update> {
        let group = &*seen.group;
        let last_chances = self.last_chances.entry(seen.broker.clone()).or_default();
        last_chances.retain(|id, _| group.replicas.contains_key(id));
        // While the master is unheard, assume that it may be proposing any replica, since a replica may then come and
        // go unheard too.
        let hears_master = group.master.is_some_and(|master| seen.is_responsive(master));
        let mut is_due = false;
        for id in group.replicas.keys() {
            let current =
                || LastChance { set_epoch: group.set_epoch, at: now, was_alive: seen.is_alive(*id) };
            let last = last_chances.entry(*id).or_insert_with(current);
            if !hears_master || last.was_alive || seen.is_alive(*id) {
                *last = current();
            }
            is_due |= last.set_epoch == group.set_epoch
                && now >= last.at + GRACE
                && !group.sync_state_set.contains(id);
        }
        let may_change =
            || group.phase == GroupPhase::Active && group.notes.fence.is_none() && !seen.is_outdated();
        let is_due = is_due && may_change() && !Bug::DeadNewcomerIsAwaited.is_on();
        is_due.then(|| set::renew(group)).filter(|renewed| renewed != group).map(Update::of_set)
    }
}
