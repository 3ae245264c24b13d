//! The users' topics that lost their last route with a broker. The history keeps only some of them, so each node
//! remembers those that it saw leave.

use super::{SAMPLE_TOPICS, TopicClass, TopicSample, losses};
use crate::limits::LOST_TOPICS_MAX;
use crate::util::phrases::counted;
use parking_lot::Mutex;
use raft::AppliedEntry;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use storage::command::Name;
use storage::outcome::Event;
use storage::{LogId, RouteInfo};

#[derive(Debug, Default)]
pub(crate) struct LostTopicsMemory(Mutex<Arc<Memory>>);

#[derive(Debug, Default)]
struct Memory {
    /// What left the routes with each lost broker name.
    departures: BTreeMap<Name, Departure>,
    /// The last result of [`LostTopicsMemory::current`].
    last: Mutex<Arc<Routeless>>,
}

#[derive(Debug, Clone)]
struct Departure {
    topics: Arc<[Name]>,
    is_truncated: bool,
}

impl LostTopicsMemory {
    /// `before` are tables from shortly before the entry, and `now` the current ones.
    pub(crate) fn observe(&self, entry: &AppliedEntry, before: &RouteInfo, now: &RouteInfo, unix_ms: u64) {
        if entry.replaced {
            return self.forget();
        }
        if !entry.events.iter().any(|event| matches!(event, Event::NameGone { .. })) {
            return;
        }
        let lost = lost_names(now, unix_ms);
        let mut memory = self.0.lock().departures.clone();
        memory.retain(|broker, _| lost.contains(broker));
        for (broker, mut topics) in departures(entry, before, now) {
            if lost.contains(broker) {
                memory.remove(broker);
                let room = LOST_TOPICS_MAX - memory.values().map(|known| known.topics.len()).sum::<usize>();
                let is_truncated = topics.len() > room;
                topics.truncate(room);
                memory.insert(broker.clone(), Departure { topics: topics.into(), is_truncated });
            }
        }
        *self.0.lock() = Arc::new(Memory { departures: memory, ..Memory::default() });
    }

    /// For when entries were missed, in which a name may have returned and left again.
    pub(crate) fn forget(&self) {
        *self.0.lock() = Arc::default();
    }

    /// Returns the topics that still have no route, of the names that are still marked as lost.
    pub(crate) fn current(&self, table: &RouteInfo, unix_ms: u64) -> Arc<Routeless> {
        let memory = Arc::clone(&self.0.lock());
        let basis = (table.revision(), lost_names(table, unix_ms).into_iter().cloned().collect());
        let mut last = memory.last.lock();
        if last.basis == basis {
            return Arc::clone(&last);
        }
        let mut found = Routeless { basis, ..Routeless::default() };
        for broker in &found.basis.1 {
            let departure = memory.departures.get(broker);
            if departure.is_none_or(|departure| departure.is_truncated) {
                found.incomplete.push(broker.clone());
            }
            let topics = departure.iter().flat_map(|departure| departure.topics.iter());
            let topics = topics.filter(|topic| table.topic_row(topic).is_none());
            found.topics.extend(topics.map(|topic| (topic.clone(), broker.clone())));
        }
        found.topics.sort();
        found.all = found.of(None, SAMPLE_TOPICS);
        *last = Arc::new(found);
        Arc::clone(&last)
    }
}

fn lost_names(table: &RouteInfo, unix_ms: u64) -> BTreeSet<&Name> {
    losses::by_name(table, unix_ms).into_keys().filter(|broker| table.group(broker).is_none()).collect()
}

/// Returns the names that an entry removes, each with the users' topics that have no route afterwards.
fn departures<'a>(
    entry: &'a AppliedEntry,
    before: &RouteInfo,
    now: &RouteInfo,
) -> BTreeMap<&'a Name, Vec<Name>> {
    let mut departures = BTreeMap::<_, Vec<_>>::new();
    for event in &entry.events {
        match event {
            Event::NameGone { broker, .. } => drop(departures.entry(broker).or_default()),
            Event::TopicGone { topic, broker: None } => {
                let is_deleted = now.last_deletion(topic).is_some_and(|at| at.index == entry.id.index);
                if is_deleted || TopicClass::of(before, topic) != TopicClass::User {
                    continue;
                }
                // The event does not say which of several names had the topic. One that is newer than `before` counts for all.
                let hosts =
                    before.topic_row(topic).into_iter().flat_map(|row| row.queues()).map(|(host, _)| host);
                let hosts: Vec<&Name> = hosts.filter(|host| departures.contains_key(host)).collect();
                for (_, topics) in
                    departures.iter_mut().filter(|(name, _)| hosts.is_empty() || hosts.contains(name))
                {
                    topics.push(topic.clone());
                }
            }
            _ => {}
        }
    }
    departures
}

/// The topics without a route at one moment.
#[derive(Debug, Default)]
pub(crate) struct Routeless {
    /// The revision, and the names that were marked as lost.
    basis: (Option<LogId>, Vec<Name>),
    /// The summary of all.
    pub(crate) all: LostTopics,
    /// Each topic with the name that it left with, sorted. A topic can have left with several.
    pub(crate) topics: Vec<(Name, Name)>,
    /// The lost names of whose topics this node knows only some, or none.
    incomplete: Vec<Name>,
}

impl Routeless {
    /// Summarizes the topics of one broker name, or of all.
    pub(crate) fn of(&self, broker: Option<&str>, names_max: usize) -> LostTopics {
        let is_wanted = |name: &Name| broker.is_none_or(|wanted| **name == *wanted);
        let by_topic = self.topics.chunk_by(|a, b| a.0 == b.0);
        let topics = by_topic.filter_map(|pairs| pairs.iter().find(|(_, name)| is_wanted(name)));
        LostTopics {
            topics: TopicSample::up_to(names_max, topics.map(|(topic, _)| topic)),
            incomplete: self.incomplete.iter().any(is_wanted),
        }
    }

    /// Returns the broker names that a topic left with.
    pub(crate) fn hosts_of(&self, topic: &str) -> Vec<&Name> {
        let from = self.topics.iter().skip(self.topics.partition_point(|(name, _)| **name < *topic));
        from.take_while(|(name, _)| **name == *topic).map(|(_, broker)| broker).collect()
    }
}

/// The topics of class `user` that lost their last route with a broker name that is marked `lost`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LostTopics {
    #[serde(flatten)]
    pub(crate) topics: TopicSample,
    /// Whether there may be more than this node remembers.
    pub(crate) incomplete: bool,
}

impl LostTopics {
    pub(crate) const INCOMPLETE: &str = "more topics may have lost their route than this node remembers; ask a node that ran when the broker was lost";

    /// Returns a sentence about their number, if there are any.
    pub(crate) fn summary(&self) -> Option<String> {
        (self.topics.count > 0).then(|| format!("{} without a route", counted(self.topics.count, "topic")))
    }
}
