//! The history: a bounded ring of what happened, for `why`.
//!
//! To ensure correctness, the ring is a function of the records alone: the newest ones that keep both limits, each with its
//! names shortened. So nodes have the same ring at the same revision, also when one of them has loaded a snapshot that
//! was written without these limits (directory format 1).

use super::tables::CountedRecord;
use super::{AuditRecord, RouteInfo};
use crate::Position;
use crate::command::{Name, Origin};
use crate::limits::{HISTORY_BYTES_MAX, HISTORY_NAME_BYTES_MAX};
use crate::outcome::Event;
use std::sync::Arc;

/// Records that the ring holds; the oldest goes first.
pub const AUDIT_RECORDS_MAX: usize = 10_000;

/// Topic records that one command may add, so that one broker's first registration does not wash the history
/// of all others away.
const TOPIC_RECORDS_PER_COMMAND_MAX: usize = 500;

/// What a record counts beside its names, and a name beside its text, bytes: about what they take in memory.
const RECORD_BYTES: usize = 256;
const NAME_BYTES: usize = 16;

/// Stands at the end of a name that was shortened.
const SHORTENED: &str = "…";

/// No record takes more, bytes. The largest is a change of all settings, each with two texts of the longest length.
const RECORD_BYTES_MAX: usize = 1 << 20;

/// Whether a command of these records, which follow each other, may have changed more topics than it has records for.
#[must_use]
pub fn may_lack_topics(records: &[&AuditRecord]) -> bool {
    let topics =
        |of_command: &[&AuditRecord]| of_command.iter().filter(|record| is_of_topic(&record.event)).count();
    records
        .chunk_by(|a, b| a.at == b.at)
        .any(|of_command| topics(of_command) >= TOPIC_RECORDS_PER_COMMAND_MAX)
}

fn is_of_topic(event: &Event) -> bool {
    matches!(event, Event::TopicNew { .. } | Event::TopicChanged { .. } | Event::TopicGone { .. })
}

impl RouteInfo {
    /// The records of later revisions than this one, oldest first.
    pub fn audit_after(&self, revision: u64) -> impl Iterator<Item = &AuditRecord> {
        let later = self.audit().rev().take_while(|record| record.at.index > revision).count();
        (self.audit.len() - later..self.audit.len()).filter_map(|at| Some(&*self.audit.get(at)?.record))
    }

    /// The ring has dropped no record of a later revision than this one. It drops only what it must, so a ring that has
    /// dropped any stays within one record of a limit.
    #[must_use]
    pub fn history_complete_after(&self) -> u64 {
        let is_full =
            self.audit.len() >= AUDIT_RECORDS_MAX || self.audit_bytes + RECORD_BYTES_MAX > HISTORY_BYTES_MAX;
        self.audit.front().filter(|_| is_full).map_or(0, |oldest| oldest.record.at.index)
    }

    /// Records what one command did.
    pub(super) fn record(&mut self, at: Position, origin: &Origin, events: &[Event]) {
        let mut topics = 0;
        // An address that takes another id or name leaves its old place and has a new one.
        let left = |at: &Name| {
            events.iter().any(|event| matches!(event, Event::BrokerRemoved { address, .. } if address == at))
        };
        for event in events {
            match event {
                // A broker that only registers a new topic table: its topics have records of their own.
                Event::BrokerRegistered { first: false, address, .. } if !left(address) => continue,
                Event::MinBrokerIdChanged { .. } => continue,
                _ if is_of_topic(event) => {
                    topics += 1;
                    if topics > TOPIC_RECORDS_PER_COMMAND_MAX {
                        continue;
                    }
                }
                _ => {}
            }
            let record = AuditRecord { at, origin: origin.clone(), event: event.clone() };
            self.push_shortened(record);
        }
        self.drop_oldest_records();
    }

    /// Adds a record of a snapshot, as it was written: the hash of the snapshot is that of all its records.
    pub(super) fn load_record(&mut self, mut record: AuditRecord) {
        let bytes = record_bytes(&mut record);
        self.audit_bytes += bytes;
        self.audit.push_back(CountedRecord { record: Arc::new(record), bytes });
    }

    /// Brings records that were loaded within the limits.
    pub(super) fn bound_loaded_history(&mut self) {
        self.audit_bytes = 0;
        for counted in std::mem::take(&mut self.audit) {
            self.push_shortened(Arc::unwrap_or_clone(counted.record));
        }
        self.drop_oldest_records();
    }

    /// Bytes of the history, as [`HISTORY_BYTES_MAX`] limits them.
    #[must_use]
    pub fn history_bytes(&self) -> usize {
        self.audit_bytes
    }

    /// The bytes of the history counted anew.
    pub(super) fn count_history_bytes(&self) -> usize {
        self.audit().cloned().map(|mut record| record_bytes(&mut record)).sum()
    }

    fn push_shortened(&mut self, mut record: AuditRecord) {
        for_each_name(&mut record, shorten);
        self.load_record(record);
    }

    fn drop_oldest_records(&mut self) {
        while self.audit.len() > AUDIT_RECORDS_MAX || self.audit_bytes > HISTORY_BYTES_MAX {
            let Some(oldest) = self.audit.pop_front() else { return };
            self.audit_bytes -= oldest.bytes;
        }
    }
}

fn for_each_name(record: &mut AuditRecord, mut visit: impl FnMut(&mut Name)) {
    visit(&mut record.origin.peer);
    record.event.for_each_name(&mut visit);
}

/// Only looks at the record.
fn record_bytes(record: &mut AuditRecord) -> usize {
    let mut bytes = RECORD_BYTES;
    for_each_name(record, |name| bytes += NAME_BYTES + name.len());
    bytes
}

fn shorten(name: &mut Name) {
    if name.len() <= HISTORY_NAME_BYTES_MAX {
        return;
    }
    let end = name.floor_char_boundary(HISTORY_NAME_BYTES_MAX - SHORTENED.len());
    *name = [name.get(..end).unwrap_or_default(), SHORTENED].concat().into();
}
