//! An in-memory log that outlives its node, so that a test can restart the node.

use crate::log::{Done, Entry, Log, LogState, Payload};
use crate::{LogId, Vote};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::time::Duration;
use tokio::runtime::Handle;

/// An in-memory log whose writes complete immediately unless it is stalled with [`MemoryLog::hang`].
#[derive(Default)]
pub struct MemoryLog {
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    entries: BTreeMap<u64, Entry>,
    purged: Option<LogId>,
    committed: Option<LogId>,
    vote: Option<Vote>,
    /// While stalled: when the stall began, and the pending callbacks.
    waiting: Option<(tokio::time::Instant, Vec<Done>)>,
    /// The runtime whose clock measures the stall. Kept because that clock may be paused and the watchdog
    /// polls from another thread.
    clock: Option<Handle>,
    stall_age: Duration,
    reads_fail: bool,
    has_failed: bool,
}

impl MemoryLog {
    /// `true` stalls all subsequent writes; `false` resumes and completes the pending ones.
    pub fn hang(&self, hang: bool) {
        let mut inner = self.inner.lock();
        if hang {
            inner.clock = Handle::try_current().ok();
            inner.waiting.get_or_insert_with(|| (tokio::time::Instant::now(), Vec::new()));
        } else if let Some((_, waiting)) = inner.waiting.take() {
            drop(inner);
            for done in waiting {
                done(Ok(()));
            }
        }
    }

    /// Makes the current stall count as this much older, so that a test need not wait for the watchdog's thread.
    pub fn age_stall(&self, by: Duration) {
        self.inner.lock().stall_age += by;
    }

    /// Makes all subsequent reads fail.
    pub fn fail_reads(&self) {
        self.inner.lock().reads_fail = true;
    }

    /// Reports a failure that no caller has met, as after an error in housekeeping.
    pub fn fail_while_idle(&self) {
        self.inner.lock().has_failed = true;
    }

    fn done(&self, mut inner: parking_lot::MutexGuard<'_, Inner>, done: Done) {
        if let Some((_, waiting)) = &mut inner.waiting {
            waiting.push(done);
            return;
        }
        drop(inner);
        done(Ok(()));
    }
}

fn bytes(entry: &Entry) -> usize {
    match &entry.payload {
        Payload::Blank => 0,
        Payload::Commands(bytes) | Payload::Membership(bytes) => bytes.len(),
    }
}

impl Log for MemoryLog {
    fn state(&self) -> LogState {
        let inner = self.inner.lock();
        LogState {
            purged: inner.purged,
            last: inner.entries.last_key_value().map(|(_, e)| e.id).or(inner.purged),
            committed: inner.committed,
            vote: inner.vote,
            bytes: inner.entries.values().map(|e| bytes(e) as u64).sum(),
        }
    }

    fn append(&self, entries: Vec<Entry>, done: Done) {
        let mut inner = self.inner.lock();
        for entry in entries {
            let last = inner.entries.last_key_value().map(|(i, _)| *i).or(inner.purged.map(|id| id.index));
            // openraft's test suite may start an empty log at any index.
            assert!(last.is_none_or(|i| entry.id.index == i + 1), "gap in the log before {}", entry.id);
            inner.entries.insert(entry.id.index, entry);
        }
        self.done(inner, done);
    }

    fn save_vote(&self, vote: Vote, done: Done) {
        let mut inner = self.inner.lock();
        inner.vote = Some(vote);
        self.done(inner, done);
    }

    fn save_committed(&self, committed: Option<LogId>) {
        self.inner.lock().committed = committed;
    }

    fn truncate_after(&self, last: Option<LogId>, done: Done) {
        let mut inner = self.inner.lock();
        inner.entries.split_off(&last.map_or(0, |id| id.index + 1));
        self.done(inner, done);
    }

    fn purge(&self, upto: LogId, done: Done) {
        let mut inner = self.inner.lock();
        inner.entries = inner.entries.split_off(&(upto.index + 1));
        inner.purged = inner.purged.max(Some(upto));
        self.done(inner, done);
    }

    fn read(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<Entry>> {
        let inner = self.inner.lock();
        if inner.reads_fail {
            return Err(io::Error::other("reads fail"));
        }
        let mut entries = Vec::new();
        let mut total = 0;
        for index in range {
            let entry = inner
                .entries
                .get(&index)
                .ok_or_else(|| io::Error::other(format!("entry {index} is not in the log")))?;
            total += bytes(entry);
            if !entries.is_empty() && total > max_bytes {
                break;
            }
            entries.push(entry.clone());
        }
        Ok(entries)
    }

    fn oldest_wait(&self) -> Option<Duration> {
        let inner = self.inner.lock();
        let (since, waiting) = inner.waiting.as_ref()?;
        let _clock = inner.clock.as_ref().map(Handle::enter);
        (!waiting.is_empty()).then(|| since.elapsed() + inner.stall_age)
    }

    fn failure(&self) -> Option<io::Error> {
        self.inner.lock().has_failed.then(|| io::Error::other("the log is no longer writable"))
    }

    fn close(&self) {}
}
