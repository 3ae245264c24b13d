//! `GET /api/v1/history`: the history of a topic, broker, setting, user, view or KV entry.

mod describe;
mod handovers;
mod marked;

pub(crate) use handovers::Handovers;

use crate::api::{HistoryView, RecordView};
use crate::namesrv::suspensions::routed_queues;
use crate::util::address::is_same;
use crate::util::phrases::{counted, first_of};
use describe::{describe, describe_queues, names};
use std::collections::BTreeSet;
use storage::RouteInfo;
use storage::command::Name;
use storage::directives::Directive;
use storage::outcome::Event;
use storage::route_info::{ChangeRecord, Section};

/// The number of broker names that the sentence about a topic lists.
const LISTED_BROKERS_MAX: usize = 3;

impl HistoryView {
    /// Collects what the tables and the history hold about a topic, a broker group or a broker's address.
    #[must_use]
    pub fn new(table: &RouteInfo, about: &str, limit: usize) -> Self {
        let subject = Subject::new(table, about);
        let now = now(table, about).ok_or_else(|| {
            format!("{about} is neither a topic nor a broker in the table{}", possible_hosts(table, &subject))
        });
        let sections = [Section::Admin, Section::Removals, Section::Brokers, Section::Topics];
        Self::collect(table, &sections, about.to_owned(), now, limit, |event| subject.concerns(event))
    }

    /// Collects the history of a replicated setting.
    #[must_use]
    pub fn of_setting(table: &RouteInfo, name: &str, limit: usize) -> Self {
        let now = table
            .setting_values()
            .get(name)
            .map(|value| format!("setting {name} is {}", describe::or_empty(value)));
        let now = now.ok_or_else(|| format!("{name} is not a replicated setting"));
        Self::collect(
            table,
            &[Section::Admin],
            format!("setting {name}"),
            now,
            limit,
            |event| matches!(event, Event::SettingsChanged { changes } if changes.iter().any(|(key, ..)| **key == *name)),
        )
    }

    /// Collects the history of a KV entry.
    #[must_use]
    pub fn of_kv(table: &RouteInfo, namespace: &str, key: &str, limit: usize) -> Self {
        let about = format!("KV entry {namespace}/{key}");
        let now = table.kv(namespace, key).map(|value| format!("{about} is {value}"));
        let now = now.ok_or_else(|| format!("there is no {about}"));
        Self::collect(
            table,
            &[Section::Kv],
            about,
            now,
            limit,
            |event| matches!(event, Event::KvChanged { namespace: n, key: k, .. } if **n == *namespace && **k == *key),
        )
    }

    /// Collects the history of a user.
    #[must_use]
    pub fn of_user(table: &RouteInfo, name: &str, limit: usize) -> Self {
        let now = table.user(name).map(|(_, user)| format!("user {name} has the role {}", user.role));
        let concerns =
            |event: &Event| matches!(event, Event::UserChanged { access_key, .. } if **access_key == *name);
        Self::collect(
            table,
            &[Section::Admin],
            format!("user {name}"),
            now.ok_or_else(|| format!("there is no user {name}")),
            limit,
            concerns,
        )
    }

    /// Collects the history of an address view.
    pub(super) fn of_view(table: &RouteInfo, name: &str, limit: usize) -> Self {
        let now = table.address_view(name).map(|view| {
            let networks = first_of(&view.networks, view.networks.len());
            format!("view {name} has {} for clients in {networks}", counted(view.addresses.len(), "mapping"))
        });
        let concerns =
            |event: &Event| matches!(event, Event::ViewChanged { name: changed, .. } if *changed == name);
        Self::collect(
            table,
            &[Section::Admin],
            format!("view {name}"),
            now.ok_or_else(|| format!("there is no view {name}")),
            limit,
            concerns,
        )
    }

    /// Collects one section of the history.
    pub(super) fn of_section(table: &RouteInfo, section: Section, limit: usize) -> Self {
        let about = format!("{section:?}").to_lowercase();
        let records: Vec<_> =
            table.history().into_iter().filter(|r| Section::of(&r.event) == Some(section)).collect();
        let now = format!("the {about} section of the history has {}", counted(records.len(), "record"));
        Self::of_records(table, &[section], about, Ok(now), limit, records)
    }

    /// `now` describes the current state: `Ok` if the subject exists, `Err` if not. `sections` are those that can
    /// hold its records.
    fn collect(
        table: &RouteInfo,
        sections: &[Section],
        about: String,
        now: Result<String, String>,
        limit: usize,
        concerns: impl Fn(&Event) -> bool,
    ) -> Self {
        let mut records: Vec<&ChangeRecord> = table.history();
        records.retain(|record| concerns(&record.event));
        add_topic_details(table, &mut records, |_, event| concerns(event));
        Self::of_records(table, sections, about, now, limit, records)
    }

    fn of_records(
        table: &RouteInfo,
        sections: &[Section],
        about: String,
        now: Result<String, String>,
        limit: usize,
        records: Vec<&ChangeRecord>,
    ) -> Self {
        let handovers = Handovers::among(&table.history());
        let left_out = records.len().saturating_sub(limit);
        Self {
            about,
            known: now.is_ok(),
            now: now.unwrap_or_else(|nothing| nothing),
            records: records
                .into_iter()
                .skip(left_out)
                .filter_map(|record| RecordView::in_table(table, record, &handovers))
                .collect(),
            left_out,
            since_unix_ms: table.history_start(sections).map(|record| record.origin.unix_ms),
        }
    }
}

/// The history summarizes large changes, but the feed may still have a topic's part in them. Adds those records for
/// the topics and events that are `is_wanted`.
pub(super) fn add_topic_details<'a>(
    table: &'a RouteInfo,
    records: &mut Vec<&'a ChangeRecord>,
    is_wanted: impl Fn(&str, &Event) -> bool,
) {
    let is_detailed: BTreeSet<_> =
        records.iter().filter(|record| names(&record.event).0.is_some()).map(|record| record.at).collect();
    let details = table
        .change_feed()
        .filter(|record| names(&record.event).0.is_some_and(|topic| is_wanted(topic, &record.event)));
    records.extend(details.filter(|record| !is_detailed.contains(&record.at)));
    records.sort_by_key(|record| record.at);
}

impl RecordView {
    /// Like [`RecordView::new`], with the cause of a topic's removal if `table` shows it.
    pub(crate) fn in_table(
        table: &RouteInfo,
        record: &ChangeRecord,
        handovers: &Handovers<'_>,
    ) -> Option<Self> {
        let mut view = Self::new(record, handovers)?;
        // A deletion in one cluster has the same event. Deletions stay on record for longer than their events.
        if let Event::TopicGone { topic, broker: Some(_) } = &record.event
            && table.last_deletion(topic).is_none_or(|deleted| deleted < record.at)
        {
            view.what.push_str(": its master no longer lists it");
        }
        // Below cluster version 10, only the tables have a drain's reason, for as long as it lasts.
        if let Event::DrainChanged { broker, drained: true } = &record.event
            && table.drain(broker).is_some_and(|origin| origin.unix_ms == record.origin.unix_ms)
            && let Some(given) =
                table.directive(broker, Directive::Drain).filter(|given| !given.reason.is_empty())
        {
            view.what = format!("{} ({})", view.what, given.reason);
        }
        Some(view)
    }

    pub(crate) fn new(record: &ChangeRecord, handovers: &Handovers<'_>) -> Option<Self> {
        let (topic, broker) = names(&record.event);
        let (kind, what) = describe(&record.event)?;
        Some(Self {
            unix_ms: record.origin.unix_ms,
            revision: record.at.index,
            node: record.origin.node,
            peer: record.origin.peer.to_string(),
            kind: kind.to_owned(),
            broker: broker.map(ToString::to_string),
            topic: topic.map(ToString::to_string),
            what: handovers.describe(record).unwrap_or(what),
        })
    }
}

/// The subject of a history.
pub(super) struct Subject<'a> {
    name: &'a str,
    /// Broker groups that host or hosted a topic with this name. Their events affect the topic.
    hosting_brokers: BTreeSet<Name>,
}

impl<'a> Subject<'a> {
    pub(super) fn new(table: &RouteInfo, name: &'a str) -> Self {
        let now =
            table.topic_row(name).into_iter().flat_map(|topic| topic.queues()).map(|(broker, _)| broker);
        let before =
            table.change_feed().chain(table.history_section(Section::Topics)).filter_map(
                |record| match names(&record.event) {
                    (Some(topic), Some(broker)) if **topic == *name => Some(broker),
                    _ => None,
                },
            );
        Self { name, hosting_brokers: now.chain(before).cloned().collect() }
    }

    pub(super) fn concerns(&self, event: &Event) -> bool {
        match event {
            Event::TopicNew { topic, .. }
            | Event::TopicChanged { topic, .. }
            | Event::TopicGone { topic, .. } => **topic == *self.name,
            Event::BrokerRegistered { broker, address, .. }
            | Event::BrokerRemoved { broker, address, .. } => is_same(address, self.name) || self.is(broker),
            Event::GroupChanged { broker, change } => {
                change.address().is_some_and(|address| is_same(address, self.name)) || self.is(broker)
            }
            Event::Registration(summary) => is_same(&summary.address, self.name) || self.is(&summary.broker),
            Event::NameGone { broker, .. }
            | Event::DrainChanged { broker, .. }
            | Event::PermissionChanged { broker, .. }
            | Event::Conflict { broker, .. } => self.is(broker),
            Event::Cluster(event) => event
                .process()
                .is_some_and(|(broker, address)| is_same(address, self.name) || self.is(broker)),
            Event::ClusterGone { .. }
            | Event::ViewChanged { .. }
            | Event::MinBrokerIdChanged { .. }
            | Event::KvChanged { .. }
            | Event::SettingsChanged { .. }
            | Event::UserChanged { .. }
            | Event::EvictionGuardChanged { .. } => false,
        }
    }

    fn is(&self, broker: &Name) -> bool {
        **broker == *self.name || self.hosting_brokers.contains(broker)
    }
}

/// The history does not list every topic of a broker. For a name that it lacks, points to the brokers that have left.
fn possible_hosts(table: &RouteInfo, subject: &Subject<'_>) -> String {
    let removals = || table.history_section(Section::Removals).rev().map(|record| &record.event);
    if !subject.hosting_brokers.is_empty() || removals().any(|event| subject.concerns(event)) {
        return String::new();
    }
    let mut seen = BTreeSet::new();
    let gone: Vec<&Name> = removals()
        .filter_map(|event| if let Event::NameGone { broker, .. } = event { Some(broker) } else { None })
        .filter(|broker| table.group(broker).is_none() && seen.insert(*broker))
        .collect();
    if gone.is_empty() {
        return String::new();
    }
    let listed = first_of(gone.get(..LISTED_BROKERS_MAX).unwrap_or(&gone), gone.len());
    format!(". The history does not list every topic; this one may have left with {listed}")
}

/// Describes the current state of a name; `None` if it is not in the tables.
fn now(table: &RouteInfo, name: &str) -> Option<String> {
    let mut found = Vec::new();
    if let Some(topic) = table.topic_row(name) {
        let listed = routed_queues(table, name).take(LISTED_BROKERS_MAX);
        let listed = listed.map(|(broker, queues, _)| format!("{broker} ({})", describe_queues(queues)));
        found.push(format!("topic {name} is on {}", first_of(&listed.collect::<Vec<_>>(), topic.ids.len())));
    }
    if let Some(group) = table.group(name) {
        let processes: Vec<String> =
            group.brokers.iter().map(|(id, address)| format!("id {id} at {address}")).collect();
        let topics = table.topic_count(name);
        found.push(format!(
            "broker {name} of cluster {} has {}, and {topics} topics",
            group.cluster,
            processes.join(", ")
        ));
    }
    if let Some(origin) = table.drain(name) {
        found.push(format!("{name} was drained by {}", origin.peer));
    }
    if table.suspension(name).is_some() {
        found.push(format!("the master of {name} is frozen, and suspended until it answers"));
    }
    let controlled = table.controlled_group(name);
    if !controlled.is_absent() {
        let master =
            controlled.master.map_or_else(|| "no master".to_owned(), |id| format!("replica {id} as master"));
        found.push(format!("the controller has {master} of {name} in epoch {}", controlled.master_epoch));
    }
    for (key, live) in table.live_brokers().filter(|(key, _)| is_same(&key.address, name)) {
        found.push(format!("{name} is id {} of broker {} in cluster {}", live.id, live.broker, key.cluster));
    }
    (!found.is_empty()).then(|| found.join("; "))
}

#[cfg(test)]
mod tests;
