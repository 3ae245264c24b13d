//! The topics that a member of the SyncStateSet has failed to copy. Being in sync says only that it has the messages.
//!
//! [`UncopiedTopics`] says whom to ask, and does nothing per topic. A [`Question`] compares, off the serving threads.

use super::hidden_topics::RETRY_PREFIX;
use crate::remoting::protocol::body::ListedTopic;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::command::Name;
use storage::outcome::Event;
use storage::{Position, RouteInfo};
use tokio::time::Instant;

const REPORTED_AFTER: Duration = Duration::from_secs(120);
/// How long a slave gets to copy a change. It copies the topics every 12 s, and can lose some then, so an earlier
/// answer proves nothing.
const COPIED_WITHIN: Duration = Duration::from_secs(30);
/// How often a slave that had all topics is asked although nothing has changed.
const RECHECKED_EVERY: Duration = Duration::from_secs(300);

/// What one node knows of the slaves in each set.
#[derive(Debug, Default)]
pub(in crate::controller) struct UncopiedTopics {
    groups: BTreeMap<Name, Group>,
    /// The revision of the last tables that were examined.
    revision: u64,
}

#[derive(Debug)]
struct Group {
    master_epoch: i32,
    /// The group's version, which a slave's restart also changes.
    version: Position,
    /// The counter of the master's data version up to which changes are accounted for.
    counter: i64,
    changed_at: Instant,
    slaves: BTreeMap<i64, Slave>,
}

#[derive(Debug)]
struct Slave {
    due: Instant,
    findings: Arc<MissingTopics>,
}

/// The result of a [`Question`].
#[derive(Debug, Default)]
pub(in crate::controller) struct MissingTopics {
    /// The routed topics that the slave did not list.
    missing: BTreeMap<Name, Lack>,
    /// When the master last listed its own topics.
    judged_at: Option<Instant>,
    /// Whether the master has any of the missing topics.
    lacks_any: bool,
    /// The topics that the slave has lacked for at least `REPORTED_AFTER`.
    pub(in crate::controller) reported: Vec<Name>,
}

#[derive(Debug, Clone, Copy)]
struct Lack {
    /// Since when the slave has lacked the topic. Absent if the master lacks it too, as the routes can have topics that
    /// the master no longer has.
    since: Option<Instant>,
    /// The topic's last deletion. A topic that is deleted and created again counts as a new one.
    deleted: Option<Position>,
}

/// A question for a slave's topics.
#[derive(Debug, Clone)]
pub(in crate::controller) struct Question {
    pub(in crate::controller) broker: Name,
    pub(in crate::controller) id: i64,
    changed_at: Instant,
    before: Arc<MissingTopics>,
}

impl UncopiedTopics {
    /// Returns the questions that are due.
    pub(in crate::controller) fn due(&mut self, table: &RouteInfo, now: Instant) -> Vec<Question> {
        self.excuse_retry_topics(table);
        let (mut before, mut due) = (std::mem::take(&mut self.groups), Vec::new());
        for (broker, group) in table.controlled_groups().filter(|_| table.is_controller()) {
            let Some(master) = group.master_address() else { continue };
            let counter = table.registered_at(broker, master).map_or(0, |live| live.data_version.counter);
            let (master_epoch, version) = (group.master_epoch, group.version);
            let fresh = || Group { master_epoch, version, counter, changed_at: now, slaves: BTreeMap::new() };
            let mut known =
                before.remove(broker).filter(|it| it.master_epoch == master_epoch).unwrap_or_else(fresh);
            if known.version != version || known.counter < counter {
                known = Group { slaves: known.slaves, ..fresh() };
                known.slaves.values_mut().for_each(|slave| slave.due = slave.due.min(now + COPIED_WITHIN));
            }
            known.slaves.retain(|id, _| group.sync_state_set.contains(id));
            for id in group.sync_state_set.iter().copied().filter(|id| Some(*id) != group.master) {
                let newcomer = || Slave { due: now + COPIED_WITHIN, findings: Arc::default() };
                let slave = known.slaves.entry(id).or_insert_with(newcomer);
                if now >= slave.due {
                    slave.due = now + COPIED_WITHIN;
                    let (changed_at, before) = (known.changed_at, Arc::clone(&slave.findings));
                    due.push(Question { broker: broker.clone(), id, changed_at, before });
                }
            }
            self.groups.insert(broker.clone(), known);
        }
        due
    }

    /// Discounts new retry topics, so that they cause no question. Each new consumer group creates one, which raises
    /// its masters' data versions by one.
    fn excuse_retry_topics(&mut self, table: &RouteInfo) {
        for record in table.changes_after(self.revision) {
            if let Event::TopicNew { topic, broker, .. } = &record.event
                && let Some(group) = self.groups.get_mut(broker).filter(|_| topic.starts_with(RETRY_PREFIX))
            {
                group.counter = group.counter.saturating_add(1);
            }
        }
        self.revision = table.applied_index();
    }

    /// Takes the result of a question that was sent at `asked_at`.
    pub(in crate::controller) fn note(
        &mut self,
        question: &Question,
        findings: MissingTopics,
        asked_at: Instant,
    ) {
        let group = self.groups.get_mut(&question.broker);
        let Some(slave) = group.and_then(|group| group.slaves.get_mut(&question.id)) else { return };
        if !findings.lacks_any && asked_at >= question.changed_at + COPIED_WITHIN {
            slave.due = asked_at + RECHECKED_EVERY;
        }
        slave.findings = Arc::new(findings);
    }

    /// Returns a group's members that have lacked topics for long.
    pub(in crate::controller) fn of(&self, broker: &str) -> impl Iterator<Item = (i64, &Arc<MissingTopics>)> {
        let slaves = self.groups.get(broker).into_iter().flat_map(|group| &group.slaves);
        slaves.map(|(id, slave)| (*id, &slave.findings)).filter(|(_, findings)| !findings.reported.is_empty())
    }

    /// Returns the broker names that have such a member.
    pub(in crate::controller) fn groups(&self) -> impl Iterator<Item = &Name> {
        self.groups.keys().filter(|broker| self.of(broker).next().is_some())
    }
}

impl Question {
    /// Returns the routed topics that the slave has not listed. `table` is from before the question.
    pub(in crate::controller) fn missing(
        &self,
        table: &RouteInfo,
        listed: &BTreeMap<Name, ListedTopic>,
    ) -> Vec<Name> {
        let routed = table.topics_of([&self.broker]).into_iter();
        routed
            .filter(|topic| !listed.contains_key(*topic) && !topic.starts_with(RETRY_PREFIX))
            .cloned()
            .collect()
    }

    /// Returns whether the master must be asked which of the `missing` topics it has. Its last answer holds until the
    /// master or the slave changes.
    pub(in crate::controller) fn needs_master(&self, missing: &[Name]) -> bool {
        let MissingTopics { missing: judged, judged_at, .. } = &*self.before;
        missing.iter().any(|topic| *judged_at < Some(self.changed_at) || !judged.contains_key(topic))
    }

    pub(in crate::controller) fn findings(
        &self,
        table: &RouteInfo,
        missing: Vec<Name>,
        of_master: Option<&BTreeMap<Name, ListedTopic>>,
        now: Instant,
    ) -> MissingTopics {
        let lack = |topic: Name| {
            let (before, deleted) = (self.before.missing.get(&topic), table.last_deletion(&topic));
            let was_lacking = before.is_some_and(|lack| lack.since.is_some());
            let is_lacking = of_master.map_or(was_lacking, |topics| topics.contains_key(&topic));
            let since = before.filter(|lack| lack.deleted == deleted).and_then(|lack| lack.since);
            (topic, Lack { since: is_lacking.then(|| since.unwrap_or(now)), deleted })
        };
        let missing: BTreeMap<Name, Lack> = missing.into_iter().map(lack).collect();
        let old =
            missing.iter().filter(|(_, lack)| lack.since.is_some_and(|since| now >= since + REPORTED_AFTER));
        MissingTopics {
            reported: old.map(|(topic, _)| topic.clone()).collect(),
            lacks_any: missing.values().any(|lack| lack.since.is_some()),
            judged_at: of_master.map_or(self.before.judged_at, |_| Some(now)),
            missing,
        }
    }
}
