//! The topic table: queues per broker group, with its reverse index.

use super::queue_lists::{SetQueue, WithoutBrokers, address};
use super::size::topic_bytes;
use super::topic_index::TopicNumber;
use super::{RouteInfo, Topic};
use crate::Position;
use crate::command::{DeleteTopic, Name, QueueConfig, RegisterTopic};
use crate::outcome::{Event, Outcome};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// Maximum number of deleted topics remembered in order to tell a resurrected topic from a new one.
pub(super) const DELETED_TOPICS_MAX: usize = 10_000;
/// A command that sets at most `FEW_TOPICS` topics searches `NEIGHBORS` topics on each side for a queue list
/// to share.
const FEW_TOPICS: usize = 64;
const NEIGHBORS: usize = 8;
/// One lookup costs about as much as iterating over this many topics.
const WALK_PER_SEARCH: usize = 8;

impl RouteInfo {
    /// Returns a function that looks up a topic's queues on `broker`. Call that function in topic name order,
    /// for about `count` topics.
    pub(super) fn queues_on(&self, broker: &str, count: usize) -> impl FnMut(&Name) -> Option<QueueConfig> {
        let mut walk = (count * WALK_PER_SEARCH > self.topics.len()).then(|| self.topics.iter().peekable());
        let mut last = (0, None);
        move |name| {
            let topic = match &mut walk {
                Some(walk) => {
                    while walk.next_if(|(other, _)| *other < name).is_some() {}
                    walk.next_if(|(other, _)| *other == name)?.1
                }
                None => self.topics.get(name)?,
            };
            if last.0 != address(&topic.queues) {
                last = (address(&topic.queues), topic.queue(broker));
            }
            last.1
        }
    }

    /// Sets the queues of topics on one broker group and emits an event for each. The caller must advance the
    /// group version.
    pub(super) fn put_queues(
        &mut self,
        at: Position,
        broker: &Name,
        put: &[(&Name, QueueConfig)],
        events: &mut Vec<Event>,
    ) {
        if put.is_empty() {
            return;
        }
        let broker = self.groups.get_key_value(broker).map_or_else(|| broker.clone(), |(key, _)| key.clone());
        let mut queues = SetQueue::on(&broker);
        let mut added = Vec::new();
        events.reserve(put.len());
        for &(name, queue) in put {
            let (topic, number, old) = self.put_queue(at, name, queue, &mut queues);
            if put.len() <= FEW_TOPICS {
                self.share_queues(name);
            }
            match old {
                Some(old) => {
                    events.push(Event::TopicChanged { topic, broker: broker.clone(), old, new: queue });
                }
                None => {
                    added.push(number);
                    let resurrected = self.deleted.contains_key(&topic);
                    events.push(Event::TopicNew {
                        topic,
                        broker: broker.clone(),
                        queues: queue,
                        resurrected,
                    });
                }
            }
        }
        self.topic_index.list(&broker, &added);
    }

    /// Lets topics that are created one at a time share lists too. Topics with similar names usually have
    /// equal queues.
    fn share_queues(&mut self, name: &Name) {
        let Some(topic) = self.topics.get(name) else { return };
        let before = self.topics.range::<_, Name>(..name).rev().take(NEIGHBORS);
        let after = self.topics.range::<_, Name>((Bound::Excluded(name), Bound::Unbounded)).take(NEIGHBORS);
        let equal =
            before.chain(after).map(|(_, other)| &other.queues).find(|list| **list == topic.queues).cloned();
        if let Some(list) = equal
            && let Some(topic) = self.topics.get_mut(name)
        {
            topic.queues = list;
        }
    }

    /// Sets one topic's queues on one broker group. Returns the table's copy of the topic name, the topic
    /// number and the previous queues.
    fn put_queue(
        &mut self,
        at: Position,
        name: &Name,
        queue: QueueConfig,
        queues: &mut SetQueue<'_>,
    ) -> (Name, TopicNumber, Option<QueueConfig>) {
        let Some((key, topic)) = self.topics.get_key_value_mut(name) else {
            let number = self.topic_index.add_topic(name.clone());
            self.topics.insert(name.clone(), Topic { version: at, queues: queues.alone(queue), number });
            self.count_bytes(0, topic_bytes(name, 1));
            return (name.clone(), number, None);
        };
        let (list, old) = queues.set(&topic.queues, queue);
        let (before, after) = (topic.queues.len(), list.len());
        topic.version = at;
        topic.queues = list;
        let key = key.clone();
        let number = topic.number;
        self.count_bytes(topic_bytes(name, before), topic_bytes(name, after));
        (key, number, old)
    }

    /// Removes topics from one broker group. The caller must advance the group version.
    pub(super) fn drop_queues(&mut self, at: Position, topics: &[Name], broker: &Name) {
        let mut without = WithoutBrokers::new([broker].into_iter());
        self.unlist(topics, broker);
        for name in topics {
            self.subtract_queues(at, name, &mut without);
        }
    }

    /// Removes topics from a broker group's index. They must still be in the table.
    fn unlist(&mut self, topics: &[Name], broker: &Name) {
        let numbers = topics.iter().filter_map(|name| Some(self.topics.get(name)?.number));
        self.topic_index.unlist(broker, numbers.collect());
    }

    /// Removes all queues of the broker groups in `gone`. Each list is rebuilt once, regardless of the number
    /// of groups.
    pub(super) fn drop_queues_of(&mut self, at: Position, gone: &BTreeSet<Name>, events: &mut Vec<Event>) {
        let touched: Vec<Name> = self.topics_of(gone).into_iter().cloned().collect();
        for broker in gone {
            self.topic_index.unlist_all(broker);
        }
        let mut without = WithoutBrokers::new(gone.iter());
        for name in touched {
            if self.subtract_queues(at, &name, &mut without) {
                events.push(Event::TopicGone { topic: name, broker: None });
            }
        }
    }

    /// Removes broker groups from a topic and deletes the topic if none remain. Returns whether it was
    /// deleted.
    fn subtract_queues(&mut self, at: Position, name: &Name, without: &mut WithoutBrokers<'_>) -> bool {
        let Some(topic) = self.topics.get(name) else { return false };
        let kept = without.of(&topic.queues);
        let before = topic.queues.len();
        let number = topic.number;
        if kept.is_empty() {
            self.topics.remove(name);
            self.topic_index.remove_topic(number);
            self.count_bytes(topic_bytes(name, before), 0);
            return true;
        }
        if kept.len() < before {
            self.count_bytes(topic_bytes(name, before), topic_bytes(name, kept.len()));
            self.topics.insert(name.clone(), Topic { version: at, queues: kept, number });
        }
        false
    }

    /// Returns the queues that REGISTER_TOPIC would set. If a broker name is repeated, the last one wins.
    ///
    /// # Errors
    /// Fails if a broker name is unknown.
    pub(super) fn plan_register_topic<'a>(
        &self,
        command: &'a RegisterTopic,
    ) -> Result<BTreeMap<&'a Name, QueueConfig>, Outcome> {
        if let Some((broker, _)) = command.queues.iter().find(|(name, _)| !self.groups.contains_key(name)) {
            return Err(Outcome::UnknownBroker { broker: broker.clone() });
        }
        let mut put: BTreeMap<&Name, QueueConfig> = command.queues.iter().map(|(n, q)| (n, *q)).collect();
        put.retain(|broker, queue| self.queue(&command.topic, broker) != Some(*queue));
        Ok(put)
    }

    /// Applies REGISTER_TOPIC atomically.
    pub(super) fn register_topic(
        &mut self,
        at: Position,
        command: &RegisterTopic,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let put = match self.plan_register_topic(command) {
            Ok(put) => put,
            Err(outcome) => return outcome,
        };
        if put.is_empty() {
            return Outcome::Done { changed: false };
        }
        // The topic is being recreated on purpose, so later registrations do not count as resurrecting it.
        self.deleted.remove(&command.topic);
        for (broker, queue) in put {
            self.put_queues(at, broker, &[(&command.topic, queue)], events);
            self.touch_group(at, broker);
        }
        Outcome::Done { changed: true }
    }

    /// Returns the broker groups that DELETE_TOPIC would remove the topic from.
    pub(super) fn plan_delete_topic(&self, command: &DeleteTopic) -> BTreeSet<Name> {
        let Some(topic) = self.topics.get(&command.topic) else { return BTreeSet::new() };
        let names = topic.queues.iter().map(|(name, _)| name);
        match &command.cluster {
            None => names.cloned().collect(),
            Some(cluster) => {
                let Some(members) = self.clusters.get(cluster) else { return BTreeSet::new() };
                names.filter(|name| members.contains(*name)).cloned().collect()
            }
        }
    }

    /// Applies DELETE_TOPIC.
    pub(super) fn delete_topic(
        &mut self,
        at: Position,
        command: &DeleteTopic,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let names = self.plan_delete_topic(command);
        if names.is_empty() {
            return Outcome::Done { changed: false };
        }
        for broker in &names {
            self.unlist(std::slice::from_ref(&command.topic), broker);
        }
        let all = self.subtract_queues(at, &command.topic, &mut WithoutBrokers::new(names.iter()));
        for broker in &names {
            self.touch_group(at, broker);
            if !all {
                events.push(Event::TopicGone { topic: command.topic.clone(), broker: Some(broker.clone()) });
            }
        }
        if all {
            events.push(Event::TopicGone { topic: command.topic.clone(), broker: None });
        }
        self.remember_deleted(at, &command.topic);
        Outcome::Done { changed: true }
    }

    fn remember_deleted(&mut self, at: Position, topic: &Name) {
        if self.deleted.len() >= DELETED_TOPICS_MAX && !self.deleted.contains_key(topic) {
            let oldest = self.deleted.iter().min_by_key(|(_, position)| **position);
            if let Some(name) = oldest.map(|(name, _)| name.clone()) {
                self.deleted.remove(&name);
            }
        }
        self.deleted.insert(topic.clone(), at);
    }

    /// Advances a group's version.
    pub(super) fn touch_group(&mut self, at: Position, broker: &Name) {
        if let Some(group) = self.groups.get_mut(broker) {
            group.version = at;
        }
    }
}
