//! Decides whether a broker's request is *late*, meaning that it may be older than the state that it would
//! overwrite. A broker sends each request to all nodes, and any copy can be delayed indefinitely.
//!
//! A request is late if its connection is closed, or if it would overwrite something written after the
//! earliest revision at which it could have been sent, unless its versions show that it is newer. When in
//! doubt, a request is treated as late: its other copies and the broker's next registration compensate,
//! whereas a wrong write reaches all nodes.
//!
//! See `docs/design/registration.md` for the rationale.

use super::sender::{Age, Sender};
use std::collections::BTreeSet;
use storage::RouteInfo;
use storage::command::{Cause, DataVersion, MASTER_ID, Name, RegisterTopic, Registration};
use storage::deliberate_bug::Bug;
use storage::outcome::{Event, RemovedBy};
use storage::route_info::{BrokerKey, BrokerLiveInfo, RegistrationCheck, may_lack_topics};

pub(super) fn is_late_registration(sender: &Sender, table: &RouteInfo, sent: &Registration) -> bool {
    if Bug::LateRegistration.is_on() {
        return false;
    }
    let key = BrokerKey { cluster: sent.cluster.clone(), address: sent.address.clone() };
    let own = table.live(&key).or_else(|| table.registered_at(&sent.broker, &sent.address));
    let holder = table.group(&sent.broker).and_then(|group| group.address(sent.id));
    let holder = holder.filter(|address| **address != sent.address);
    let holder = holder.and_then(|address| table.registered_at(&sent.broker, address));
    // A newer version may be recreating a topic that was deleted since the connection's last answer.
    let is_old = own.is_some_and(|own| !is_newer(sent.data_version, own.data_version));
    let since = if is_old { sender.age.sent_after } else { sender.age.arrived_after };
    sender.session.is_closed_by_peer()
        || sent.topics.iter().any(|config| was_deleted(table, &config.topic, &sent.broker, since))
        || own
            .map_or_else(|| was_removed(sender.age, table, &key), |own| is_overtaken(sender, &key, sent, own))
        || own.is_some_and(|own| {
            own.id == MASTER_ID
                && undoes_single_topic(table, sent, sender.sent_after(&key).max(own.incarnation.index))
        })
        || holder.is_some_and(|holder| is_succeeded(sender, table, &key, sent, holder))
}

/// Returns whether a master's registration would overwrite queues that were set after revision `since`, which follows
/// its last one. A REGISTER_TOPIC_IN_NAMESRV does that without a version, so even a newer version may predate it.
fn undoes_single_topic(table: &RouteInfo, sent: &Registration, since: u64) -> bool {
    if sent.id != MASTER_ID || table.group_version(&sent.broker).index <= since {
        return false;
    }
    let changes = TopicChanges::after(table, since, None);
    sent.topics.iter().any(|config| {
        changes.may_contain(&config.topic, &sent.broker)
            && table.queue(&config.topic, &sent.broker) != Some(config.queues)
    })
}

/// Returns whether the table already contains everything in a late registration except its version.
/// `difference` is the diff between the registration and the table.
pub(super) fn is_superseded(table: &RouteInfo, key: &BrokerKey, difference: &Registration) -> bool {
    let Some(live) = table.live(key) else { return false };
    let rest = Registration { data_version: live.data_version, ..difference.clone() };
    difference.topics.is_empty()
        && difference.static_infos.is_empty()
        && matches!(table.check_registration(&rest), RegistrationCheck::Unchanged)
}

/// Returns whether an UNREGISTER may predate the registration that it would remove.
pub(super) fn is_late_unregister(sender: &Sender, key: &BrokerKey, live: &BrokerLiveInfo) -> bool {
    let since = match sender.last_accepted(key) {
        Some(last) => sender.age.sent_after.max(last.revision),
        None if sender.session.has_heartbeats() => sender.age.sent_after,
        // An admin tool's connection, which may have been idle for a long time.
        None => sender.age.arrived_after,
    };
    sender.session.is_closed_by_peer() || live.incarnation.index > since
}

/// Returns whether a REGISTER_TOPIC_IN_NAMESRV is late. It carries no version, so this relies on the history.
pub(super) fn is_late_topic(sender: &Sender, table: &RouteInfo, sent: &RegisterTopic) -> bool {
    let Age { sent_after, arrived_after, .. } = sender.age;
    // An admin tool's connection may have been idle for a long time.
    let since = if sender.session.is_from_broker() { sent_after } else { arrived_after };
    let changes = TopicChanges::after(table, since, Some(&sender.origin()));
    let mut overwritten =
        sent.queues.iter().filter(|(broker, queues)| table.queue(&sent.topic, broker) != Some(*queues));
    sender.session.is_closed_by_peer()
        || overwritten.any(|(broker, _)| {
            was_deleted(table, &sent.topic, broker, arrived_after) || changes.may_contain(&sent.topic, broker)
        })
}

/// The queues that may have been set after a revision.
struct TopicChanges<'a> {
    table: &'a RouteInfo,
    since: u64,
    /// The topics and broker names in the feed, unless it may lack some.
    recorded: Option<BTreeSet<(&'a str, &'a str)>>,
}

impl<'a> TopicChanges<'a> {
    /// Leaves out the changes that are known to come from `own_origin`.
    fn after(table: &'a RouteInfo, since: u64, own_origin: Option<&Name>) -> Self {
        let records = (table.history_complete_after() <= since).then(|| table.changes_after(since).collect());
        let recorded = records.filter(|records: &Vec<_>| !may_lack_topics(records)).map(|records| {
            let others = records.into_iter().filter(|record| Some(&record.origin.peer) != own_origin);
            let changes = others.filter_map(|record| match &record.event {
                Event::TopicNew { topic, broker, .. } | Event::TopicChanged { topic, broker, .. } => {
                    Some((&**topic, &**broker))
                }
                _ => None,
            });
            changes.collect()
        });
        Self { table, since, recorded }
    }

    fn may_contain(&self, topic: &str, broker: &str) -> bool {
        if let Some(recorded) = &self.recorded {
            return recorded.contains(&(topic, broker));
        }
        // A change advances the versions of both.
        let row = self.table.topic_row(topic).filter(|row| row.queue(broker).is_some());
        self.table.group_version(broker).index > self.since
            && row.is_some_and(|row| row.version.index > self.since)
    }
}

/// Returns whether adding a topic to a broker name would undo a deletion after revision `since`.
fn was_deleted(table: &RouteInfo, topic: &str, broker: &str, since: u64) -> bool {
    table.deleted_at(topic) > since && table.queue(topic, broker).is_none()
}

/// Returns whether the table's registration for the same address may be newer.
fn is_overtaken(sender: &Sender, key: &BrokerKey, sent: &Registration, own: &BrokerLiveInfo) -> bool {
    let last = sender.last_accepted(key);
    // Within one broker process, a lower state version without a newer timestamp may predate a role change.
    // A new process uses a new connection, and may have an empty store.
    let highest = last.and_then(|last| Some(last.state_version?.min(own.data_version.state_version)));
    if highest.is_some_and(|highest| sent.data_version.state_version < highest)
        && sent.data_version.timestamp <= own.data_version.timestamp
    {
        return true;
    }
    let since = sender.sent_after(key);
    own.incarnation.index > since
        && !(own.broker == sent.broker && is_newer(sent.data_version, own.data_version))
}

/// Returns whether the broker that holds this id at another address may have claimed it more recently.
fn is_succeeded(
    sender: &Sender,
    table: &RouteInfo,
    key: &BrokerKey,
    sent: &Registration,
    holder: &BrokerLiveInfo,
) -> bool {
    // A promotion must take effect without waiting for the next registration, but one that repeats its id can wait.
    let lost_this_id = |event: &Event| matches!(event, Event::BrokerRemoved { address, id, .. } if *address == sent.address && *id == sent.id);
    // The first registration with that id may have reached only the other nodes. That uncertainty must not hold up a promotion.
    let repeats =
        sender.last_accepted(key).map_or_else(|| sender.session.has_heartbeats(), |last| last.id == sent.id)
            || table.has_removed(sender.age.sent_after, lost_this_id);
    let since = if repeats { sender.age.sent_after } else { sender.age.arrived_after };
    holder.incarnation.index > since && sent.data_version.state_version <= holder.data_version.state_version
}

/// Returns whether the broker was removed while its registration was waiting on this node.
fn was_removed(age: Age, table: &RouteInfo, key: &BrokerKey) -> bool {
    table.may_have_removed(age.arrived_after, |event| match event {
        Event::BrokerRemoved { address, cause, .. } if *address == key.address => {
            // In all other cases, the registration is fresh and disproves the expiry or disconnect.
            age.waited_through_pause || *cause == RemovedBy::Removal(Cause::Asked)
        }
        _ => false,
    })
}

/// A broker process advances all parts of its version together. Versions whose parts disagree come from
/// different processes and are unordered.
fn is_newer(sent: DataVersion, held: DataVersion) -> bool {
    sent != held
        && sent.state_version >= held.state_version
        && sent.timestamp >= held.timestamp
        && sent.counter >= held.counter
}
