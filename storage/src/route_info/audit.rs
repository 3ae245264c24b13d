//! The history: a bounded ring of recent changes, shown by `why`.
//!
//! The ring must depend only on the records: it holds the newest ones that fit both limits, with long names
//! truncated. Nodes therefore have the same ring at the same revision, even if one of them loaded a snapshot
//! written without these limits (directory format 1).

use super::tables::CountedRecord;
use super::{AuditRecord, RouteInfo};
use crate::Position;
use crate::command::{Name, Origin};
use crate::limits::{HISTORY_BYTES_MAX, HISTORY_NAME_BYTES_MAX};
use crate::outcome::Event;
use std::sync::Arc;

/// Maximum number of records in the history. The oldest is evicted first.
pub const AUDIT_RECORDS_MAX: usize = 10_000;

/// Maximum topic records per command, so that one broker's first registration cannot evict the rest of the
/// history.
const TOPIC_RECORDS_PER_COMMAND_MAX: usize = 500;

/// Approximate memory overhead per record and per name, in bytes.
const RECORD_BYTES: usize = 256;
const NAME_BYTES: usize = 16;

/// Suffix that marks a truncated name.
const TRUNCATION_MARK: &str = "…";

/// Upper bound on the size of a record. The largest record is one that changes every setting, with old and
/// new values of maximum length.
const RECORD_BYTES_MAX: usize = 1 << 20;

/// Returns whether any command in these consecutive records may have changed more topics than were recorded.
#[must_use]
pub fn may_lack_topics(records: &[&AuditRecord]) -> bool {
    let topics = |command_records: &[&AuditRecord]| {
        command_records.iter().filter(|record| is_topic_event(&record.event)).count()
    };
    records
        .chunk_by(|a, b| a.at == b.at)
        .any(|command_records| topics(command_records) >= TOPIC_RECORDS_PER_COMMAND_MAX)
}

fn is_topic_event(event: &Event) -> bool {
    matches!(event, Event::TopicNew { .. } | Event::TopicChanged { .. } | Event::TopicGone { .. })
}

impl RouteInfo {
    /// Returns the records after `revision`, oldest first.
    pub fn audit_after(&self, revision: u64) -> impl Iterator<Item = &AuditRecord> {
        let later = self.audit().rev().take_while(|record| record.at.index > revision).count();
        (self.audit.len() - later..self.audit.len()).filter_map(|at| Some(&*self.audit.get(at)?.record))
    }

    /// Returns the revision after which no record has been evicted.
    ///
    /// The ring evicts only as much as it must, so once it has evicted anything it stays within one record of
    /// a limit.
    #[must_use]
    pub fn history_complete_after(&self) -> u64 {
        let is_full =
            self.audit.len() >= AUDIT_RECORDS_MAX || self.audit_bytes + RECORD_BYTES_MAX > HISTORY_BYTES_MAX;
        self.audit.front().filter(|_| is_full).map_or(0, |oldest| oldest.record.at.index)
    }

    /// Records the events of one command.
    pub(super) fn record(&mut self, at: Position, origin: &Origin, events: &[Event]) {
        let mut topics = 0;
        // An address that changes its id or name is removed and then registered again. Record both.
        let left = |at: &Name| {
            events.iter().any(|event| matches!(event, Event::BrokerRemoved { address, .. } if address == at))
        };
        for event in events {
            match event {
                // Only the topic table changed, and topics get their own records.
                Event::BrokerRegistered { first: false, address, .. } if !left(address) => continue,
                Event::MinBrokerIdChanged { .. } => continue,
                _ if is_topic_event(event) => {
                    topics += 1;
                    if topics > TOPIC_RECORDS_PER_COMMAND_MAX {
                        continue;
                    }
                }
                _ => {}
            }
            let record = AuditRecord { at, origin: origin.clone(), event: event.clone() };
            self.push_truncated(record);
        }
        self.drop_oldest_records();
    }

    /// Appends a snapshot record unmodified, because the snapshot's hash covers all records as written.
    pub(super) fn load_record(&mut self, mut record: AuditRecord) {
        let bytes = record_bytes(&mut record);
        self.audit_bytes += bytes;
        self.audit.push_back(CountedRecord { record: Arc::new(record), bytes });
    }

    /// Enforces the limits on a history loaded from a snapshot.
    pub(super) fn bound_loaded_history(&mut self) {
        self.audit_bytes = 0;
        for counted in std::mem::take(&mut self.audit) {
            self.push_truncated(Arc::unwrap_or_clone(counted.record));
        }
        self.drop_oldest_records();
    }

    /// Returns the size of the history, as counted against [`HISTORY_BYTES_MAX`].
    #[must_use]
    pub fn history_bytes(&self) -> usize {
        self.audit_bytes
    }

    /// Recomputes the size of the history from scratch.
    pub(super) fn count_history_bytes(&self) -> usize {
        self.audit().cloned().map(|mut record| record_bytes(&mut record)).sum()
    }

    fn push_truncated(&mut self, mut record: AuditRecord) {
        for_each_name(&mut record, truncate);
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

/// Does not modify the record; the visitor just requires `&mut`.
fn record_bytes(record: &mut AuditRecord) -> usize {
    let mut bytes = RECORD_BYTES;
    for_each_name(record, |name| bytes += NAME_BYTES + name.len());
    bytes
}

fn truncate(name: &mut Name) {
    if name.len() <= HISTORY_NAME_BYTES_MAX {
        return;
    }
    let end = name.floor_char_boundary(HISTORY_NAME_BYTES_MAX - TRUNCATION_MARK.len());
    *name = [name.get(..end).unwrap_or_default(), TRUNCATION_MARK].concat().into();
}
