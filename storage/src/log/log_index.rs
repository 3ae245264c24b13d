//! The in-memory index of the log: its bounds, the position of each entry, and a cache of the newest entries.
//! The index reflects every call so far, durable or not.
//!
//! Normal operation and recovery update it through the same methods.

use super::Entry;
use super::record::{Checkpoint, entry_record_bytes, payload_parts};
use crate::LogId;
use crate::limits::LOG_PAYLOAD_BYTES_MAX;
use crate::log_place::LogPlace;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;

/// Metadata and on-disk position of one entry.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Slot {
    /// Sequence number of the append call. Distinguishes the entry from a later one with the same index.
    pub(crate) sequence: u64,
    pub(crate) term: u64,
    pub(crate) payload_bytes: u32,
    /// `None` until the writer has written the entry. Until then, the entry stays in `cache`.
    pub(crate) position: Option<LogPlace>,
}

impl Slot {
    /// Size of the record on disk.
    pub(crate) fn record_bytes(&self) -> usize {
        entry_record_bytes(self.payload_bytes as usize)
    }
}

#[derive(Debug, Default)]
pub(crate) struct LogIndex {
    /// The log's bounds and the vote.
    pub(crate) ends: Checkpoint,
    /// One slot per entry in the log, ending at `ends.last`.
    slots: VecDeque<Slot>,
    /// The newest entries, ending at `ends.last`.
    cache: VecDeque<Entry>,
    cache_bytes: usize,
    cache_bytes_max: usize,
    /// Total payload size of all slots.
    bytes: u64,
    /// Highest index that the log should hold but that recovery has not found in any segment.
    unseen: Option<u64>,
}

impl LogIndex {
    pub(crate) fn new(cache_bytes_max: usize) -> Self {
        Self { cache_bytes_max, ..Self::default() }
    }

    /// Starts from a checkpoint whose preceding segments no longer exist.
    pub(crate) fn from_checkpoint(ends: Checkpoint, cache_bytes_max: usize) -> Self {
        let unseen = (ends.last > ends.purged).then(|| ends.last.map(|id| id.index)).flatten();
        Self { ends, cache_bytes_max, unseen, ..Self::default() }
    }

    /// Returns the index of the first entry, or the next index if the log is empty.
    pub(crate) fn first_index(&self) -> u64 {
        self.next_index() - self.slots.len() as u64
    }

    pub(crate) fn next_index(&self) -> u64 {
        self.ends.last.map_or(0, |last| last.index.saturating_add(1))
    }

    /// Returns the total payload size of all entries.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the indexes missing between the last purged entry and the first entry present.
    pub(crate) fn hole(&self) -> Option<Range<u64>> {
        let from = self.ends.purged.map_or(0, |id| id.index + 1);
        self.unseen.filter(|&upto| upto >= from).map(|_| from..self.first_index())
    }

    /// Checks that `entries` continue the log without a gap and are within the size limit.
    pub(crate) fn check_append(&self, entries: &[Entry]) -> io::Result<()> {
        let mut expected = self.ends.last.map(|last| last.index.saturating_add(1));
        for entry in entries {
            let index = entry.id.index;
            if expected.is_some_and(|expected| expected != index) || index == u64::MAX {
                return Err(invalid(format!(
                    "cannot append entry {} after {}",
                    entry.id,
                    show(self.ends.last)
                )));
            }
            if payload_parts(&entry.payload).1.len() > LOG_PAYLOAD_BYTES_MAX {
                return Err(invalid(format!(
                    "entry {} is larger than {LOG_PAYLOAD_BYTES_MAX} bytes",
                    entry.id
                )));
            }
            expected = Some(index + 1);
        }
        Ok(())
    }

    /// Adds an entry that has passed [`LogIndex::check_append`].
    pub(crate) fn append(&mut self, entry: Entry, sequence: u64, position: Option<LogPlace>) {
        debug_assert!(
            self.check_append(std::slice::from_ref(&entry)).is_ok(),
            "entry {} was not checked",
            entry.id
        );
        let length = payload_parts(&entry.payload).1.len();
        let payload_bytes = u32::try_from(length).unwrap_or(u32::MAX);
        self.slots.push_back(Slot { sequence, term: entry.id.term, payload_bytes, position });
        self.ends.last = Some(entry.id);
        self.bytes += length as u64;
        self.cache_bytes += cached_bytes(&entry);
        self.cache.push_back(entry);
        self.evict();
    }

    /// Removes all entries after `last`.
    pub(crate) fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        if let Some(last) = last
            && let Some(term) = self.term(last.index)
            && term != last.term
        {
            return Err(invalid(format!("cannot truncate after {last}: that entry has term {term}")));
        }
        let mut ends = self.ends;
        ends.truncate_after(last);
        let keep = last.map_or(0, |last| last.index.saturating_add(1));
        if keep >= self.next_index() {
            return Ok(());
        }
        while self.next_index() > keep && self.slots.pop_back().is_some_and(|slot| self.forget(slot)) {
            if let Some(entry) = self.cache.pop_back() {
                self.cache_bytes -= cached_bytes(&entry);
            }
            // Only the index matters inside the loop. The correct id is restored from `ends` below.
            self.ends.last =
                self.ends.last.and_then(|id| Some(LogId { index: id.index.checked_sub(1)?, ..id }));
        }
        debug_assert!(self.cache.len() <= self.slots.len(), "the cache has truncated entries");
        self.ends = ends;
        self.unseen = self.unseen.filter(|_| keep > 0).map(|upto| upto.min(keep.saturating_sub(1)));
        Ok(())
    }

    /// Removes all entries up to and including `upto`.
    pub(crate) fn purge(&mut self, upto: LogId) -> io::Result<()> {
        if self.ends.purged.is_some_and(|purged| upto.index <= purged.index) {
            return Ok(());
        }
        if let Some(term) = self.term(upto.index)
            && term != upto.term
        {
            return Err(invalid(format!("cannot purge up to {upto}: that entry has term {term}")));
        }
        while !self.slots.is_empty() && self.first_index() <= upto.index {
            if let Some(slot) = self.slots.pop_front() {
                self.forget(slot);
            }
        }
        while self.cache.len() > self.slots.len() {
            if let Some(entry) = self.cache.pop_front() {
                self.cache_bytes -= cached_bytes(&entry);
            }
        }
        self.ends.purge(upto);
        self.unseen = self.unseen.filter(|&index| index > upto.index);
        Ok(())
    }

    /// Records where the writer put an entry, unless the entry has been removed in the meantime.
    pub(crate) fn written(&mut self, sequence: u64, index: u64, position: LogPlace) {
        let first = self.first_index();
        let slot = index.checked_sub(first).and_then(|at| self.slots.get_mut(usize::try_from(at).ok()?));
        if let Some(slot) = slot
            && slot.sequence == sequence
        {
            slot.position = Some(position);
        }
    }

    /// Evicts the oldest entries until the cache is within its limit. Unwritten entries are never evicted.
    pub(crate) fn evict(&mut self) {
        while self.cache_bytes > self.cache_bytes_max
            && self.slots.get(self.slots.len() - self.cache.len()).is_some_and(|slot| slot.position.is_some())
            && let Some(entry) = self.cache.pop_front()
        {
            self.cache_bytes -= cached_bytes(&entry);
        }
    }

    /// Returns an entry's slot, along with the entry if it is cached.
    pub(crate) fn get(&self, index: u64) -> Option<(Slot, Option<&Entry>)> {
        let at = usize::try_from(index.checked_sub(self.first_index())?).ok()?;
        let slot = self.slots.get(at)?;
        let uncached = self.slots.len() - self.cache.len();
        Some((*slot, at.checked_sub(uncached).and_then(|at| self.cache.get(at))))
    }

    fn term(&self, index: u64) -> Option<u64> {
        let ends = [self.ends.last, self.ends.purged];
        let end = ends.into_iter().flatten().find(|id| id.index == index);
        end.map(|id| id.term).or_else(|| Some(self.get(index)?.0.term))
    }

    fn forget(&mut self, slot: Slot) -> bool {
        self.bytes -= u64::from(slot.payload_bytes);
        true
    }
}

/// Approximate memory used by a cached entry.
fn cached_bytes(entry: &Entry) -> usize {
    payload_parts(&entry.payload).1.len() + size_of::<Entry>()
}

fn show(id: Option<LogId>) -> String {
    id.map_or_else(|| "the start of the log".into(), |id| id.to_string())
}

fn invalid(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, format!("invalid log operation: {what}"))
}
