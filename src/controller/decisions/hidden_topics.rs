//! The topics that an election has hidden. A slave copies its master's topics only now and then, so a winner can hold
//! messages of a topic or queue that it does not know.

use std::collections::{BTreeMap, BTreeSet};
use storage::command::{Name, QueueConfig};
use storage::controller::{Decided, GroupChange};
use storage::outcome::Event;
use storage::route_info::Section;
use storage::{Position, RouteInfo};

/// How long before a master's end a topic counts as new. That covers its timeout, and a slave that was away.
const NEW_FOR_MS: u64 = 600_000;
const REPORTED_FOR_MS: u64 = 3_600_000;
/// A master that does not answer is asked again for this long, and after that only when it has changed.
const RETRIED_FOR_MS: u64 = 60_000;
/// A topic that returns this soon after its deletion may have come with a late registration.
const LATE_FOR_MS: u64 = 30_000;
/// A broker creates these again when their consumers connect.
const RETRY_PREFIX: &str = "%RETRY%";

/// Each topic with its queues, and with the position at which it got them.
type Topics = BTreeMap<Name, (QueueConfig, Position)>;

/// By broker name, for each group that has had an election in the last hour.
#[derive(Debug, Default)]
pub(in crate::controller) struct HiddenTopics(BTreeMap<Name, Watch>);

#[derive(Debug, Default)]
struct Watch {
    elected: Option<Decided>,
    /// The new topics that the master has not listed yet.
    awaited: Topics,
    /// Those of them that it is known to lack.
    hidden: BTreeSet<Name>,
    /// The group's version when its master was last asked.
    asked_at: Option<Position>,
}

impl HiddenTopics {
    /// Returns the broker names whose masters should be asked for their topics.
    pub(in crate::controller) fn due(&mut self, table: &RouteInfo, unix_ms: u64) -> Vec<Name> {
        let is_recent = |elected: &Decided| unix_ms < elected.unix_ms.saturating_add(REPORTED_FOR_MS);
        self.0.retain(|broker, watch| {
            watch.elected.as_ref().is_some_and(is_recent) && !table.controlled_group(broker).is_absent()
        });
        let mut due = Vec::new();
        for (broker, group) in table.controlled_groups().filter(|(_, group)| group.former_master.is_some()) {
            let Some(elected) = group.notes.elected.filter(is_recent) else { continue };
            let watch = self.0.entry(broker.clone()).or_default();
            if watch.elected.replace(elected) != Some(elected) {
                watch.awaited.extend(new_topics(table, broker, elected));
                watch.asked_at = None;
            }
            watch.awaited.retain(|topic, (_, at)| table.last_deletion(topic) < Some(*at));
            if group.master.is_some()
                && !watch.awaited.is_empty()
                && watch.asked_at != Some(table.group_version(broker))
            {
                due.push(broker.clone());
            }
        }
        due
    }

    /// Takes the number of read queues of each topic on a master, if it has answered. `table` is from before the question.
    /// Returns whether that hides more topics.
    pub(in crate::controller) fn note(
        &mut self,
        table: &RouteInfo,
        broker: &Name,
        listed: Option<&BTreeMap<Name, i64>>,
        unix_ms: u64,
    ) -> bool {
        let Some(watch) = self.0.get_mut(broker) else { return false };
        let is_early = watch.elected.is_some_and(|at| unix_ms < at.unix_ms.saturating_add(RETRIED_FOR_MS));
        watch.asked_at = (listed.is_some() || !is_early).then(|| table.group_version(broker));
        if let Some(listed) = listed {
            watch.awaited.retain(|topic, (queues, _)| listed.get(topic) < Some(&queues.read.into()));
        }
        // Without an answer, only the routes tell, once they have followed the master's registrations.
        let is_hidden = |topic: &Name, queues: QueueConfig| {
            listed.is_some() || table.queue(topic, broker).is_none_or(|routed| routed.read < queues.read)
        };
        let hidden = watch.awaited.iter().filter(|(topic, (queues, _))| is_hidden(topic, *queues));
        let before = std::mem::replace(&mut watch.hidden, hidden.map(|(topic, _)| topic.clone()).collect());
        !watch.hidden.is_subset(&before)
    }

    /// Returns a group's hidden topics, with the queues that they had.
    pub(in crate::controller) fn of(&self, broker: &str) -> impl Iterator<Item = (&Name, QueueConfig)> {
        self.0.get(broker).into_iter().flat_map(|watch| {
            watch.hidden.iter().filter_map(|topic| Some((topic, watch.awaited.get(topic)?.0)))
        })
    }
}

/// Returns the topics that a group got, or that got more queues, shortly before its last master was replaced.
fn new_topics(table: &RouteInfo, name: &Name, elected: Decided) -> Topics {
    let before =
        |section| table.history_section(section).filter(|record| record.at.index <= elected.revision);
    // The group may have been without a master for long.
    let ended_ms = before(Section::Brokers).rev().find_map(|record| match &record.event {
        Event::GroupChanged { broker, change } if broker == name => match **change {
            GroupChange::MasterLost { .. } => Some(record.origin.unix_ms),
            GroupChange::MasterElected(_) => Some(elected.unix_ms),
            _ => None,
        },
        _ => None,
    });
    let since_ms = ended_ms.unwrap_or(elected.unix_ms).saturating_sub(NEW_FOR_MS);
    let mut topics = Topics::new();
    let (mut bulk, mut gone_ms) = (BTreeSet::new(), BTreeMap::new());
    for record in
        before(Section::Brokers).chain(before(Section::Topics)).filter(|r| r.origin.unix_ms >= since_ms)
    {
        match &record.event {
            Event::Registration(summary) if summary.broker == *name && !summary.joined => {
                _ = bulk.insert(record.at)
            }
            Event::TopicNew { topic, broker, queues, resurrected } if broker == name => {
                let is_late = |gone: &u64| record.origin.unix_ms < gone.saturating_add(LATE_FOR_MS);
                if !(*resurrected && gone_ms.get(topic).is_some_and(is_late)) {
                    topics.insert(topic.clone(), (*queues, record.at));
                }
            }
            Event::TopicChanged { topic, broker, old, new }
                if broker == name && (new.read > old.read || topics.contains_key(topic)) =>
            {
                topics.insert(topic.clone(), (*new, record.at));
            }
            Event::TopicGone { topic, broker } if broker.as_ref().is_none_or(|broker| broker == name) => {
                topics.remove(topic);
                gone_ms.insert(topic, record.origin.unix_ms);
            }
            _ => {}
        }
    }
    // The history does not list the topics of a large change. Their rows are at least as new as it.
    if let Some(first) = bulk.first() {
        let rows = table.topics_of([name]).into_iter().filter_map(|topic| table.topic_row(topic));
        let changed = rows.filter(|row| row.version >= *first);
        for (topic, queues) in changed.filter_map(|row| Some((row.name, row.queue(name)?))) {
            topics.entry(topic.clone()).or_insert((queues, *first));
        }
    }
    topics.retain(|topic, _| !topic.starts_with(RETRY_PREFIX));
    topics
}
