//! A late request never overrides a newer one, and an acknowledged topic change is applied.
//!
//! Counters only rise here, also from one process to the next, and a topic's number of queues is the counter of its last
//! change. So neither may fall while the broker stays in the table.

use crate::identity::{Identity, TOPICS, Version, topic};
use std::collections::BTreeMap;
use storage::RouteInfo;
use storage::route_info::BrokerKey;

#[derive(Default)]
pub(crate) struct NewestWins {
    /// The index of the newest table.
    index: u64,
    /// What that table has of each broker.
    brokers: BTreeMap<BrokerKey, Registered>,
    /// Acknowledged increments that were checked.
    pub(crate) increments: u64,
}

#[derive(Debug, PartialEq)]
struct Registered {
    counter: i64,
    /// By topic number. Empty for a slave, whose topics are its master's.
    queues: Vec<i64>,
    /// It has left the table since. A registration that brings it back may be of any age.
    has_left: bool,
}

impl NewestWins {
    /// A broker was removed by an entry that no node had applied before.
    pub(crate) fn removed(&mut self, key: &BrokerKey) {
        self.brokers.entry(key.clone()).and_modify(|known| known.has_left = true);
    }

    /// The tables of a node, once all entries in them were passed to [`NewestWins::removed`].
    pub(crate) fn table(&mut self, table: &RouteInfo) -> Result<(), String> {
        let index = table.revision().map_or(0, |id| id.index);
        if index <= self.index {
            return Ok(());
        }
        self.index = index;
        let mut before = std::mem::take(&mut self.brokers);
        for (key, live) in table.live_brokers() {
            let queues =
                (0..TOPICS).filter_map(|number| table.queue(&topic(&live.broker, number), &live.broker));
            let queues = queues.filter(|_| live.id == 0).map(|queues| i64::from(queues.read)).collect();
            let now = Registered { counter: live.data_version.counter, queues, has_left: false };
            if let Some(was) = before.remove(key).filter(|was| !was.has_left)
                && (now.counter < was.counter
                    || now.queues.iter().zip(&was.queues).any(|(now, was)| now < was))
            {
                return Err(format!("{} went back from {was:?} to {now:?} at {index}", key.address));
            }
            self.brokers.insert(key.clone(), now);
        }
        Ok(())
    }

    /// A master's increment was answered with success.
    pub(crate) fn increment_acknowledged(
        &mut self,
        broker: &Identity,
        version: Version,
    ) -> Result<(), String> {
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
