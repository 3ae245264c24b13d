//! State shared between the log's callers and its writer, behind a single lock.

use super::log_index::LogIndex;
use super::segment::{EntryLocation, Segment};
use super::writer::Operation;
use super::{Done, Entry, LogState};
use crate::LogId;
use crate::files::File;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::thread::ThreadId;
use tokio::time::Instant;

/// The callers' view of the log, and the write queue. The lock is held only briefly, never across disk I/O.
pub(crate) struct SharedLogState {
    pub(crate) log_index: LogIndex,
    /// File and salt of each segment.
    pub(crate) files: BTreeMap<u64, (Arc<dyn File>, u64)>,
    pub(crate) queue: VecDeque<Request>,
    /// Submission times of the requests that the writer is processing.
    pub(crate) in_flight: VecDeque<Instant>,
    /// Sequence number of the last write call.
    pub(crate) sequence: u64,
    pub(crate) closing: bool,
    /// Whether the commit index has changed since the writer took its last batch.
    pub(crate) has_new_commit: bool,
    /// The error that made the log unwritable.
    pub(crate) failed: Option<(io::ErrorKind, String)>,
    pub(crate) writer_thread: Option<ThreadId>,
}

pub(crate) struct Request {
    pub(crate) sequence: u64,
    pub(crate) operation: Operation,
    pub(crate) done: Done,
    pub(crate) since: Instant,
}

/// A cached entry, or the location to read it from.
pub(crate) enum EntrySource {
    Cached(Entry),
    OnDisk(EntryLocation),
}

impl EntrySource {
    /// Returns the entry, reading it from disk if necessary.
    pub(crate) fn read(self, dir: &Path) -> io::Result<Entry> {
        match self {
            Self::Cached(entry) => Ok(entry),
            Self::OnDisk(location) => location.read(dir),
        }
    }

    /// Returns the entry if it is cached.
    pub(crate) fn cached(self) -> Option<Entry> {
        match self {
            Self::Cached(entry) => Some(entry),
            Self::OnDisk(_) => None,
        }
    }
}

impl SharedLogState {
    pub(crate) fn new(log_index: LogIndex) -> Self {
        Self {
            log_index,
            files: BTreeMap::new(),
            queue: VecDeque::new(),
            in_flight: VecDeque::new(),
            sequence: 0,
            closing: false,
            has_new_commit: false,
            failed: None,
            writer_thread: None,
        }
    }

    pub(crate) fn open_files(&mut self, opened: Vec<Segment>) {
        for segment in opened {
            self.files.insert(segment.number, (segment.file, segment.salt));
        }
    }

    pub(crate) fn log_state(&self) -> LogState {
        let ends = self.log_index.ends;
        let bytes = self.log_index.bytes();
        LogState { purged: ends.purged, last: ends.last, committed: ends.committed, vote: ends.vote, bytes }
    }

    pub(crate) fn failure(&self) -> Option<io::Error> {
        let (kind, reason) = self.failed.as_ref()?;
        Some(io::Error::new(*kind, format!("the log is no longer writable: {reason}")))
    }

    /// Returns the submission time of the oldest write that is not yet durable.
    pub(crate) fn oldest(&self) -> Option<Instant> {
        self.in_flight.front().copied().or_else(|| Some(self.queue.front()?.since))
    }

    /// Drains the queue into a batch for the writer.
    pub(crate) fn take(&mut self) -> Batch {
        let requests: Vec<Request> = self.queue.drain(..).collect();
        self.has_new_commit = false;
        self.in_flight = requests.iter().map(|request| request.since).collect();
        Batch { requests, committed: self.log_index.ends.committed, failure: self.failure() }
    }

    /// Locates the entries in a range. The result is a consistent view that later calls do not affect.
    pub(crate) fn find(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<EntrySource>> {
        let present = self.log_index.first_index()..self.log_index.next_index();
        if range.is_empty() {
            return Ok(Vec::new());
        }
        if range.start < present.start || range.end > present.end {
            let what = format!("requested entries {range:?}, but the log holds {present:?}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
        }
        let mut found = Vec::new();
        let mut bytes = 0_usize;
        for index in range {
            let missing = || io::Error::other(format!("entry {index} is neither in memory nor on disk"));
            let (slot, cached) = self.log_index.get(index).ok_or_else(missing)?;
            bytes = bytes.saturating_add(slot.payload_bytes as usize);
            if bytes > max_bytes && !found.is_empty() {
                break;
            }
            if let Some(entry) = cached {
                found.push(EntrySource::Cached(entry.clone()));
                continue;
            }
            let position = slot.position.ok_or_else(missing)?;
            let (file, salt) = self.files.get(&position.segment).ok_or_else(missing)?;
            let id = LogId { term: slot.term, index };
            let length = slot.record_bytes();
            found.push(EntrySource::OnDisk(EntryLocation {
                id,
                position,
                length,
                file: Arc::clone(file),
                salt: *salt,
            }));
        }
        Ok(found)
    }
}

/// Requests that the writer executes with a single sync.
pub(crate) struct Batch {
    pub(crate) requests: Vec<Request>,
    /// The commit index when the batch was taken.
    pub(crate) committed: Option<LogId>,
    pub(crate) failure: Option<io::Error>,
}

impl Batch {
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.requests.len()
    }
}
