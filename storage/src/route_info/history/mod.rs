//! The history that `why` and the web page show. Since cluster version 6.
//!
//! A mass restart adds a few records per broker, however many topics the brokers have.
//!
//! `feed` is the change feed, and `recall` reads both when the cluster reaches version 8.

pub(super) mod feed;
pub(super) mod recall;

use super::history::feed::{is_arrival, is_topic_event};
use super::{ChangeRecord, RouteInfo, Section};
use crate::Position;
use crate::cluster_version::Feature;
use crate::command::{Change, Command, Registration};
use crate::controller::GroupChange;
use crate::outcome::{Event, RegistrationSummary};

/// A broker's registration or removal that changes more topics than this gets no record per topic.
const LISTED_TOPICS_MAX: usize = 10;
/// The number of topics that a summary names.
const EXAMPLE_TOPICS: usize = 3;

impl RouteInfo {
    /// Returns the history, oldest first. Before cluster version 6, this is the change feed.
    #[must_use]
    pub fn history(&self) -> Vec<&ChangeRecord> {
        if !self.has_history() {
            return self.change_feed().collect();
        }
        let mut records: Vec<&ChangeRecord> = self.history.iter().collect();
        records.sort_by_key(|record| record.at);
        records
    }

    /// Returns one section of the history, oldest first. Empty before cluster version 6.
    pub fn history_section(&self, section: Section) -> impl DoubleEndedIterator<Item = &ChangeRecord> {
        self.history.section(section).iter()
    }

    /// Returns the first record of the period for which all of these sections are complete.
    #[must_use]
    pub fn history_start(&self, sections: &[Section]) -> Option<&ChangeRecord> {
        if !self.has_history() {
            return self.feed.get(0);
        }
        let horizons = sections.iter().filter_map(|section| self.history.horizon(*section));
        horizons.max_by_key(|record| record.at).or_else(|| self.history.iter().min_by_key(|record| record.at))
    }

    /// Returns the position up to which a section may have evicted records, or `None` if it has evicted none.
    #[must_use]
    pub fn history_horizon(&self, section: Section) -> Option<Position> {
        let oldest = if self.has_history() { self.history.horizon(section) } else { self.feed_horizon() };
        oldest.map(|record| record.at)
    }

    /// Returns whether a record of a removal after `revision` matches, or may have before it was evicted. Before
    /// cluster version 6 only a match counts, because any starting fleet turns the feed over.
    pub fn may_have_removed(&self, revision: u64, matches: impl Fn(&Event) -> bool) -> bool {
        self.history.horizon(Section::Removals).is_some_and(|oldest| oldest.at.index > revision)
            || self.has_removed(revision, matches)
    }

    /// Like [`RouteInfo::may_have_removed`], but an evicted record does not count.
    pub fn has_removed(&self, revision: u64, matches: impl Fn(&Event) -> bool) -> bool {
        let ring = if self.has_history() { self.history.section(Section::Removals) } else { &self.feed };
        ring.iter().rev().take_while(|record| record.at.index > revision).any(|record| matches(&record.event))
    }

    fn has_history(&self) -> bool {
        self.cluster_version.has(Feature::History)
    }

    /// Starts the history with the feed's records, when the cluster reaches version 6.
    pub(super) fn begin_history(&mut self) {
        for record in self.feed.iter() {
            self.history.push(record.clone());
        }
    }

    /// Adds the events of one command to the history.
    pub(super) fn record_in_history(&mut self, at: Position, command: &Command, events: &[Event]) {
        if !self.has_history() {
            return;
        }
        let joined = events.iter().any(|event| is_arrival(event, events));
        let is_about_one_topic = matches!(
            command.change,
            Change::RegisterTopic(_) | Change::RegisterTopicAt(..) | Change::DeleteTopic(_)
        );
        let is_bulk = joined
            || (!is_about_one_topic
                && events.iter().filter(|e| is_topic_event(e)).nth(LISTED_TOPICS_MAX).is_some());
        let summary = match &command.change {
            Change::RegisterBroker(sent) | Change::RegisterBrokerWithDigest(sent, _) if is_bulk => {
                Some(Event::Registration(Box::new(summarize(sent, joined, events))))
            }
            _ => None,
        };
        let is_omitted = |event: &Event| {
            matches!(event, Event::BrokerRegistered { .. }) || (is_bulk && is_topic_event(event))
        };
        let has_reasons = self.cluster_version.has(Feature::DrainReasons);
        let recorded = events.iter().filter(|event| !is_omitted(event)).map(|event| {
            has_reasons
                .then(|| with_reason(event, &command.change))
                .flatten()
                .unwrap_or_else(|| event.clone())
        });
        for event in summary.into_iter().chain(recorded) {
            self.history.push(ChangeRecord { at, origin: command.origin.clone(), event });
        }
    }
}

/// Returns the record for the start of a drain that has a reason.
fn with_reason(event: &Event, change: &Change) -> Option<Event> {
    let (Event::DrainChanged { broker, drained: true }, Change::SetDirective(set)) = (event, change) else {
        return None;
    };
    let reason = set.reason.clone().filter(|reason| !reason.is_empty())?;
    let change = Box::new(GroupChange::Directed { directive: set.directive, reason: Some(reason) });
    Some(Event::GroupChanged { broker: broker.clone(), change })
}

fn summarize(sent: &Registration, joined: bool, events: &[Event]) -> RegistrationSummary {
    let mut summary = RegistrationSummary {
        cluster: sent.cluster.clone(),
        broker: sent.broker.clone(),
        id: sent.id,
        address: sent.address.clone(),
        joined,
        topics_new: 0,
        topics_changed: 0,
        topics_gone: 0,
        examples: Vec::new(),
    };
    for event in events {
        let (count, topic) = match event {
            Event::TopicNew { topic, .. } => (&mut summary.topics_new, topic),
            Event::TopicChanged { topic, .. } => (&mut summary.topics_changed, topic),
            Event::TopicGone { topic, .. } => (&mut summary.topics_gone, topic),
            _ => continue,
        };
        *count = count.saturating_add(1);
        if summary.examples.len() < EXAMPLE_TOPICS {
            summary.examples.push(topic.clone());
        }
    }
    summary
}
