//! The reverse index: the topics of each broker name, as sorted numbers. A pair of the two takes four bytes.
//!
//! To ensure correctness, no number shows outside: they differ between a node that applied the log and one that loaded a
//! snapshot. Names leave the index in their own order.

use super::queue_lists::{QueueList, address};
use crate::command::Name;
use imbl::{OrdMap, Vector};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Stands for a topic while it is in the table.
pub(super) type TopicNumber = u32;

/// See the module's documentation.
#[derive(Debug, Clone, Default)]
pub(super) struct TopicIndex {
    names: OrdMap<TopicNumber, Name>,
    /// Numbers of topics that are gone. With those in `names` they are all numbers up to the highest.
    free: Vector<TopicNumber>,
    /// No list is empty.
    by_broker: OrdMap<Name, Arc<Vec<TopicNumber>>>,
}

impl TopicIndex {
    /// Gives a new topic its number.
    pub(super) fn add_topic(&mut self, topic: Name) -> TopicNumber {
        // The limit of the state's bytes keeps the topics far below 2³².
        let next = TopicNumber::try_from(self.names.len()).unwrap_or(TopicNumber::MAX);
        let number = self.free.pop_back().unwrap_or(next);
        self.names.insert(number, topic);
        number
    }

    /// Takes the number of a topic back that no broker name lists any more.
    pub(super) fn remove_topic(&mut self, number: TopicNumber) {
        self.names.remove(&number);
        self.free.push_back(number);
    }

    /// Adds topics that a broker name did not have.
    pub(super) fn list(&mut self, broker: &Name, topics: &[TopicNumber]) {
        if !topics.is_empty() {
            let mut all = [self.numbers(broker), topics].concat();
            // The stable sort merges runs that are sorted already.
            all.sort();
            self.by_broker.insert(broker.clone(), Arc::new(all));
        }
    }

    /// Takes topics from a broker name.
    pub(super) fn unlist(&mut self, broker: &Name, mut topics: Vec<TopicNumber>) {
        topics.sort_unstable();
        let Some(listed) = self.by_broker.get_mut(broker).filter(|_| !topics.is_empty()) else { return };
        Arc::make_mut(listed).retain(|number| topics.binary_search(number).is_err());
        if listed.is_empty() {
            self.by_broker.remove(broker);
        }
    }

    /// Takes all topics from a broker name.
    pub(super) fn unlist_all(&mut self, broker: &Name) {
        self.by_broker.remove(broker);
    }

    /// The topics of a broker name.
    pub(super) fn numbers(&self, broker: &str) -> &[TopicNumber] {
        self.by_broker.get(broker).map_or(&[], |numbers| numbers)
    }

    /// The topics of any of these broker names, each once, in name order.
    pub(super) fn names<'a>(&self, brokers: impl IntoIterator<Item = &'a Name>) -> Vec<&Name> {
        let mut seen = vec![false; self.names.len() + self.free.len()];
        let is_first = |number: &&TopicNumber| {
            seen.get_mut(**number as usize).is_some_and(|seen| !std::mem::replace(seen, true))
        };
        let numbers = brokers.into_iter().flat_map(|broker| self.numbers(broker)).filter(is_first);
        let mut names: Vec<_> = numbers.filter_map(|number| self.names.get(number)).collect();
        names.sort();
        names
    }

    /// Lists all topics of a table under their broker names. Reads a list of queues once, however many topics share it.
    pub(super) fn list_all<'a>(&mut self, topics: impl Iterator<Item = (TopicNumber, &'a QueueList)>) {
        let mut by_list = HashMap::new();
        for (number, queues) in topics {
            by_list.entry(address(queues)).or_insert_with(|| (queues, Vec::new())).1.push(number);
        }
        let mut by_broker: BTreeMap<&Name, Vec<TopicNumber>> = BTreeMap::new();
        for (queues, numbers) in by_list.into_values() {
            queues.iter().for_each(|(broker, _)| by_broker.entry(broker).or_default().extend(&numbers));
        }
        by_broker.into_iter().for_each(|(broker, numbers)| self.list(broker, &numbers));
    }

    /// Whether this is the index of exactly these topics.
    pub(super) fn is_of(&self, topics: &[(&Name, TopicNumber, &QueueList)]) -> bool {
        let mut expected = Self::default();
        expected.list_all(topics.iter().map(|(_, number, queues)| (*number, *queues)));
        topics.len() == self.names.len()
            && topics.iter().all(|(name, number, _)| self.names.get(number) == Some(name))
            && expected.by_broker == self.by_broker
    }
}
