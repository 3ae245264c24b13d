//! A segment is one file of the log. It starts with a 64-byte header:
//!
//! ```text
//!  0 magic [u8; 8]   8 format u32, zero u32   16 number u64   24 salt u64   32 directory id u128
//! 48 size u64       56 checksum of bytes 0..56 u64
//! ```
//!
//! A segment is allocated at full size, synced along with its directory, and recorded in the marker before it
//! receives a record. A file shorter than `size` must therefore have been truncated by another process.

use super::Entry;
use super::record::{Header, Record, RecordError, u64_at};
use crate::LogId;
use crate::files::{File, Files, read_exact_at};
use crate::log_place::LogPlace;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use twox_hash::XxHash3_64;

/// Size of the segment header, and thus the offset of the first record.
pub(crate) const SEGMENT_HEADER_BYTES: u64 = 64;
/// Format version of segments and their records.
pub(crate) const LOG_FORMAT: u32 = 1;

const MAGIC: [u8; 8] = *b"rnslog\r\n";
const SUFFIX: &str = ".log";

/// An open segment.
#[derive(Debug, Clone)]
pub(crate) struct Segment {
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn File>,
    pub(crate) salt: u64,
    /// Size at creation, in bytes.
    pub(crate) size: u64,
    /// The file is at least this long: its size at first, and the end of its records once it is finished.
    pub(crate) length_min: u64,
    /// Highest entry index ever written to this segment.
    pub(crate) index_max: Option<u64>,
}

/// Why a file is not a valid segment of this log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SegmentError {
    #[error("its header is damaged")]
    Header,
    #[error("it has format {0}, but this version reads {LOG_FORMAT}")]
    Format(u32),
    #[error("it belongs to another data directory")]
    Foreign,
    #[error("it is segment {0} under another name")]
    Name(u64),
}

/// Returns the file name of a segment.
pub(crate) fn name(number: u64) -> String {
    format!("{number:020}{SUFFIX}")
}

/// Parses the segment number from a file name.
pub(crate) fn number(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(SUFFIX)?;
    let number = digits.parse().ok()?;
    (digits.len() == 20 && digits.bytes().all(|b| b.is_ascii_digit())).then_some(number)
}

/// The header fields that identify a segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Identity {
    pub(crate) number: u64,
    pub(crate) salt: u64,
    pub(crate) directory_id: u128,
}

impl Segment {
    /// Creates the file at full size and syncs it. The caller must sync the directory.
    pub(crate) fn create(files: &dyn Files, dir: &Path, identity: Identity, size: u64) -> io::Result<Self> {
        let Identity { number, salt, directory_id } = identity;
        let path = dir.join(name(number));
        let file = files.create(&path)?;
        let mut header = Vec::with_capacity(64);
        header.extend_from_slice(&MAGIC);
        header.extend_from_slice(&LOG_FORMAT.to_le_bytes());
        header.extend_from_slice(&[0; 4]);
        header.extend_from_slice(&number.to_le_bytes());
        header.extend_from_slice(&salt.to_le_bytes());
        header.extend_from_slice(&directory_id.to_le_bytes());
        header.extend_from_slice(&size.to_le_bytes());
        let checksum = XxHash3_64::oneshot(&header);
        header.extend_from_slice(&checksum.to_le_bytes());
        file.allocate(size)?;
        file.write_at(&header, 0)?;
        file.sync()?;
        Ok(Self { number, path, file, salt, size, length_min: size, index_max: None })
    }

    /// Decodes and validates the header of an open file with these contents.
    pub(crate) fn decode(
        path: PathBuf,
        file: Arc<dyn File>,
        number: u64,
        directory_id: u128,
        bytes: &[u8],
    ) -> Result<Self, SegmentError> {
        let header = bytes.get(..64).ok_or(SegmentError::Header)?;
        if header[..8] != MAGIC || XxHash3_64::oneshot(&header[..56]) != u64_at(header, 56) {
            return Err(SegmentError::Header);
        }
        let word = u64_at(header, 8);
        if word != u64::from(LOG_FORMAT) {
            return Err(SegmentError::Format(u32::try_from(word).unwrap_or(u32::MAX)));
        }
        let found_id = u128::from(u64_at(header, 32)) | u128::from(u64_at(header, 40)) << 64;
        if found_id != directory_id {
            return Err(SegmentError::Foreign);
        }
        if u64_at(header, 16) != number {
            return Err(SegmentError::Name(u64_at(header, 16)));
        }
        let (salt, size) = (u64_at(header, 24), u64_at(header, 48));
        Ok(Self { number, path, file, salt, size, length_min: bytes.len() as u64, index_max: None })
    }

    /// Returns whether the file at this segment's path is still the one that was written up to `end`. It compares
    /// the last bytes instead of inode numbers, which some file systems do not keep stable.
    pub(crate) fn is_in_place(&self, files: &dyn Files, directory_id: u128, end: u64) -> io::Result<bool> {
        let found = files.open(&self.path)?;
        if found.length()? < self.length_min {
            return Ok(false);
        }
        let bytes_before = |file: &dyn File, end: u64| {
            read_exact_at(file, end.saturating_sub(SEGMENT_HEADER_BYTES), SEGMENT_HEADER_BYTES as usize)
        };
        let header = bytes_before(&*found, SEGMENT_HEADER_BYTES)?;
        let decoded = Self::decode(self.path.clone(), Arc::clone(&found), self.number, directory_id, &header);
        Ok(decoded.is_ok_and(|decoded| decoded.salt == self.salt)
            && bytes_before(&*found, end)? == bytes_before(&*self.file, end)?)
    }

    /// Records that an entry was written to this segment.
    pub(crate) fn note_entry(&mut self, index: u64) {
        self.index_max = self.index_max.max(Some(index));
    }
}

/// Everything needed to read an entry from disk.
#[derive(Debug, Clone)]
pub(crate) struct EntryLocation {
    pub(crate) id: LogId,
    pub(crate) position: LogPlace,
    pub(crate) length: usize,
    pub(crate) file: Arc<dyn File>,
    pub(crate) salt: u64,
}

impl EntryLocation {
    /// Reads the entry and verifies that it has the expected id.
    pub(crate) fn read(&self, dir: &Path) -> io::Result<Entry> {
        let bytes = read_exact_at(&*self.file, self.position.offset, self.length)
            .map_err(|e| self.damage(dir, e.kind(), &e.to_string()))?;
        let invalid = |e: RecordError| self.damage(dir, io::ErrorKind::InvalidData, &e.to_string());
        match Record::decode(&bytes, self.salt, self.position.offset).map_err(invalid)?.record {
            Record::Entry(entry) if entry.id == self.id => Ok(entry),
            _ => Err(self.damage(dir, io::ErrorKind::InvalidData, "found a different record")),
        }
    }

    fn damage(&self, dir: &Path, kind: io::ErrorKind, reason: &str) -> io::Error {
        let LogPlace { segment, offset } = self.position;
        let file = dir.join(name(segment)).display().to_string();
        io::Error::new(
            kind,
            format!(
                "{file} at offset {offset}, entry {}: {reason}; see {}",
                self.id,
                crate::open_error::RUNBOOK_DAMAGED_LOG
            ),
        )
    }
}

/// Finds the highest synced watermark in any record header from `from` on, trying every aligned offset.
/// Returns the header's offset and the watermark.
pub(crate) fn highest_synced(bytes: &[u8], from: usize, salt: u64) -> Option<(usize, LogPlace)> {
    let mut highest: Option<(usize, LogPlace)> = None;
    for at in (from.next_multiple_of(super::record::ALIGN)..bytes.len()).step_by(super::record::ALIGN) {
        if let Ok(header) = Header::decode(&bytes[at..], salt, at as u64)
            && highest.is_none_or(|(_, position)| position < header.synced)
        {
            highest = Some((at, header.synced));
        }
    }
    highest
}
