//! openraft's log storage over [`Log`].

use super::conversions::{entry, raft_entry};
use super::types::{Batch, RaftEntry, RaftLogId, RaftVote, Types, log_id, raft_log_id, raft_vote, vote};
use crate::api::Metrics;
use crate::local::VoteLatency;
use crate::util::{SlowLog, blocking};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt, TryStreamExt};
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use storage::limits::APPEND_BYTES_MAX;
use storage::log::{Done, Entry, Log, Payload};
use tokio::sync::oneshot;
use tokio::time::Instant;

static WRITES: SlowLog = SlowLog::new("log write");

/// Adapts [`Log`] to openraft. Clones share the same log.
#[derive(Clone)]
pub(crate) struct LogStore {
    log: Arc<dyn Log>,
    appended_bytes: Arc<AtomicU64>,
    metrics: Arc<Metrics>,
    vote_sync: Arc<VoteLatency>,
}

impl LogStore {
    pub(crate) fn new(log: Arc<dyn Log>, metrics: Arc<Metrics>, vote_sync: Arc<VoteLatency>) -> Self {
        let appended_bytes = Arc::new(AtomicU64::new(log.state().bytes));
        Self { log, appended_bytes, metrics, vote_sync }
    }

    /// Returns the payload bytes appended so far, including those in the log at startup.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.appended_bytes.load(Ordering::Relaxed)
    }

    /// Clamps `range` to the entries in the log.
    fn available(&self, range: &impl RangeBounds<u64>) -> Range<u64> {
        let state = self.log.state();
        let first = state.purged.map_or(0, |id| id.index + 1);
        let end = state.last.map_or(0, |id| id.index + 1);
        let wanted = indexes(range);
        wanted.start.max(first)..wanted.end.min(end)
    }

    /// Reads up to `max_bytes` from the start of `range`, from the cache if possible.
    async fn read(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<RaftEntry>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let log = Arc::clone(&self.log);
        let entries = match log.read_cached(range.clone(), max_bytes) {
            Some(entries) => entries,
            None => blocking(move || log.read(range, max_bytes)).await?,
        };
        entries.into_iter().map(raft_entry).collect()
    }

    /// Reads `range` chunk by chunk. It is not clamped: openraft takes a whole range for applied, even entries that
    /// a failed log has refused.
    pub(super) fn entries(&self, range: Range<u64>) -> BoxStream<'static, io::Result<RaftEntry>> {
        let read_next = |(store, mut range): (Self, Range<u64>)| async move {
            if range.is_empty() {
                return io::Result::Ok(None);
            }
            let part = store.read(range.clone(), APPEND_BYTES_MAX).await?;
            range.start += advance(&part, &range)?;
            Ok(Some((stream::iter(part).map(Ok), (store, range))))
        };
        stream::try_unfold((self.clone(), range), read_next).try_flatten().boxed()
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<RaftEntry>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        self.entries(self.available(&range)).try_collect().await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<RaftEntry>> {
        self.read(start..end, APPEND_BYTES_MAX).await
    }

    async fn entries_stream<R>(&mut self, range: R) -> impl Stream<Item = io::Result<RaftEntry>> + Send
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        // openraft collects all of this before it applies any, and a node that is catching up must not load its
        // whole log into memory. So the commands stay in the log, where the state machine reads them.
        self.entries(indexes(&range)).map_ok(|entry| match entry.payload {
            EntryPayload::Normal(_) => RaftEntry { payload: EntryPayload::Normal(Batch::IN_LOG), ..entry },
            _ => entry,
        })
    }

    async fn read_vote(&mut self) -> io::Result<Option<RaftVote>> {
        Ok(self.log.state().vote.map(raft_vote))
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let state = self.log.state();
        Ok(LogState {
            last_purged_log_id: state.purged.map(raft_log_id),
            last_log_id: state.last.map(raft_log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, new: &RaftVote) -> io::Result<()> {
        let (done, durable) = completion();
        let started = Instant::now();
        self.log.save_vote(vote(new), done);
        let saved = durable.await.map_err(io::Error::other)?;
        self.vote_sync.record(started);
        saved
    }

    async fn save_committed(&mut self, committed: Option<RaftLogId>) -> io::Result<()> {
        self.log.save_committed(committed.as_ref().map(log_id));
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<RaftLogId>> {
        Ok(self.log.state().committed.map(raft_log_id))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + Send,
        I::IntoIter: Send,
    {
        let entries = entries.into_iter().map(entry).collect::<io::Result<Vec<_>>>()?;
        let bytes: usize = entries.iter().map(payload_bytes).sum();
        self.appended_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        let metrics = Arc::clone(&self.metrics);
        let begun = Instant::now();
        let done: Done = Box::new(move |result| {
            metrics.log_sync.record(begun.elapsed());
            callback.io_completed(result);
            WRITES.note(format_args!("{bytes} bytes"), &[("write and sync", begun)]);
        });
        self.log.append(entries, done);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<RaftLogId>) -> io::Result<()> {
        // Wait even though log writes are ordered. openraft may install a snapshot next, which goes to a
        // different store, and a crash must not leave that snapshot alongside a conflicting log tail.
        let (done, durable) = completion();
        self.log.truncate_after(last.as_ref().map(log_id), done);
        durable.await.map_err(io::Error::other)?
    }

    async fn purge(&mut self, upto: RaftLogId) -> io::Result<()> {
        // No need to wait, since purging is idempotent. A failed write fails all later ones, so the next
        // append reports it.
        let done: Done = Box::new(|result| {
            if let Err(e) = result {
                tracing::error!("cannot purge the log: {e}");
            }
        });
        self.log.purge(log_id(&upto), done);
        Ok(())
    }
}

fn indexes(range: &impl RangeBounds<u64>) -> Range<u64> {
    let from = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index + 1,
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(index) => index + 1,
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    from..to
}

fn payload_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        Payload::Blank => 0,
        Payload::Commands(bytes) | Payload::Membership(bytes) => bytes.len(),
    }
}

/// Returns a completion callback and a receiver for its result.
fn completion() -> (Done, oneshot::Receiver<io::Result<()>>) {
    let (tx, rx) = oneshot::channel();
    let done: Done = Box::new(move |result| {
        // The receiver is dropped only if openraft's core has shut down.
        let _ = tx.send(result);
    });
    (done, rx)
}

/// Returns the number of entries read. An empty or misaligned read is an error, never the end of the log.
fn advance(part: &[RaftEntry], range: &Range<u64>) -> io::Result<u64> {
    let first = part.first().map(|entry| entry.log_id.index());
    if first == Some(range.start) {
        return u64::try_from(part.len()).map_err(io::Error::other);
    }
    let wrong = format!("the log did not return the requested entry {}", range.start);
    Err(io::Error::new(io::ErrorKind::InvalidData, wrong))
}

#[cfg(test)]
mod tests;
