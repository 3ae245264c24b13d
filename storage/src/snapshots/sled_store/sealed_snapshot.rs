//! One complete snapshot on disk.

use super::database::Database;
use super::directories;
use super::record::{POINTER_KEY, Pointer, chunk_key, decode_checked, decode_chunk};
use super::seal::{Seal, Stamp, stamp};
use crate::files::is_gone;
use crate::snapshots::{SnapshotError, SnapshotReader};
use bytes::Bytes;
use parking_lot::Mutex;
use std::io;
use std::path::{Path, PathBuf};
use twox_hash::XxHash3_128;

/// A sealed snapshot. Its database is open only while it is being read.
#[derive(Debug)]
pub(super) struct SealedSnapshot {
    pub(super) directory: PathBuf,
    /// Increases with each snapshot started. Of two snapshots with the same log id, the higher sequence wins.
    pub(super) sequence: u64,
    pub(super) pointer: Pointer,
    reader: Mutex<Reader>,
    /// The files as they were when they last matched the seal.
    verified: Mutex<Stamp>,
}

#[derive(Debug)]
enum Reader {
    Closed,
    Open(Database),
}

impl SealedSnapshot {
    /// Wraps a snapshot that was just sealed.
    pub(super) fn new(directory: PathBuf, sequence: u64, pointer: Pointer) -> Self {
        let verified = Mutex::new(stamp(&directory).unwrap_or_default());
        Self { directory, sequence, pointer, reader: Mutex::new(Reader::Closed), verified }
    }

    /// Loads an existing snapshot: verifies its seal and reads its pointer record.
    pub(super) fn open(directory: PathBuf, sequence: u64) -> Result<Self, SnapshotError> {
        Seal::check(&directory)?;
        let pointer = read_pointer(&Database::open(&directory)?, &directory)?;
        Ok(Self::new(directory, sequence, pointer))
    }

    /// Returns whether a file was deleted or changed. Reads the files only if they have been touched.
    pub(super) fn is_lost(&self) -> bool {
        let check = || {
            let now = stamp(&self.directory)?;
            let mut verified = self.verified.lock();
            if now != *verified && Seal::is_broken(&self.directory)? {
                return Ok(true);
            }
            *verified = now;
            Ok(false)
        };
        // sled may remove a temporary file between the listing and the read, so a missing file needs a second look.
        check().or_else(|_| check()).unwrap_or_else(|error: io::Error| is_gone(&error))
    }

    /// Deletes the snapshot, which must have no readers left.
    pub(super) fn remove(&self) -> Result<(), SnapshotError> {
        *self.reader.lock() = Reader::Closed;
        directories::remove(&self.directory)
    }
}

impl SnapshotReader for SealedSnapshot {
    /// Reading past the last chunk closes the database.
    fn chunk(&self, number: u32) -> io::Result<Option<Bytes>> {
        let mut reader = self.reader.lock();
        if number >= self.pointer.chunks {
            *reader = Reader::Closed;
            return Ok(None);
        }
        if let Reader::Open(database) = &*reader {
            return Ok(Some(read_chunk(database, &self.directory, number)?));
        }
        Seal::check(&self.directory)?;
        let database = Database::open(&self.directory)?;
        let chunk = read_chunk(&database, &self.directory, number)?;
        *reader = Reader::Open(database);
        Ok(Some(chunk))
    }
}

/// Reads the whole snapshot back and verifies it against `pointer`.
pub(super) fn read_back(
    database: &Database,
    directory: &Path,
    pointer: &Pointer,
) -> Result<(), SnapshotError> {
    let damaged = |reason| SnapshotError::Damaged { directory: directory.to_owned(), reason };
    if read_pointer(database, directory)? != *pointer {
        return Err(damaged("the pointer record differs from the one written".to_owned()));
    }
    let mut hasher = XxHash3_128::new();
    for number in 0..pointer.chunks {
        hasher.write(&read_chunk(database, directory, number)?);
    }
    if hasher.finish_128() != pointer.hash {
        return Err(damaged("the hash over all chunks does not match".to_owned()));
    }
    let expected = usize::try_from(pointer.chunks).unwrap_or(usize::MAX).saturating_add(1);
    let found = database.count()?;
    if found != expected {
        return Err(damaged(format!("expected {expected} records, found {found}")));
    }
    Ok(())
}

fn read_pointer(database: &Database, directory: &Path) -> Result<Pointer, SnapshotError> {
    let damaged = |reason| SnapshotError::Damaged { directory: directory.to_owned(), reason };
    let value = database.get(POINTER_KEY)?;
    let value = value.ok_or_else(|| damaged("the pointer record is missing".to_owned()))?;
    decode_checked("pointer record", &value).map_err(damaged)
}

fn read_chunk(database: &Database, directory: &Path, number: u32) -> Result<Bytes, SnapshotError> {
    let damaged = |reason| SnapshotError::Damaged { directory: directory.to_owned(), reason };
    let value = database.get(&chunk_key(number))?;
    let value = value.ok_or_else(|| damaged(format!("chunk {number} is missing")))?;
    decode_chunk(number, &value).map(Bytes::copy_from_slice).map_err(damaged)
}
