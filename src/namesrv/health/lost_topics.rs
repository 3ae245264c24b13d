//! The users' topics that lost their last route with a broker. The history keeps only some of them, so each node
//! remembers those that it saw leave.

use super::{SAMPLE_TOPICS, TopicClass, TopicSample, losses};
use crate::limits::LOST_TOPICS_MAX;
use crate::util::phrases::counted;
use parking_lot::Mutex;
use raft::AppliedEntry;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use storage::command::Name;
use storage::outcome::Event;
use storage::{LogId, RouteInfo};

#[derive(Debug, Default)]
pub(crate) struct LostTopicsMemory(Mutex<Arc<Memory>>);

#[derive(Debug, Default)]
struct Memory {
    outages: Vec<Arc<Outage>>,
    /// For each lost broker name, the index of the entry with which it last left.
    left_at: BTreeMap<Name, u64>,
    /// The last result of [`LostTopicsMemory::current`].
    last: Mutex<Arc<Routeless>>,
}

/// What left the routes with one log entry.
#[derive(Debug, Default)]
struct Outage {
    index: u64,
    brokers: Vec<Name>,
    /// Each topic once, with its hosts.
    topics: Vec<(Name, Hosts)>,
    is_truncated: bool,
    /// For each of `brokers`, the number of its topics that have kept a route.
    thinned: Vec<usize>,
}

/// Positions in [`Outage::brokers`]. Topics with equal routes share them.
type Hosts = Arc<[u32]>;

impl LostTopicsMemory {
    /// `before` are tables from shortly before the entry, and `now` the current ones. Scans the entry's events, and if a name
    /// is lost, all topics.
    pub(crate) fn observe(&self, entry: &AppliedEntry, before: &RouteInfo, now: &RouteInfo, unix_ms: u64) {
        if entry.replaced {
            return self.forget();
        }
        let known = Arc::clone(&self.0.lock());
        let matters = |event: &Event| match event {
            Event::BrokerRegistered { broker, .. } => known.left_at.contains_key(broker),
            other => matches!(other, Event::NameGone { .. }),
        };
        if !entry.events.iter().any(matters) {
            return;
        }
        let lost = lost_names(now, unix_ms);
        let mut outage = Outage::of(entry, before, now);
        let mut left_at = known.left_at.clone();
        left_at.extend(outage.brokers.iter().map(|broker| (broker.clone(), outage.index)));
        left_at.retain(|broker, _| lost.contains(broker));
        let lasting: BTreeSet<u64> = left_at.values().copied().collect();
        let mut outages = known.outages.clone();
        outages.retain(|outage| lasting.contains(&outage.index));
        if lasting.contains(&outage.index) {
            let room = LOST_TOPICS_MAX - outages.iter().map(|outage| outage.topics.len()).sum::<usize>();
            outage.is_truncated = outage.topics.len() > room;
            outage.topics.truncate(room);
            outage.topics.shrink_to_fit();
            outage.count_thinned(before, now);
            outages.push(Arc::new(outage));
        }
        *self.0.lock() = Arc::new(Memory { outages, left_at, ..Memory::default() });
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
        if last.basis != basis {
            *last = Arc::new(Routeless::new(&memory, table, basis));
        }
        Arc::clone(&last)
    }
}

fn lost_names(table: &RouteInfo, unix_ms: u64) -> BTreeSet<&Name> {
    losses::by_name(table, unix_ms).into_keys().filter(|broker| table.group(broker).is_none()).collect()
}

impl Outage {
    /// Collects the names that an entry removes, and the users' topics that have no route afterwards.
    fn of(entry: &AppliedEntry, before: &RouteInfo, now: &RouteInfo) -> Self {
        let mut outage = Self { index: entry.id.index, ..Self::default() };
        let mut positions = HashMap::<&Name, u32>::new();
        let mut by_route = HashMap::<_, Hosts>::new();
        for event in &entry.events {
            match event {
                Event::NameGone { broker, .. } if !positions.contains_key(broker) => {
                    positions.insert(broker, positions.len() as u32);
                    outage.brokers.push(broker.clone());
                    by_route = HashMap::new();
                }
                Event::TopicGone { topic, broker: None } if !positions.is_empty() => {
                    let is_deleted = now.last_deletion(topic).is_some_and(|at| at.index == entry.id.index);
                    if is_deleted || TopicClass::of(before, topic) != TopicClass::User {
                        continue;
                    }
                    let row = before.topic_row(topic);
                    let hosts = by_route.entry(row.map(|row| row.ids)).or_insert_with(|| {
                        let queues = row.into_iter().flat_map(|row| row.queues());
                        let hosts: Hosts =
                            queues.filter_map(|(host, _)| positions.get(host).copied()).collect();
                        // The event does not say which name had the topic. One that is newer than `before` counts for all.
                        if hosts.is_empty() { (0..positions.len() as u32).collect() } else { hosts }
                    });
                    outage.topics.push((topic.clone(), Arc::clone(hosts)));
                }
                _ => {}
            }
        }
        outage
    }

    fn count_thinned(&mut self, before: &RouteInfo, now: &RouteInfo) {
        let positions: HashMap<&Name, usize> = self.brokers.iter().zip(0..).collect();
        // Topics with equal routes are counted together, so that the work does not grow with topics times brokers.
        let mut by_route = HashMap::<_, (Vec<usize>, usize)>::new();
        for row in before.topic_rows() {
            let hosts = || Vec::from_iter(row.queues().filter_map(|(host, _)| positions.get(host).copied()));
            let (hosts, count) = by_route.entry(row.ids).or_insert_with(|| (hosts(), 0));
            let is_kept =
                || TopicClass::of(before, row.name) == TopicClass::User && now.topic_row(row.name).is_some();
            *count += usize::from(!hosts.is_empty() && is_kept());
        }
        self.thinned = vec![0; self.brokers.len()];
        for (hosts, count) in by_route.into_values() {
            hosts.into_iter().for_each(|host| self.thinned[host] += count);
        }
    }
}

/// The topics without a route at one moment.
#[derive(Debug, Default)]
pub(crate) struct Routeless {
    /// The revision, and the names that were marked as lost.
    basis: (Option<LogId>, Vec<Name>),
    /// The summary of all.
    pub(crate) all: LostTopics,
    /// The names of all outages, one after another. `None` for a name that has returned since.
    brokers: Vec<Option<Name>>,
    /// Sorted by topic. A topic that returned and left again can have several.
    departures: Vec<Departure>,
    /// The lost names of whose topics this node knows only some, or none.
    incomplete: Vec<Name>,
    /// By lost name, the number of its topics that kept a route when it left.
    thinned: BTreeMap<Name, usize>,
}

/// A topic in one outage.
#[derive(Debug)]
struct Departure {
    topic: Name,
    /// Where the outage's names begin in [`Routeless::brokers`].
    first: usize,
    hosts: Hosts,
}

impl Departure {
    fn positions(&self) -> impl Iterator<Item = usize> {
        self.hosts.iter().map(|host| self.first + *host as usize)
    }
}

impl Routeless {
    fn new(memory: &Memory, table: &RouteInfo, basis: (Option<LogId>, Vec<Name>)) -> Self {
        let mut found = Self::default();
        let mut incomplete: BTreeSet<&Name> = basis.1.iter().collect();
        for outage in &memory.outages {
            let first = found.brokers.len();
            for (broker, thinned) in outage.brokers.iter().zip(&outage.thinned) {
                let lasts = memory.left_at.get(broker) == Some(&outage.index)
                    && basis.1.binary_search(broker).is_ok();
                found.brokers.push(lasts.then(|| broker.clone()));
                found.thinned.extend(lasts.then(|| (broker.clone(), *thinned)));
                if lasts && !outage.is_truncated {
                    incomplete.remove(broker);
                }
            }
            let lasts = |host: &u32| found.brokers.get(first + *host as usize).is_some_and(Option::is_some);
            let topics = outage.topics.iter();
            let topics =
                topics.filter(|(topic, hosts)| hosts.iter().any(lasts) && table.topic_row(topic).is_none());
            found.departures.extend(topics.map(|(topic, hosts)| Departure {
                topic: topic.clone(),
                first,
                hosts: Arc::clone(hosts),
            }));
        }
        found.departures.sort_by(|a, b| a.topic.cmp(&b.topic));
        found.incomplete = incomplete.into_iter().cloned().collect();
        found.all = found.of(None, SAMPLE_TOPICS);
        Self { basis, ..found }
    }

    /// Returns the sorted topics that left with one broker name, or with any. `matches` must accept the topic or that name.
    pub(crate) fn topics(
        &self,
        broker: Option<&str>,
        matches: impl Fn(&str) -> bool,
    ) -> impl Iterator<Item = &Name> {
        let selected = self.brokers.iter().map(|name| name.as_ref().filter(|name| is_selected(name, broker)));
        let matching: Vec<Option<bool>> = selected.map(|name| name.map(|name| matches(name))).collect();
        self.departures.chunk_by(|a, b| a.topic == b.topic).filter_map(move |departures| {
            let topic = &departures.first()?.topic;
            let mut hosts =
                departures.iter().flat_map(Departure::positions).filter_map(|at| *matching.get(at)?);
            (hosts.next()? || matches(topic) || hosts.any(|is_match| is_match)).then_some(topic)
        })
    }

    /// Returns whether more topics may have left with one broker name, or with any.
    pub(crate) fn is_incomplete(&self, broker: Option<&str>) -> bool {
        self.incomplete.iter().any(|name| is_selected(name, broker))
    }

    /// Summarizes the topics of one broker name, or of all.
    pub(crate) fn of(&self, broker: Option<&str>, names_max: usize) -> LostTopics {
        LostTopics {
            topics: TopicSample::up_to(names_max, self.topics(broker, |_| true)),
            incomplete: self.is_incomplete(broker),
            with_fewer_queues: broker.and_then(|broker| self.thinned.get(broker).copied()),
        }
    }

    /// Returns the sorted broker names that a topic left with.
    pub(crate) fn hosts_of(&self, topic: &str) -> Vec<&Name> {
        let from = self.departures.iter().skip(self.departures.partition_point(|left| *left.topic < *topic));
        let positions = from.take_while(|left| *left.topic == *topic).flat_map(Departure::positions);
        let mut hosts: Vec<&Name> = positions.filter_map(|at| self.brokers.get(at)?.as_ref()).collect();
        hosts.sort_unstable();
        hosts
    }
}

fn is_selected(name: &str, wanted: Option<&str>) -> bool {
    wanted.is_none_or(|wanted| name == wanted)
}

/// The topics of class `user` that lost their last route with a broker name that is marked `lost`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LostTopics {
    #[serde(flatten)]
    pub(crate) topics: TopicSample,
    /// Whether there may be more than this node remembers.
    pub(crate) incomplete: bool,
    /// For one broker name: the number of its other topics, which lost its queues and kept a route.
    #[serde(default, rename = "withFewerQueues", skip_serializing_if = "Option::is_none")]
    pub(crate) with_fewer_queues: Option<usize>,
}

impl LostTopics {
    pub(crate) const INCOMPLETE: &str = "more topics may have lost their route than this node remembers; ask a node that ran when the broker was lost";

    /// Returns a sentence about their number, if there are any.
    pub(crate) fn summary(&self) -> Option<String> {
        let bound = if self.incomplete { "at least " } else { "" };
        (self.topics.count > 0)
            .then(|| format!("{bound}{} without a route", counted(self.topics.count, "topic")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::command::{Cause, Origin, QueueConfig, Registration, Removal, RemoveBrokers, TopicConfig};
    use storage::{Change, ClusterVersion, Command, Position};

    fn register(broker: &str) -> Change {
        let queues = QueueConfig { read: 4, write: 4, perm: 6, sys_flag: 0 };
        let topics = [format!("only-{broker}"), "shared".to_owned()]
            .map(|topic| TopicConfig { topic: topic.into(), queues });
        let master = Registration::of_master("c".into(), broker.into(), format!("{broker}:1").into());
        Change::RegisterBroker(Box::new(Registration { topics: topics.into(), ..master }))
    }

    #[test]
    fn outage_is_forgotten_once_its_brokers_have_returned() {
        let (memory, mut table) = (LostTopicsMemory::default(), RouteInfo::default());
        let mut apply = |change| {
            let before = table.clone();
            let id = LogId { term: 1, index: table.revision().map_or(1, |id| id.index + 1) };
            let events = table.apply_entry(id, &[Command { origin: Origin::default(), change }]).events;
            let entry = AppliedEntry { id, events, origins: Vec::new(), replay: false, replaced: false };
            memory.observe(&entry, &before, &table, 0);
            memory.current(&table, 0).topics(None, |_| true).cloned().collect::<Vec<_>>()
        };
        for change in [Change::RaiseClusterVersion(ClusterVersion::SIXTH), register("a"), register("b")] {
            apply(change);
        }
        let brokers = [("a", 2), ("b", 3)].map(|(broker, index)| Removal {
            cluster: "c".into(),
            broker: broker.into(),
            address: format!("{broker}:1").into(),
            incarnation: Some(Position { index, number: 0 }),
            cause: Cause::Disconnected,
        });
        let outage = Change::RemoveBrokers(RemoveBrokers { brokers: brokers.into(), decided_in_term: None });
        assert_eq!(apply(outage), ["only-a", "only-b", "shared"]);
        assert_eq!(apply(register("a")), ["only-b"]);
        assert!(apply(register("b")).is_empty());
        assert!(memory.0.lock().outages.is_empty());
    }
}
