//! Finds topic changes that never reached the table.
//!
//! As in Java, a registration with the stored DataVersion modifies no known topic. If one change is lost and the
//! next is applied, the table has the broker's current version, so no registration would bring the lost one.

use crate::namesrv::service::late::is_late_registration;
use crate::namesrv::service::sender::Sender;
use std::cell::LazyCell;
use storage::command::{
    Basis, DataVersion, MASTER_ID, Name, PERM_READ, PERM_WRITE, QueueConfig, Registration,
};
use storage::deliberate_bug::Bug;
use storage::outcome::{Event, PermissionCause};
use storage::route_info::BrokerKey;
use storage::{Position, RouteInfo};

/// A master's registration has the stored version, yet disagrees with the table on known topics.
#[derive(Debug, Clone, Copy)]
pub(super) struct Mismatch {
    /// None of those topics was set after this revision.
    set_by: u64,
}

impl Mismatch {
    pub(super) fn find(table: &RouteInfo, sent: &Registration) -> Option<Self> {
        let broker = &sent.broker;
        let live = table.registered_at(broker, &sent.address)?;
        if (sent.id, live.id, live.data_version) != (MASTER_ID, MASTER_ID, sent.data_version) {
            return None;
        }
        let changes = LazyCell::new(|| permission_changes(table, broker));
        // This rules out most registrations faster than a lookup per topic.
        let topics = if table.holds_topics(sent) { &[][..] } else { &sent.topics };
        let queues = topics.iter().filter(|config| {
            let held = table.queue(&config.topic, broker);
            held.is_some_and(|held| held != config.queues && !is_explained(&changes, config.queues, held))
        });
        let mappings = sent.static_infos.iter().filter(|(topic, info)| {
            let held = table.static_topic(topic).and_then(|infos| infos.get(broker));
            info.broker.as_ref() == Some(broker) && held.is_none_or(|held| **held != *info)
        });
        let differing = queues.map(|config| &config.topic).chain(mappings.map(|(topic, _)| topic));
        let newest =
            differing.map(|topic| table.topic_row(topic).map_or(0, |row| row.version.index)).max()?;
        Some(Self { set_by: newest.min(table.group_version(broker).index) })
    }

    /// Returns whether the registration is known to be newer than the table. Otherwise the next one will tell.
    pub(super) fn is_repairable(
        self,
        sender: &Sender,
        table: &RouteInfo,
        key: &BrokerKey,
        sent: &Registration,
    ) -> bool {
        self.set_by <= sender.sent_after(key)
            && !is_late_registration(sender, table, sent)
            && !Bug::LostChangeStaysLost.is_on()
    }
}

/// Returns an operator's changes of write permission since the master joined, newest first. `true` added it.
fn permission_changes(table: &RouteInfo, name: &Name) -> Vec<bool> {
    let events = table.history().into_iter().rev().map(|record| &record.event);
    let since_join = events.take_while(|event| match event {
        Event::Registration(summary) => {
            !(summary.joined && summary.id == MASTER_ID && summary.broker == *name)
        }
        Event::BrokerRegistered { broker, id: MASTER_ID, .. } => broker != name,
        _ => true,
    });
    let changes = since_join.filter_map(|event| match event {
        Event::PermissionChanged { broker, writable, why: PermissionCause::Asked, .. } if broker == name => {
            Some(*writable)
        }
        _ => None,
    });
    changes.collect()
}

/// Returns whether those changes can have turned the queues that a broker `sent` into the ones `held`.
fn is_explained(changes: &[bool], sent: QueueConfig, held: QueueConfig) -> bool {
    let has = |perm: i32| held == QueueConfig { perm, ..sent };
    match changes {
        [] => false,
        [true, ..] => has(PERM_READ | PERM_WRITE),
        [false, earlier @ ..] => has(sent.perm & !PERM_WRITE) || has(PERM_READ) && earlier.contains(&true),
    }
}

/// Returns a command that only alters the stored version, so that `sent` then overwrites known topics.
pub(super) fn invalidation(sent: &Registration, group_version: Position) -> Box<Registration> {
    let timestamp = sent.data_version.timestamp.wrapping_sub(1);
    let data_version = DataVersion { timestamp, ..sent.data_version };
    Box::new(Registration { data_version, ..without_topics(sent, group_version, Vec::new()) })
}

/// Returns a difference that sets none of the topics of `sent`, and drops those in `absent`.
pub(super) fn without_topics(
    sent: &Registration,
    group_version: Position,
    absent: Vec<Name>,
) -> Registration {
    Registration {
        topics: Vec::new(),
        static_infos: Vec::new(),
        basis: Basis::Difference { group_version, topic_count: 0, absent },
        ..sent.clone()
    }
}
