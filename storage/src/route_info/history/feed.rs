//! The change feed: the most recent changes to the tables, in one ring. Watches resume from it. The records that
//! operators need for longer are also kept in the history.

use crate::Position;
use crate::command::{Name, Origin};
use crate::limits::HISTORY_BYTES_MAX;
use crate::outcome::Event;
use crate::route_info::tables::ring::CountedRecord;
use crate::route_info::{ChangeRecord, RouteInfo};

/// Maximum number of records in the feed. The oldest is evicted first.
pub const FEED_RECORDS_MAX: usize = 10_000;

/// Maximum topic records per command, so that one broker's first registration cannot evict the rest of the
/// feed.
const TOPIC_RECORDS_PER_COMMAND_MAX: usize = 500;

/// Returns whether any command in these consecutive records may have changed more topics than were recorded.
#[must_use]
pub fn may_lack_topics(records: &[&ChangeRecord]) -> bool {
    let topics = |command_records: &[&ChangeRecord]| {
        command_records.iter().filter(|record| is_topic_event(&record.event)).count()
    };
    records
        .chunk_by(|a, b| a.at == b.at)
        .any(|command_records| topics(command_records) >= TOPIC_RECORDS_PER_COMMAND_MAX)
}

pub(super) fn is_topic_event(event: &Event) -> bool {
    matches!(event, Event::TopicNew { .. } | Event::TopicChanged { .. } | Event::TopicGone { .. })
}

/// Returns whether `event` is the arrival of a broker, rather than a change to its topic table. `events` are
/// all events of the command.
pub(super) fn is_arrival(event: &Event, events: &[Event]) -> bool {
    // An address that changes its id or name is removed and then registered again.
    let left = |at: &Name| {
        events.iter().any(|event| matches!(event, Event::BrokerRemoved { address, .. } if address == at))
    };
    matches!(event, Event::BrokerRegistered { first, address, .. } if *first || left(address))
}

impl RouteInfo {
    /// Returns the feed's records after `revision`, oldest first.
    pub fn changes_after(&self, revision: u64) -> impl Iterator<Item = &ChangeRecord> {
        let later = self.change_feed().rev().take_while(|record| record.at.index > revision).count();
        (self.feed.len() - later..self.feed.len()).filter_map(|at| self.feed.get(at))
    }

    /// Returns the revision after which no record has been evicted from the feed.
    #[must_use]
    pub fn history_complete_after(&self) -> u64 {
        self.feed_horizon().map_or(0, |oldest| oldest.at.index)
    }

    /// Returns the oldest record, if older ones may have been evicted.
    pub(super) fn feed_horizon(&self) -> Option<&ChangeRecord> {
        self.feed.oldest_if_full(FEED_RECORDS_MAX, HISTORY_BYTES_MAX)
    }

    /// Adds the events of one command to the feed.
    pub(in crate::route_info) fn record_in_feed(&mut self, at: Position, origin: &Origin, events: &[Event]) {
        let mut topics = 0;
        for event in events {
            match event {
                // Topics get their own records.
                Event::BrokerRegistered { .. } if !is_arrival(event, events) => continue,
                Event::MinBrokerIdChanged { .. } => continue,
                Event::Cluster(event) if event.process().is_none() => continue,
                _ if is_topic_event(event) => {
                    topics += 1;
                    if topics > TOPIC_RECORDS_PER_COMMAND_MAX {
                        continue;
                    }
                }
                _ => {}
            }
            let record = ChangeRecord { at, origin: origin.clone(), event: event.clone() };
            self.feed.push(CountedRecord::truncated(record));
        }
        self.feed.trim(FEED_RECORDS_MAX, HISTORY_BYTES_MAX);
    }

    /// Enforces the limits on a feed loaded from a snapshot.
    pub(in crate::route_info) fn bound_loaded_feed(&mut self) {
        self.feed.truncate_names();
        self.feed.trim(FEED_RECORDS_MAX, HISTORY_BYTES_MAX);
    }

    /// Returns the size of the feed, as counted against [`HISTORY_BYTES_MAX`].
    #[must_use]
    pub fn history_bytes(&self) -> usize {
        self.feed.bytes()
    }
}
