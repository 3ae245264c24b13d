//! Finds topic changes that never reached the table.
//!
//! As in Java, a registration with the stored DataVersion modifies no known topic. If one change is lost and the
//! next is applied, the table has the broker's current version, so no registration would bring the lost one.

use super::permissions::Excuses;
use crate::namesrv::service::late::is_late_registration;
use crate::namesrv::service::sender::Sender;
use std::cell::LazyCell;
use storage::command::{Basis, DataVersion, MASTER_ID, Name, Registration};
use storage::deliberate_bug::Bug;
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
        let excuses = LazyCell::new(|| Excuses::of(table, broker));
        // This rules out most registrations faster than a lookup per topic.
        let topics = if table.holds_topics(sent) { &[][..] } else { &sent.topics };
        let queues = topics.iter().filter(|config| {
            let held = table.queue(&config.topic, broker);
            held.is_some_and(|held| held != config.queues && held != excuses.keep(config.queues, held))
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

/// Returns a command that only alters the stored version, so that `sent` then overwrites known topics.
pub(super) fn invalidation(sent: &Registration, group_version: Position) -> Box<Registration> {
    let data_version = invalidated(sent.data_version);
    Box::new(Registration { data_version, ..without_topics(sent, group_version, Vec::new()) })
}

/// A broker's counter changes with its timestamp, so no broker has both versions.
fn invalidated(version: DataVersion) -> DataVersion {
    DataVersion { timestamp: version.timestamp.wrapping_sub(1), ..version }
}

/// Keeps an operator's permissions in a difference that follows an [`invalidation`]. Any node's copy of the
/// registration can complete the repair, so this goes by the table alone.
pub(super) fn keep_permissions(table: &RouteInfo, difference: &mut Registration) {
    let broker = &difference.broker;
    let stored = table.registered_at(broker, &difference.address).map(|live| (live.id, live.data_version));
    if difference.id != MASTER_ID || stored != Some((MASTER_ID, invalidated(difference.data_version))) {
        return;
    }
    let excuses = Excuses::of(table, broker);
    difference.topics.retain_mut(|config| {
        table.queue(&config.topic, broker).is_none_or(|held| {
            config.queues = excuses.keep(config.queues, held);
            config.queues != held
        })
    });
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
