//! A queue of records that is bounded in both count and bytes.
//!
//! A ring must depend only on the records: it holds the newest ones that fit both limits, with long names
//! truncated. Nodes therefore have the same ring at the same revision, even if one of them loaded a snapshot
//! written without these limits (directory format 1).

use crate::Position;
use crate::command::{Name, Origin};
use crate::limits::HISTORY_NAME_BYTES_MAX;
use crate::outcome::Event;
use imbl::Vector;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Approximate memory overhead per record and per name, in bytes.
const RECORD_BYTES: usize = 256;
const NAME_BYTES: usize = 16;

/// Upper bound on the size of a record. The largest record is one that changes every setting, with old and
/// new values of maximum length.
const RECORD_BYTES_MAX: usize = 1 << 20;

/// Suffix that marks a truncated name.
const TRUNCATION_MARK: &str = "…";

/// One record in the change feed or the history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRecord {
    /// Log position of the command.
    pub at: Position,
    /// The command's origin.
    pub origin: Origin,
    /// What happened.
    pub event: Event,
}

/// A record and its size. The record is in an `Arc` because readers hold the previous state, so every entry
/// copies the first and last 64 elements of a ring.
#[derive(Debug, Clone)]
pub(in crate::route_info) struct CountedRecord {
    record: Arc<ChangeRecord>,
    bytes: usize,
}

impl CountedRecord {
    pub(in crate::route_info) fn truncated(mut record: ChangeRecord) -> Self {
        for_each_name(&mut record, truncate);
        Self::unmodified(record)
    }

    /// For loading: a snapshot's hash covers its records as written.
    pub(in crate::route_info) fn unmodified(mut record: ChangeRecord) -> Self {
        let mut bytes = RECORD_BYTES;
        for_each_name(&mut record, |name| bytes += NAME_BYTES + name.len());
        Self { record: Arc::new(record), bytes }
    }
}

#[derive(Debug, Clone, Default)]
pub(in crate::route_info) struct Ring {
    records: Vector<CountedRecord>,
    bytes: usize,
}

impl Ring {
    /// Returns the records, oldest first.
    pub(in crate::route_info) fn iter(
        &self,
    ) -> impl ExactSizeIterator<Item = &ChangeRecord> + DoubleEndedIterator {
        self.records.iter().map(|counted| &*counted.record)
    }

    pub(in crate::route_info) fn get(&self, index: usize) -> Option<&ChangeRecord> {
        Some(&self.records.get(index)?.record)
    }

    pub(in crate::route_info) fn len(&self) -> usize {
        self.records.len()
    }

    pub(in crate::route_info) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Recomputes the size from scratch.
    pub(in crate::route_info) fn count_bytes(&self) -> usize {
        self.iter().map(|record| CountedRecord::unmodified(record.clone()).bytes).sum()
    }

    pub(in crate::route_info) fn push(&mut self, record: CountedRecord) {
        self.bytes += record.bytes;
        self.records.push_back(record);
    }

    /// Evicts the oldest records until the ring fits both limits.
    pub(in crate::route_info) fn trim(&mut self, records_max: usize, bytes_max: usize) {
        while self.records.len() > records_max || self.bytes > bytes_max {
            debug_assert!(!self.records.is_empty(), "an empty ring counts {} bytes", self.bytes);
            let Some(oldest) = self.records.pop_front() else { return };
            self.bytes -= oldest.bytes;
        }
    }

    /// Returns the oldest record if older ones may have been evicted. A ring evicts only as much as it must, so
    /// once it has evicted anything it stays within one record of a limit.
    pub(in crate::route_info) fn oldest_if_full(
        &self,
        records_max: usize,
        bytes_max: usize,
    ) -> Option<&ChangeRecord> {
        self.get(0).filter(|_| self.len() >= records_max || self.bytes + RECORD_BYTES_MAX > bytes_max)
    }

    /// Truncates the long names in all records.
    pub(in crate::route_info) fn truncate_names(&mut self) {
        for counted in std::mem::take(self).records {
            self.push(CountedRecord::truncated(Arc::unwrap_or_clone(counted.record)));
        }
    }
}

fn for_each_name(record: &mut ChangeRecord, mut visit: impl FnMut(&mut Name)) {
    visit(&mut record.origin.peer);
    record.event.for_each_name(&mut visit);
}

fn truncate(name: &mut Name) {
    if name.len() <= HISTORY_NAME_BYTES_MAX {
        return;
    }
    let end = name.floor_char_boundary(HISTORY_NAME_BYTES_MAX - TRUNCATION_MARK.len());
    *name = [name.get(..end).unwrap_or_default(), TRUNCATION_MARK].concat().into();
}
