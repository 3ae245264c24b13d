//! The topics that a member of the SyncStateSet has failed to copy. Being in sync says only that it has the messages.
//! This is for reports; no election depends on it.

use super::hidden_topics::RETRY_PREFIX;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::command::{DataVersion, Name};
use storage::controller::ControlledGroup;
use storage::{Position, RouteInfo};
use tokio::time::Instant;

/// A slave copies the topics every 12 s.
const REPORTED_AFTER: Duration = Duration::from_secs(120);
/// An answer can have many megabytes.
const ASKED_EVERY: Duration = Duration::from_secs(30);

/// A broker name and a replica's id.
pub(in crate::controller) type Member = (Name, i64);

/// What one node knows of each slave in a set.
#[derive(Debug, Default)]
pub(in crate::controller) struct UncopiedTopics(BTreeMap<Name, BTreeMap<i64, Slave>>);

#[derive(Debug, Default)]
struct Slave {
    master_epoch: i32,
    asked_at: Option<Instant>,
    /// The versions at which it had all topics. It is not asked again until they change.
    complete_at: Option<Versions>,
    lacking: BTreeMap<Name, Lack>,
}

#[derive(Debug, Clone, Copy)]
struct Lack {
    since: Instant,
    /// A topic that is deleted and created again is a new one.
    deleted: Option<Position>,
    is_reported: bool,
}

/// The group's, which a slave's restart changes too, and that of its master's topics.
type Versions = (Position, Option<DataVersion>);

fn versions(table: &RouteInfo, broker: &str) -> Versions {
    let group = table.controlled_group(broker);
    let master = group.master_address().and_then(|address| table.registered_at(broker, address));
    (group.version, master.map(|live| live.data_version))
}

fn slaves(group: &ControlledGroup) -> impl Iterator<Item = i64> {
    group.sync_state_set.iter().copied().filter(|id| group.master.is_some_and(|master| master != *id))
}

/// Returns whether a slave that lists these topics has all that are routed to its group.
pub(in crate::controller) fn has_all_routed<'a>(
    table: &RouteInfo,
    broker: &str,
    listed: impl Iterator<Item = &'a Name>,
) -> bool {
    listed.filter(|topic| table.queue(topic, broker).is_some()).count() == table.topic_count(broker)
}

impl UncopiedTopics {
    /// Returns the members that should be asked for their topics.
    pub(in crate::controller) fn due(&mut self, table: &RouteInfo, now: Instant) -> Vec<Member> {
        let (mut before, mut due) = (std::mem::take(&mut self.0), Vec::new());
        for (broker, group) in table.controlled_groups().filter(|_| table.is_controller()) {
            let mut known = before.remove(broker).unwrap_or_default();
            known.retain(|id, slave| {
                slave.master_epoch == group.master_epoch && slaves(group).any(|it| it == *id)
            });
            for id in slaves(group) {
                let slave = known
                    .entry(id)
                    .or_insert_with(|| Slave { master_epoch: group.master_epoch, ..Slave::default() });
                slave.lacking.retain(|topic, lack| {
                    table.queue(topic, broker).is_some() && table.last_deletion(topic) == lack.deleted
                });
                if slave.complete_at != Some(versions(table, broker))
                    && slave.asked_at.is_none_or(|at| now >= at + ASKED_EVERY)
                {
                    slave.asked_at = Some(now);
                    due.push((broker.clone(), id));
                }
            }
            self.0.insert(broker.clone(), known);
        }
        due
    }

    /// Takes the topics that a master has listed and its slave has not. `table` is from before the question.
    pub(in crate::controller) fn note(
        &mut self,
        table: &RouteInfo,
        (broker, id): &Member,
        lacking: BTreeSet<Name>,
        now: Instant,
    ) {
        let Some(slave) = self.0.get_mut(broker).and_then(|slaves| slaves.get_mut(id)) else { return };
        let lack = |topic: Name| {
            let since = slave.lacking.get(&topic).map_or(now, |lack| lack.since);
            let deleted = table.last_deletion(&topic);
            (topic, Lack { since, deleted, is_reported: now >= since + REPORTED_AFTER })
        };
        let counts = |topic: &Name| !topic.starts_with(RETRY_PREFIX) && table.queue(topic, broker).is_some();
        slave.lacking = lacking.into_iter().filter(counts).map(lack).collect();
        slave.complete_at = slave.lacking.is_empty().then(|| versions(table, broker));
    }

    /// Returns a group's members that have lacked topics for long, each with those topics.
    pub(in crate::controller) fn of(&self, broker: &str) -> impl Iterator<Item = (i64, Vec<Name>)> {
        let members = self.0.get(broker).into_iter().flatten();
        members
            .map(|(id, slave)| (*id, slave.reported().cloned().collect::<Vec<_>>()))
            .filter(|(_, topics)| !topics.is_empty())
    }

    /// Returns the broker names that have such a member.
    pub(in crate::controller) fn groups(&self) -> BTreeSet<Name> {
        let is_reported = |slave: &Slave| slave.reported().next().is_some();
        self.0
            .iter()
            .filter(|(_, slaves)| slaves.values().any(is_reported))
            .map(|(broker, _)| broker.clone())
            .collect()
    }
}

impl Slave {
    fn reported(&self) -> impl Iterator<Item = &Name> {
        self.lacking.iter().filter(|(_, lack)| lack.is_reported).map(|(topic, _)| topic)
    }
}
