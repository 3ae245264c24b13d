//! A late request never overrides a newer one, and an acknowledged topic change is applied.
//!
//! In the simulation, version counters only increase, even across restarts, and a topic's queue count is the
//! counter of its last change. So neither may decrease while the broker stays in the table. The exception is a
//! replica that has copied a lower version, or has lost its disk.

use crate::identity::{Identity, TOPICS, Version, topic};
use std::collections::{BTreeMap, BTreeSet};
use storage::RouteInfo;
use storage::command::Name;
use storage::route_info::BrokerKey;

#[derive(Default)]
pub(crate) struct NewestWins {
    /// The index of the newest table.
    index: u64,
    /// Each broker's state in that table.
    brokers: BTreeMap<BrokerKey, Registered>,
    /// The versions that a broker has sent with an old table. A later registration may have to bring their change.
    pub(crate) old_tables: BTreeSet<(BrokerKey, i64)>,
    /// The addresses at which the counter has decreased.
    pub(crate) set_back: BTreeSet<Name>,
    /// Acknowledged incremental registrations that were checked.
    pub(crate) increments: u64,
}

#[derive(Debug, PartialEq)]
struct Registered {
    counter: i64,
    /// Queue counts by topic number. Empty for a slave, whose topics belong to its master.
    queues: Vec<i64>,
    /// The broker has since been removed, so a registration of any age may bring it back.
    has_left: bool,
}

impl NewestWins {
    pub(crate) fn forget_brokers(&mut self) {
        self.brokers.clear();
    }

    /// Called when the first node applies a broker's removal.
    pub(crate) fn removed(&mut self, key: &BrokerKey) {
        self.brokers.entry(key.clone()).and_modify(|known| known.has_left = true);
    }

    /// Checks a node's tables. All removals up to their revision must have been passed to
    /// [`NewestWins::removed`].
    pub(crate) fn table(&mut self, table: &RouteInfo) -> Result<(), String> {
        let index = table.applied_index();
        if index <= self.index {
            return Ok(());
        }
        self.index = index;
        let mut before = std::mem::take(&mut self.brokers);
        for (key, live) in table.live_brokers().filter(|(key, _)| !self.set_back.contains(&key.address)) {
            let count = |number| {
                table.queue(&topic(&live.broker, number), &live.broker).map_or(0, |queues| queues.read)
            };
            let queues = (0..TOPICS).filter(|_| live.id == 0).map(|number| count(number).into()).collect();
            let current = Registered { counter: live.data_version.counter, queues, has_left: false };
            if let Some(previous) = before.remove(key).filter(|previous| !previous.has_left)
                && (current.counter < previous.counter
                    || current
                        .queues
                        .iter()
                        .zip(&previous.queues)
                        .any(|(current, previous)| current < previous))
            {
                return Err(format!("{} regressed from {previous:?} to {current:?} at {index}", key.address));
            }
            self.brokers.insert(key.clone(), current);
        }
        Ok(())
    }

    /// Checks that a master's acknowledged incremental registration was applied.
    pub(crate) fn increment_acknowledged(
        &mut self,
        broker: &Identity,
        version: Version,
    ) -> Result<(), String> {
        if self.old_tables.contains(&(broker.key.clone(), version.data().counter)) {
            return Ok(());
        }
        let known = self.brokers.get(&broker.key).filter(|known| !known.has_left);
        let number = usize::try_from(version.changed_topic()).unwrap();
        let Some(queues) = known.and_then(|known| known.queues.get(number)) else { return Ok(()) };
        self.increments += 1;
        if *queues < i64::try_from(version.counter).unwrap() {
            return Err(format!(
                "{version:?} of {} was acknowledged, but its topic has {queues} queues",
                broker.key.address
            ));
        }
        Ok(())
    }
}
