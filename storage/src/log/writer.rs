//! The log writer: encodes a batch of requests as records, writes them, and syncs once. It is synchronous and
//! has no thread or queue of its own; [`super::FileLog`] drives it.

use super::record::{Checkpoint, Record};
use super::recovery::Scan;
use super::segment::{SEGMENT_HEADER_BYTES, Segment};
use super::segment_files::{LogEnvironment, NeededSegments, SegmentFiles};
use super::{Entry, Payload};
use crate::deliberate_bug::Bug;
use crate::entry::needed_version;
use crate::log_place::LogPlace;
use crate::{ClusterVersion, LogId, Vote};
use std::io;

/// The write buffer is flushed when it reaches this size.
const WRITE_BYTES: usize = 4 << 20;
/// Space reserved in each segment for its `End` record.
const END_BYTES: u64 = 64;
/// Extra space allocated when a segment is enlarged for an oversized record.
const SLACK_BYTES: u64 = 4096;

/// A queued call to the log.
#[derive(Debug)]
pub(crate) enum Operation {
    Append(Vec<Entry>),
    Vote(Vote),
    Truncate(Option<LogId>),
    Purge(LogId),
    /// A rejected call. It is queued so that its error is delivered in call order.
    Refused(io::Error),
    /// Stop writing, and record that everything is durable.
    Close,
}

/// Where an entry was written.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Written {
    pub(crate) sequence: u64,
    pub(crate) index: u64,
    pub(crate) position: LogPlace,
}

/// Appends records to the active segment. After any I/O error it must not be used again.
pub(crate) struct Writer {
    segments: SegmentFiles,
    /// Offset of the next record in the active segment, including buffered records.
    end: u64,
    /// File size of the active segment, in bytes.
    capacity: u64,
    /// The end of the last `Synced` record.
    last_watermark_end: LogPlace,
    /// Encoded records that have not been written yet. They end at `end`.
    buffer: Vec<u8>,
    /// Everything before this position is durable.
    synced: LogPlace,
    /// State of the log after the last record.
    state: Checkpoint,
    /// A lower bound on the cluster version recorded in the marker.
    cluster_version: ClusterVersion,
}

impl Writer {
    /// Resumes where recovery ended. Everything up to there must already be synced.
    pub(crate) fn new(environment: LogEnvironment, scan: &Scan) -> io::Result<Self> {
        let mut writer = Self {
            segments: SegmentFiles::new(environment, scan),
            end: scan.end,
            capacity: 0,
            last_watermark_end: LogPlace::default(),
            buffer: Vec::new(),
            synced: LogPlace::default(),
            state: scan.log_index.ends,
            cluster_version: ClusterVersion::FIRST,
        };
        match writer.segments.current() {
            None => writer.next_segment()?,
            Some(segment) => writer.capacity = segment.file.length()?,
        }
        writer.synced = writer.next_position();
        if scan.ends_synced {
            writer.last_watermark_end = writer.next_position();
        } else {
            writer.write_watermark()?;
        }
        Ok(writer)
    }

    /// Returns the segments activated since the last call, for readers.
    pub(crate) fn take_opened(&mut self) -> Vec<Segment> {
        self.segments.take_opened()
    }

    /// See [`SegmentFiles::needed`].
    pub(crate) fn needed(&self) -> NeededSegments {
        self.segments.needed(self.synced)
    }

    /// Writes and syncs a batch. Returns the positions of its entries.
    pub(crate) fn write(
        &mut self,
        batch: &[(u64, &Operation)],
        committed: Option<LogId>,
    ) -> io::Result<Vec<Written>> {
        let mut written = Vec::new();
        for (sequence, operation) in batch {
            match operation {
                Operation::Append(entries) => {
                    self.note_cluster_version(entries)?;
                    for entry in entries {
                        let position = self.put(&Record::Entry(entry.clone()))?;
                        written.push(Written { sequence: *sequence, index: entry.id.index, position });
                    }
                }
                Operation::Vote(vote) => {
                    self.put(&Record::Vote(*vote))?;
                }
                Operation::Truncate(last) => {
                    self.put(&Record::Truncate(*last))?;
                }
                Operation::Purge(upto) => {
                    self.put(&Record::Purge(*upto))?;
                    self.put(&Record::Checkpoint(self.state))?;
                }
                Operation::Refused(_) | Operation::Close => {}
            }
        }
        self.write_committed(committed)?;
        if Bug::SkippedVoteSync.is_on()
            && batch.iter().all(|(_, operation)| matches!(operation, Operation::Vote(_)))
        {
            return Ok(written);
        }
        if self.synced != self.next_position() {
            self.sync()?;
        }
        Ok(written)
    }

    /// Housekeeping after a batch is acknowledged: unlinks purged segments and preallocates the next one.
    /// Returns the numbers of the unlinked segments.
    pub(crate) fn tidy(&mut self) -> io::Result<Vec<u64>> {
        let mut dropped = Vec::new();
        // Earlier segments must stay until the active segment has its checkpoint.
        if self.end > SEGMENT_HEADER_BYTES {
            let purged = self.state.purged.map(|id| id.index);
            dropped = self.segments.drop_purged(purged, self.synced)?;
        }
        if self.end > self.capacity / 2 {
            self.segments.preallocate(self.synced)?;
        }
        Ok(dropped)
    }

    /// Writes the commit index without syncing. The record is safe from a process kill immediately, and from
    /// a power loss once the kernel has written it back. Correctness does not depend on it.
    pub(crate) fn write_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        if committed != self.state.committed {
            self.put(&Record::Committed(committed))?;
        }
        self.flush()
    }

    /// Writes a `Synced` record, without syncing, so that recovery knows how much of the log must be intact.
    pub(crate) fn write_watermark(&mut self) -> io::Result<()> {
        if self.end > SEGMENT_HEADER_BYTES && self.last_watermark_end != self.next_position() {
            self.put(&Record::Synced)?;
            self.last_watermark_end = self.next_position();
        }
        self.flush()
    }

    /// Syncs the log and records the final watermark in the marker.
    pub(crate) fn close(&mut self) -> io::Result<()> {
        self.write_watermark()?;
        self.sync()?;
        self.segments.save_watermark(self.synced)
    }

    /// Raises the marker's cluster version to cover `entries`, so that a build that cannot read them finds
    /// out before it opens the directory.
    fn note_cluster_version(&mut self, entries: &[Entry]) -> io::Result<()> {
        let needed = entries.iter().map(|entry| match &entry.payload {
            Payload::Commands(bytes) => needed_version(bytes),
            Payload::Blank | Payload::Membership(_) => ClusterVersion::FIRST,
        });
        let needed = needed.max().unwrap_or_default();
        if needed > self.cluster_version {
            self.segments.note_cluster_version(needed)?;
            self.cluster_version = needed;
        }
        Ok(())
    }

    /// Returns the position of the next record.
    fn next_position(&self) -> LogPlace {
        let segment = self.segments.current().map_or(0, |segment| segment.number);
        LogPlace { segment, offset: self.end }
    }

    /// Buffers a record, rolling over to a new segment if it does not fit.
    fn put(&mut self, record: &Record) -> io::Result<LogPlace> {
        if self.end == SEGMENT_HEADER_BYTES {
            self.encode(&Record::Checkpoint(self.state))?;
        }
        let length = record.length() as u64;
        let empty = self.end <= SEGMENT_HEADER_BYTES + Record::Checkpoint(self.state).length() as u64;
        if self.end + length + END_BYTES > self.capacity {
            if !empty {
                self.roll()?;
            }
            self.enlarge(length)?;
        }
        let position = self.next_position();
        self.encode(record)?;
        match record {
            Record::Entry(entry) => {
                self.state.last = Some(entry.id);
                if let Some(segment) = self.segments.current_mut() {
                    segment.note_entry(entry.id.index);
                }
            }
            Record::Vote(vote) => self.state.vote = Some(*vote),
            Record::Truncate(last) => self.state.truncate_after(*last),
            Record::Purge(upto) => self.state.purge(*upto),
            Record::Committed(committed) => self.state.committed = *committed,
            Record::Checkpoint(_) | Record::Synced | Record::End => {}
        }
        if self.buffer.len() >= WRITE_BYTES {
            self.flush()?;
        }
        Ok(position)
    }

    fn encode(&mut self, record: &Record) -> io::Result<()> {
        let segment = self.segments.current().ok_or_else(|| io::Error::other("the log has no segment"))?;
        let before = self.buffer.len();
        record.encode(segment.salt, self.end, self.synced, &mut self.buffer);
        debug_assert_eq!(self.buffer.len() - before, record.length(), "space is reserved by this length");
        self.end += (self.buffer.len() - before) as u64;
        Ok(())
    }

    /// Grows the segment to fit a record that is too large for the nominal size.
    fn enlarge(&mut self, record_bytes: u64) -> io::Result<()> {
        let needed = self.end + record_bytes + END_BYTES;
        if let Some(segment) = self.segments.current().filter(|_| needed > self.capacity) {
            segment.file.allocate(needed + SLACK_BYTES)?;
            self.capacity = needed + SLACK_BYTES;
        }
        Ok(())
    }

    /// Ends and syncs the active segment, then continues in the next one.
    fn roll(&mut self) -> io::Result<()> {
        self.segments.ensure_spare(self.synced)?;
        self.encode(&Record::End)?;
        self.flush()?;
        self.sync()?;
        if let Some(segment) = self.segments.current_mut()
            && self.capacity > self.end
        {
            segment.length_min = self.end;
            segment.file.set_length(self.end)?;
        }
        self.next_segment()?;
        self.encode(&Record::Checkpoint(self.state))
    }

    fn next_segment(&mut self) -> io::Result<()> {
        if let Some(segment) = self.segments.start_next(self.synced)? {
            self.capacity = segment.file.length()?;
        }
        self.end = SEGMENT_HEADER_BYTES;
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        debug_assert!(self.segments.current().is_some(), "buffered records would be lost");
        if let Some(segment) = self.segments.current() {
            segment.file.write_at(&self.buffer, self.end - self.buffer.len() as u64)?;
        }
        self.buffer.clear();
        self.buffer.shrink_to(WRITE_BYTES);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        debug_assert!(self.segments.current().is_some(), "there is no segment to sync");
        debug_assert!(self.buffer.is_empty(), "unwritten records would count as synced");
        if let Some(segment) = self.segments.current() {
            segment
                .file
                .sync()
                .or_else(|error| if Bug::IgnoredSyncError.is_on() { Ok(()) } else { Err(error) })?;
        }
        self.synced = self.next_position();
        Ok(())
    }
}
