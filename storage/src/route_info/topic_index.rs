//! The reverse index from broker group to topics. Topics are stored as sorted numbers, at four bytes per
//! pair.
//!
//! The numbers must never be observable, because they differ between a node that replayed the log and one
//! that loaded a snapshot. Results are therefore always sorted by name.

use super::queue_lists::{QueueList, address};
use crate::command::Name;
use imbl::{OrdMap, Vector};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Identifies a topic for as long as it exists.
pub(super) type TopicNumber = u32;

/// Maps each broker group to its topics.
#[derive(Debug, Clone, Default)]
pub(super) struct TopicIndex {
    names: OrdMap<TopicNumber, Name>,
    /// Numbers available for reuse. Together with the keys of `names` they form a contiguous range from 0.
    free: Vector<TopicNumber>,
    /// No list is empty.
    by_broker: OrdMap<Name, Arc<Vec<TopicNumber>>>,
}

impl TopicIndex {
    /// Allocates a number for a new topic.
    pub(super) fn add_topic(&mut self, topic: Name) -> TopicNumber {
        // The state size limit keeps the topic count far below 2³².
        let next = TopicNumber::try_from(self.names.len()).unwrap_or(TopicNumber::MAX);
        let number = self.free.pop_back().unwrap_or(next);
        self.names.insert(number, topic);
        number
    }

    /// Frees the number of a topic that is no longer listed under any broker group.
    pub(super) fn remove_topic(&mut self, number: TopicNumber) {
        self.names.remove(&number);
        self.free.push_back(number);
    }

    /// Adds topics to a broker group. They must not be listed there yet.
    pub(super) fn list(&mut self, broker: &Name, topics: &[TopicNumber]) {
        if !topics.is_empty() {
            let mut all = [self.numbers(broker), topics].concat();
            // The stable sort is fast here because it merges already sorted runs.
            all.sort();
            self.by_broker.insert(broker.clone(), Arc::new(all));
        }
    }

    /// Removes topics from a broker group.
    pub(super) fn unlist(&mut self, broker: &Name, mut topics: Vec<TopicNumber>) {
        topics.sort_unstable();
        let Some(listed) = self.by_broker.get_mut(broker).filter(|_| !topics.is_empty()) else { return };
        Arc::make_mut(listed).retain(|number| topics.binary_search(number).is_err());
        if listed.is_empty() {
            self.by_broker.remove(broker);
        }
    }

    /// Removes all topics from a broker group.
    pub(super) fn unlist_all(&mut self, broker: &Name) {
        self.by_broker.remove(broker);
    }

    /// Returns the topics on a broker group.
    pub(super) fn numbers(&self, broker: &str) -> &[TopicNumber] {
        self.by_broker.get(broker).map_or(&[], |numbers| numbers)
    }

    /// Returns the topics on any of these broker groups, sorted and deduplicated.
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

    /// Indexes all given topics. Each shared queue list is read only once.
    pub(super) fn list_all<'a>(&mut self, topics: impl Iterator<Item = (TopicNumber, &'a QueueList)>) {
        let mut by_list = HashMap::new();
        for (number, queues) in topics {
            by_list.entry(address(queues)).or_insert_with(|| (queues, Vec::new())).1.push(number);
        }
        let mut by_broker: BTreeMap<&Name, Vec<TopicNumber>> = BTreeMap::new();
        for (queues, numbers) in by_list.into_values() {
            for (broker, _) in queues.iter() {
                by_broker.entry(broker).or_default().extend(&numbers);
            }
        }
        for (broker, numbers) in by_broker {
            self.list(broker, &numbers);
        }
    }

    /// Returns whether the index matches exactly these topics.
    pub(super) fn matches(&self, topics: &[(&Name, TopicNumber, &QueueList)]) -> bool {
        let mut expected = Self::default();
        expected.list_all(topics.iter().map(|(_, number, queues)| (*number, *queues)));
        topics.len() == self.names.len()
            && topics.iter().all(|(name, number, _)| self.names.get(number) == Some(name))
            && expected.by_broker == self.by_broker
    }
}
