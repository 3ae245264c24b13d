//! The topics that a group had before an election. Its routes do not show them for long: they end with its last
//! broker, and they follow the winner. So each node copies them when a master goes, and adds what the history has since.

use super::RETRY_PREFIX;
use std::collections::{BTreeMap, BTreeSet};
use storage::command::{MASTER_ID, Name, PERM_WRITE, QueueConfig};
use storage::controller::{Decided, GroupChange};
use storage::outcome::Event;
use storage::route_info::{ChangeRecord, PermissionOverride, Section};
use storage::{Position, RouteInfo};

/// A topic that returns this soon after its deletion may have come with a late registration.
const LATE_FOR_MS: u64 = 30_000;
/// The time within which a topic that a late registration brought back is dropped again.
const DROPPED_WITHIN_MS: u64 = 600_000;

pub(super) type Topics = BTreeMap<Name, Topic>;

/// A topic as a group had it.
#[derive(Debug, Clone, Copy)]
pub(in crate::controller) struct Topic {
    pub(in crate::controller) queues: QueueConfig,
    /// The epoch of its mapping, if it is a static topic.
    pub(in crate::controller) mapping: Option<i64>,
    /// A log position at which the topic had these queues.
    pub(super) at: Position,
}

impl Topic {
    pub(super) fn routed(table: &RouteInfo, broker: &Name, name: &Name) -> Option<Self> {
        let row = table.topic_row(name)?;
        Some(Self::new(table, broker, name, row.queue(broker)?, row.version))
    }

    fn new(table: &RouteInfo, broker: &Name, name: &Name, queues: QueueConfig, at: Position) -> Self {
        // Ignore the mapping if the group has no read queues, since a group without any of the topic's queues has a
        // mapping too.
        let mapping = table.static_topic(name).and_then(|all| all.get(broker)).filter(|_| queues.read > 0);
        Self { queues, mapping: mapping.map(|info| info.epoch), at }
    }

    /// Returns whether a master with these read queues and this mapping can serve all its messages.
    pub(super) fn is_served_by(self, read_queues: i64, mapping: Option<i64>) -> bool {
        read_queues >= self.queues.read.into() && mapping >= self.mapping
    }
}

/// What a node remembers of a group's masters until the next election.
#[derive(Debug, Default)]
pub(super) struct Former {
    routes: Option<Routes>,
    /// Each master's unlisted topics, by master epoch. The last two epochs are kept, because a winner may register
    /// before this node has processed its election.
    unlisted: BTreeMap<i32, Unlisted>,
}

/// A group's topics in the last tables that routed to its master.
#[derive(Debug)]
struct Routes {
    master_epoch: i32,
    revision: u64,
    topics: Topics,
}

/// The topics that were routed to a master although it did not list them.
#[derive(Debug, Default)]
struct Unlisted {
    revision: u64,
    topics: BTreeSet<Name>,
}

impl Former {
    /// Takes two successive views of the tables.
    pub(super) fn follow(&mut self, broker: &Name, before: &RouteInfo, table: &RouteInfo) {
        let epoch = routed_epoch(table, broker);
        self.routes.take_if(|routes| Some(routes.master_epoch) == epoch);
        if let Some(master_epoch) = routed_epoch(before, broker).filter(|before| Some(*before) != epoch) {
            self.routes = Some(Routes {
                master_epoch,
                revision: before.applied_index(),
                topics: routed(before, broker),
            });
        }
    }

    pub(super) fn note_unlisted(&mut self, table: &RouteInfo, master_epoch: i32, topics: &[Name]) {
        let topics = topics.iter().cloned().collect();
        self.unlisted.insert(master_epoch, Unlisted { revision: table.applied_index(), topics });
        if self.unlisted.len() > 2 {
            self.unlisted.pop_first();
        }
    }

    /// Returns the topics that a group had before its last election, and forgets its earlier masters.
    pub(super) fn take(&mut self, table: &RouteInfo, broker: &Name, elected: Decided) -> Topics {
        let current = self.unlisted.split_off(&table.controlled_group(broker).master_epoch);
        let mut unlisted =
            std::mem::replace(&mut self.unlisted, current).into_values().next_back().unwrap_or_default();
        let records = records_before(table, broker, elected);
        let mut topics = match self.routes.take() {
            Some(routes) => {
                replay(table, broker, routes.topics, records.iter().filter(|r| r.at.index > routes.revision))
            }
            // Without a copy of the routes, as after this node's restart, rebuild the topics from the history and the
            // current routes. Skip records before the horizon: the history may have dropped the removal of their
            // topics.
            None => {
                let horizon = table.history_horizon(Section::Brokers);
                let mut topics =
                    replay(table, broker, Topics::new(), records.iter().filter(|r| Some(r.at) >= horizon));
                merge(&mut topics, routed(table, broker));
                topics
            }
        };
        for record in records.iter().filter(|record| record.at.index > unlisted.revision) {
            if let Event::TopicNew { topic, .. } | Event::TopicChanged { topic, .. } = &record.event {
                unlisted.topics.remove(topic);
            }
        }
        let late = returned_late(&records, elected);
        topics.retain(|topic, _| {
            !topic.starts_with(RETRY_PREFIX) && !unlisted.topics.contains(topic) && !late.contains(topic)
        });
        topics
    }
}

/// Returns a group's master epoch, if its master is in the routes.
fn routed_epoch(table: &RouteInfo, broker: &Name) -> Option<i32> {
    let group = table.controlled_group(broker);
    (table.group(broker)?.master()? == group.master_address()?).then_some(group.master_epoch)
}

fn routed(table: &RouteInfo, broker: &Name) -> Topics {
    // Restore the write permission after `wipeWritePerm`, which changes only the routes. A topic that was created again
    // with the routes' permission would stay read-only.
    let is_wiped = matches!(
        table.permission_override(broker),
        PermissionOverride::Wiped | PermissionOverride::AddedThenWiped
    );
    let own = |name: &Name| {
        let mut topic = Topic::routed(table, broker, name)?;
        topic.queues.perm |= if is_wiped { PERM_WRITE } else { 0 };
        Some((name.clone(), topic))
    };
    table.topics_of([broker]).into_iter().filter_map(own).collect()
}

/// Adds `more` to `topics`. Of two entries for a topic, that with more read queues stays.
pub(super) fn merge(topics: &mut Topics, more: Topics) {
    for (topic, found) in more {
        let known = topics.entry(topic).or_insert(found);
        let mapping = known.mapping.max(found.mapping);
        *known = Topic { mapping, ..if found.queues.read >= known.queues.read { found } else { *known } };
    }
}

/// Returns the history of a group's routes and masters, oldest first.
fn records_before<'a>(table: &'a RouteInfo, name: &Name, elected: Decided) -> Vec<&'a ChangeRecord> {
    let is_relevant = |record: &&ChangeRecord| match &record.event {
        Event::TopicNew { broker, .. }
        | Event::TopicChanged { broker, .. }
        | Event::NameGone { broker, .. }
        | Event::GroupChanged { broker, .. } => broker == name,
        Event::TopicGone { broker, .. } => broker.as_ref().is_none_or(|broker| broker == name),
        Event::Registration(summary) => summary.broker == *name,
        _ => false,
    };
    let all =
        [Section::Removals, Section::Brokers, Section::Topics].map(|section| table.history_section(section));
    let mut records: Vec<_> =
        all.into_iter().flatten().filter(|r| r.at.index <= elected.revision).filter(is_relevant).collect();
    records.sort_by_key(|record| (record.at, !matches!(record.event, Event::NameGone { .. })));
    records
}

/// Applies the master's changes to `topics`. The history does not list those of a large change, so the routes stand in.
fn replay<'a>(
    table: &RouteInfo,
    broker: &Name,
    mut topics: Topics,
    records: impl Iterator<Item = &'a &'a ChangeRecord>,
) -> Topics {
    let (mut is_master_gone, mut has_grown) = (false, false);
    for record in records {
        match &record.event {
            Event::NameGone { .. } => is_master_gone = true,
            Event::Registration(summary) if summary.id == MASTER_ID => {
                if std::mem::take(&mut is_master_gone) || summary.topics_gone > 0 {
                    topics.retain(|topic, _| table.queue(topic, broker).is_some());
                }
                has_grown |= summary.topics_new > 0 || summary.topics_changed > 0;
            }
            // Ignore topic changes until a master registers again. They only reflect the brokers' departure, or come
            // from a slave.
            _ if is_master_gone => {}
            Event::TopicNew { topic, queues, .. } | Event::TopicChanged { topic, new: queues, .. } => {
                let changed = Topic::new(table, broker, topic, *queues, record.at);
                let mapping = changed.mapping.or_else(|| topics.get(topic)?.mapping);
                topics.insert(topic.clone(), Topic { mapping, ..changed });
            }
            Event::TopicGone { topic, .. } => _ = topics.remove(topic),
            _ => {}
        }
    }
    if has_grown {
        merge(&mut topics, routed(table, broker));
    }
    topics
}

/// Returns the deleted topics that a late registration may have brought back shortly before the last master's end.
fn returned_late<'a>(records: &[&'a ChangeRecord], elected: Decided) -> BTreeSet<&'a Name> {
    let (mut gone_ms, mut back_ms, mut ended_ms) = (BTreeMap::new(), BTreeMap::new(), elected.unix_ms);
    for record in records {
        let unix_ms = record.origin.unix_ms;
        match &record.event {
            Event::TopicGone { topic, .. } => _ = gone_ms.insert(topic, unix_ms),
            Event::TopicNew { topic, resurrected, .. } => {
                let is_late =
                    gone_ms.get(topic).is_some_and(|gone| unix_ms < gone.saturating_add(LATE_FOR_MS));
                back_ms.insert(topic, (*resurrected && is_late).then_some(unix_ms));
            }
            // The master ended when it was lost, not at the election, since the group may have had no master for a long
            // time.
            Event::GroupChanged { change, .. } => match **change {
                GroupChange::MasterLost { .. } => ended_ms = unix_ms,
                GroupChange::MasterElected(_) => ended_ms = elected.unix_ms,
                _ => {}
            },
            _ => {}
        }
    }
    let since_ms = Some(ended_ms.saturating_sub(DROPPED_WITHIN_MS));
    back_ms.into_iter().filter(|(_, back_ms)| *back_ms >= since_ms).map(|(topic, _)| topic).collect()
}
