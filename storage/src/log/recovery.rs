//! Reads the log back at startup and verifies that everything that was durable is still there.
//!
//! [`scan`] never writes. An invalid record is one of two things:
//!
//! - Corruption, if it lies below the synced watermark of a later record or of the marker, or if a later
//!   segment is in use. The node refuses to start and modifies nothing.
//! - Otherwise, a torn tail. No write there was ever acknowledged, so [`super::repair`] saves a copy and
//!   truncates it.

use super::log_index::LogIndex;
use super::record::{Decoded, Record, RecordError};
use super::segment::{self, SEGMENT_HEADER_BYTES, Segment, SegmentError, highest_synced};
use crate::files::{File, Files, read_exact_at};
use crate::log_place::LogPlace;
use crate::marker::Marker;
use crate::open_error::{OpenError, USE_NEWER_VERSION};
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The result of scanning the log's files.
#[derive(Debug)]
pub(crate) struct Scan {
    pub(crate) log_index: LogIndex,
    /// Segments with records, oldest first. The last is the active segment. Empty for a new log.
    pub(crate) segments: VecDeque<Segment>,
    /// Preallocated, unused segments.
    pub(crate) spares: VecDeque<Segment>,
    /// Segments that were still being created when the process exited. They hold no records.
    pub(crate) unfinished: Vec<PathBuf>,
    /// Offset of the next record in the last segment.
    pub(crate) end: u64,
    /// The decode error and the bytes at `end`, unless they are all zeros.
    pub(crate) torn: Option<(RecordError, Vec<u8>)>,
    /// The log was synced at least up to this position.
    pub(crate) synced_watermark: LogPlace,
    /// Whether the last record is a watermark that covers everything before it.
    pub(crate) ends_synced: bool,
}

/// How a segment's records end.
enum Tail {
    /// With an `End` record: the log continues in the next segment.
    End,
    /// With zeros (`None`) or an invalid record.
    Open(Option<RecordError>),
}

struct Scanner<'a> {
    files: &'a dyn Files,
    dir: &'a Path,
    marker: &'a Marker,
    cache_bytes: usize,
    log_index: Option<LogIndex>,
    synced_watermark: LogPlace,
    ends_synced: bool,
    /// Where the previous segment ended, if one has been read.
    previous_end: Option<LogPlace>,
}

/// Reads the log in `dir` without modifying it.
pub(crate) fn scan(
    files: &dyn Files,
    dir: &Path,
    marker: &Marker,
    cache_bytes: usize,
) -> Result<Scan, OpenError> {
    let mut scanner = Scanner {
        files,
        dir,
        marker,
        cache_bytes,
        log_index: None,
        synced_watermark: LogPlace::default(),
        ends_synced: false,
        previous_end: None,
    };
    let (numbers, unfinished) = scanner.numbers()?;
    let mut scan = Scan {
        log_index: LogIndex::new(cache_bytes),
        segments: VecDeque::new(),
        spares: VecDeque::new(),
        unfinished,
        end: SEGMENT_HEADER_BYTES,
        torn: None,
        synced_watermark: LogPlace::default(),
        ends_synced: false,
    };
    let mut open = None;
    for number in numbers {
        let (mut segment, bytes) = scanner.read(number)?;
        if let Some(tail) = &open {
            Scanner::check_empty(&segment, &bytes, &scan, tail)?;
            scan.spares.push_back(segment);
            continue;
        }
        let (tail, end) = scanner.replay(&mut segment, &bytes)?;
        scan.end = end;
        if let Tail::Open(error) = tail {
            scan.torn = scanner.check_tail(&segment, &bytes, end, error)?;
            open = Some(segment.clone());
        }
        scan.segments.push_back(segment);
    }
    if let (None, Some(last)) = (open, scan.segments.back()) {
        let reason = format!("the log continues in segment {}, which is missing", last.number + 1);
        return Err(OpenError::Damaged { file: last.path.clone(), offset: scan.end, reason });
    }
    scanner.finish(scan)
}

impl Scanner<'_> {
    /// Returns the numbers of the segments to read, and the paths of unfinished segments.
    fn numbers(&self) -> Result<(Vec<u64>, Vec<PathBuf>), OpenError> {
        let Marker { first_segment: first, last_segment: last, .. } = *self.marker;
        let names = match self.files.list(self.dir) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names.map_err(OpenError::io("list", self.dir))?,
        };
        let mut numbers: Vec<u64> = names.iter().filter_map(|name| segment::number(name)).collect();
        let mut unfinished = Vec::new();
        while let Some(&number) = numbers.last()
            && number > last
        {
            let path = self.dir.join(segment::name(number));
            let (_, bytes) = self.load(&path)?;
            let content = bytes.get(SEGMENT_HEADER_BYTES as usize..).unwrap_or_default();
            if number > last + 1 || content.iter().any(|&byte| byte != 0) {
                let reason = format!(
                    "log segment {number} is newer than its marker, which records {last} as the last segment"
                );
                return Err(self.refused(reason));
            }
            unfinished.push(path);
            numbers.pop();
        }
        if last == 0 {
            return Ok((numbers, unfinished));
        }
        if let Some(&number) = numbers.first().filter(|&&number| number < first) {
            let reason = format!(
                "log segment {number} is older than its marker, which records {first} as the first segment"
            );
            return Err(self.refused(reason));
        }
        let from = numbers.first().copied().unwrap_or(last);
        if let Some(missing) = (from..=last).find(|number| !numbers.contains(number)) {
            return Err(self
                .refused(format!("log segment {missing} is missing (expected segments {first} to {last})")));
        }
        Ok((numbers, unfinished))
    }

    fn refused(&self, reason: String) -> OpenError {
        let path = self.dir.parent().unwrap_or(self.dir).to_path_buf();
        let advice = format!(
            "files were deleted or restored from a copy: restore the whole directory as the node left it, or \
             give the node a new id and an empty directory (see {})",
            crate::open_error::RUNBOOK_DIRECTORY
        );
        OpenError::Refused { path, reason, advice }
    }

    /// The error for a missing segment just before `first_left`. Only that segment is reported, because older
    /// ones may be legitimately gone: a purge unlinks the oldest first and may have been interrupted before
    /// it updated the marker.
    fn oldest_missing(&self, first_left: u64, why: &str) -> OpenError {
        let path = self.dir.join(segment::name(first_left.saturating_sub(1)));
        self.refused(format!("log segment {} is missing: {why}", path.display()))
    }

    fn unknown_record(&self, segment: &Segment, offset: u64) -> OpenError {
        let path = segment.path.display();
        self.later_version(format!(
            "the record at offset {offset} of {path} has a kind that this version does not know"
        ))
    }

    fn later_version(&self, reason: String) -> OpenError {
        let path = self.dir.parent().unwrap_or(self.dir).to_path_buf();
        OpenError::Refused { path, reason, advice: USE_NEWER_VERSION.to_owned() }
    }

    /// Opens a file and reads it into memory.
    fn load(&self, path: &Path) -> Result<(Arc<dyn File>, Vec<u8>), OpenError> {
        let file = self.files.open(path).map_err(OpenError::io("open", path))?;
        let length = file.length().map_err(OpenError::io("read", path))?;
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        let bytes = read_exact_at(&*file, 0, length).map_err(OpenError::io("read", path))?;
        Ok((file, bytes))
    }

    /// Opens and reads a segment that must exist.
    fn read(&self, number: u64) -> Result<(Segment, Vec<u8>), OpenError> {
        let path = self.dir.join(segment::name(number));
        let (file, bytes) = self.load(&path)?;
        match Segment::decode(path.clone(), file, number, self.marker.directory_id, &bytes) {
            Ok(segment) => Ok((segment, bytes)),
            Err(e @ SegmentError::Header) => {
                Err(OpenError::Damaged { file: path, offset: 0, reason: e.to_string() })
            }
            Err(e @ SegmentError::Format(_)) => Err(self.later_version(format!("log segment {number}: {e}"))),
            Err(e) => Err(self.refused(format!("log segment {number} does not belong here: {e}"))),
        }
    }

    /// Replays the records of a segment. Returns how they end and at which offset.
    fn replay(&mut self, segment: &mut Segment, bytes: &[u8]) -> Result<(Tail, u64), OpenError> {
        let mut at = SEGMENT_HEADER_BYTES as usize;
        loop {
            let offset = at as u64;
            let rest = bytes.get(at..).unwrap_or_default();
            let decoded = match Record::decode(rest, segment.salt, offset) {
                Ok(decoded) => decoded,
                Err(_) if rest.iter().all(|&byte| byte == 0) => return Ok((Tail::Open(None), offset)),
                // The checksums match, so this is not a torn write.
                Err(RecordError::Unrecognized) => return Err(self.unknown_record(segment, offset)),
                Err(e) => return Ok((Tail::Open(Some(e)), offset)),
            };
            let length = decoded.length;
            let ended = decoded.record == Record::End;
            self.apply(segment, offset, decoded).map_err(|reason| OpenError::Damaged {
                file: segment.path.clone(),
                offset,
                reason,
            })?;
            at += length;
            if ended {
                self.previous_end = Some(LogPlace { segment: segment.number, offset: at as u64 });
                return Self::check_end(segment, bytes, at).map(|()| (Tail::End, at as u64));
            }
        }
    }

    fn check_end(segment: &Segment, bytes: &[u8], at: usize) -> Result<(), OpenError> {
        match bytes[at..].iter().position(|&byte| byte != 0) {
            None => Ok(()),
            Some(more) => {
                let reason = "unexpected data after the segment's end record".into();
                Err(OpenError::Damaged { file: segment.path.clone(), offset: (at + more) as u64, reason })
            }
        }
    }

    /// Applies one record. Fails with a description of the mismatch if it is inconsistent with earlier
    /// records.
    fn apply(&mut self, segment: &mut Segment, offset: u64, decoded: Decoded) -> Result<(), String> {
        let here = LogPlace { segment: segment.number, offset };
        let Decoded { record, synced, .. } = decoded;
        if synced > here || synced < self.synced_watermark {
            return Err(format!("the record claims that the log was synced up to {synced}"));
        }
        self.synced_watermark = synced;
        self.ends_synced = matches!(record, Record::Synced) && synced == here;
        let first_record = offset == SEGMENT_HEADER_BYTES;
        if first_record && synced != here && self.previous_end.is_some_and(|end| end != synced) {
            return Err(format!(
                "the segment does not follow the previous one, which it expects to end at {synced}"
            ));
        }
        let cache_bytes = self.cache_bytes;
        let log_index = match (&mut self.log_index, &record) {
            (Some(log_index), Record::Checkpoint(state)) if log_index.ends == *state => log_index,
            (Some(log_index), _) if !first_record && !matches!(record, Record::Checkpoint(_)) => log_index,
            (none @ None, Record::Checkpoint(state)) if first_record => {
                none.insert(LogIndex::from_checkpoint(*state, cache_bytes))
            }
            _ => return Err("the checkpoint does not match the preceding records".into()),
        };
        match record {
            Record::Entry(entry) => {
                log_index.check_append(std::slice::from_ref(&entry)).map_err(|e| e.to_string())?;
                segment.note_entry(entry.id.index);
                log_index.append(entry, 0, Some(here));
            }
            Record::Vote(vote) => log_index.ends.vote = Some(vote),
            Record::Truncate(last) => log_index.truncate_after(last).map_err(|e| e.to_string())?,
            Record::Purge(upto) => log_index.purge(upto).map_err(|e| e.to_string())?,
            Record::Committed(committed) => log_index.ends.committed = committed,
            Record::Checkpoint(_) | Record::Synced | Record::End => {}
        }
        Ok(())
    }

    /// Checks the tail of the last segment in use, and returns the torn bytes if there are any.
    fn check_tail(
        &self,
        segment: &Segment,
        bytes: &[u8],
        end: u64,
        error: Option<RecordError>,
    ) -> Result<Option<(RecordError, Vec<u8>)>, OpenError> {
        let damaged = |reason| OpenError::Damaged { file: segment.path.clone(), offset: end, reason };
        let here = LogPlace { segment: segment.number, offset: end };
        let what = error.map_or_else(|| "the records end here".to_owned(), |e| e.to_string());
        let at = usize::try_from(end).unwrap_or(usize::MAX);
        if let Some((later, watermark)) =
            highest_synced(bytes, at, segment.salt).filter(|(_, watermark)| *watermark > here)
        {
            return Err(damaged(format!(
                "{what}, but the record at offset {later} shows that the log was synced up to {watermark}"
            )));
        }
        if self.marker.synced > here {
            let watermark = self.marker.synced;
            return Err(damaged(format!(
                "{what}, but the marker shows that the log was synced up to {watermark}"
            )));
        }
        if (bytes.len() as u64) < segment.size {
            return Err(damaged(format!("the file has only {} of {} bytes", bytes.len(), segment.size)));
        }
        if self.log_index.is_none() && segment.number > self.marker.first_segment {
            return Err(self.oldest_missing(segment.number, &what));
        }
        if self.log_index.is_none() && segment.number > 1 {
            return Err(damaged(format!("{what}, and no earlier segment exists")));
        }
        let torn = bytes.get(at..).unwrap_or_default();
        let length = torn.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1);
        Ok(error.map(|e| (e, torn[..length].to_vec())))
    }

    /// Checks that a segment after the active one is an intact, empty spare.
    fn check_empty(segment: &Segment, bytes: &[u8], scan: &Scan, tail: &Segment) -> Result<(), OpenError> {
        let content = bytes.get(SEGMENT_HEADER_BYTES as usize..).unwrap_or_default();
        let length = bytes.len() as u64;
        if length < segment.size {
            let reason = format!("the file has only {length} of {} bytes", segment.size);
            return Err(OpenError::Damaged { file: segment.path.clone(), offset: length, reason });
        }
        if content.iter().all(|&byte| byte == 0) {
            return Ok(());
        }
        let reason =
            format!("the records end here, but the later segment {} is already in use", segment.number);
        Err(OpenError::Damaged { file: tail.path.clone(), offset: scan.end, reason })
    }

    fn finish(mut self, mut scan: Scan) -> Result<Scan, OpenError> {
        scan.synced_watermark = self.synced_watermark.max(self.marker.synced);
        scan.ends_synced = self.ends_synced && scan.torn.is_none();
        if let Some(log_index) = self.log_index.take() {
            scan.log_index = log_index;
        }
        if let (Some(hole), Some(first)) = (scan.log_index.hole(), scan.segments.front()) {
            let reason =
                format!("entries {} to {} are not in any segment", hole.start, hole.end.saturating_sub(1));
            if first.number > self.marker.first_segment {
                return Err(self.oldest_missing(first.number, &reason));
            }
            return Err(OpenError::Damaged {
                file: first.path.clone(),
                offset: SEGMENT_HEADER_BYTES,
                reason,
            });
        }
        Ok(scan)
    }
}
