//! Writes a snapshot: stores the chunks and the pointer record, verifies them by reading back, and seals the
//! files.

use super::StoreInner;
use super::database::{Database, io_error};
use super::directories;
use super::record::{POINTER_KEY, Pointer, chunk_key, encode_checked, encode_chunk};
use super::seal::{Seal, sync_files};
use super::sealed_snapshot::{SealedSnapshot, read_back};
use crate::snapshots::{SnapshotError, SnapshotMeta, SnapshotWriter, check_chunk_size};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use twox_hash::XxHash3_128;

/// Maximum number of open, read and close cycles to wait for a finished database's files to stop changing.
/// sled does housekeeping when it reopens a database; four cycles are enough in practice.
const SETTLE_ROUNDS_MAX: u32 = 10;

pub(super) struct Writer {
    shared: Arc<StoreInner>,
    directory: PathBuf,
    sequence: u64,
    meta: SnapshotMeta,
    chunks: u32,
    bytes: u64,
    hasher: XxHash3_128,
    /// `None` after the snapshot is finished or a write has failed.
    database: Option<Database>,
}

impl Writer {
    pub(super) fn begin(
        shared: Arc<StoreInner>,
        sequence: u64,
        meta: SnapshotMeta,
    ) -> Result<Self, SnapshotError> {
        // sled starts its threads once, at its first write, and waits for good if none of them started.
        let thread = std::thread::Builder::new().spawn(|| ());
        thread.map_err(|source| io_error("start a thread for the snapshot", &shared.directory, source))?;
        let mut writer = Self {
            directory: directories::unfinished(&shared.directory, sequence),
            shared,
            sequence,
            meta,
            chunks: 0,
            bytes: 0,
            hasher: XxHash3_128::new(),
            database: None,
        };
        // From here on, dropping the writer removes the directory.
        writer.database = Some(Database::open(&writer.directory)?);
        Ok(writer)
    }

    fn finish(&mut self) -> Result<Pointer, SnapshotError> {
        let Some(database) = self.database.take() else {
            let source = io::Error::other("an earlier write failed");
            return Err(io_error("finish the snapshot", &self.directory, source));
        };
        // The pointer vouches for the chunks, so they must be durable first.
        database.sync()?;
        let pointer = Pointer {
            meta: self.meta.clone(),
            chunks: self.chunks,
            bytes: self.bytes,
            hash: self.hasher.finish_128(),
        };
        let record = encode_checked("pointer record", &pointer).map_err(|reason| {
            io_error("write the pointer record", &self.directory, io::Error::other(reason))
        })?;
        database.put(POINTER_KEY, record)?;
        database.sync()?;
        drop(database);
        reopen_until_stable(&self.directory, &pointer)?.write(&self.directory)?;
        Ok(pointer)
    }
}

impl SnapshotWriter for Writer {
    fn chunk(&mut self, bytes: &[u8]) -> io::Result<()> {
        check_chunk_size(bytes)?;
        let next = self.chunks.checked_add(1).ok_or_else(|| io::Error::other("too many chunks"))?;
        let Some(database) = &self.database else {
            return Err(io::Error::other("an earlier write of this snapshot failed"));
        };
        let put = database.put(&chunk_key(self.chunks), encode_chunk(self.chunks, bytes));
        if let Err(error) = put {
            self.database = None;
            return Err(error.into());
        }
        self.hasher.write(bytes);
        self.chunks = next;
        self.bytes += bytes.len() as u64;
        Ok(())
    }

    fn commit(mut self: Box<Self>) -> io::Result<()> {
        let pointer = self.finish()?;
        let finished = directories::finish(&self.directory)?;
        self.shared.prune(Some(SealedSnapshot::new(finished, self.sequence, pointer)));
        Ok(())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.database = None;
        if matches!(self.directory.try_exists(), Ok(false)) {
            return; // Already committed and renamed.
        }
        if let Err(error) = directories::remove(&self.directory) {
            tracing::warn!("{error}; will retry at the next startup");
        }
    }
}

/// Opens, reads back and closes the database until doing so no longer changes its files. The resulting seal
/// then stays valid no matter when a later reader is interrupted. This also ensures that a snapshot is
/// committed only after it has been read in full.
fn reopen_until_stable(directory: &Path, pointer: &Pointer) -> Result<Seal, SnapshotError> {
    let mut before = None;
    for _ in 0..SETTLE_ROUNDS_MAX {
        let database = Database::open(directory)?;
        read_back(&database, directory, pointer)?;
        drop(database);
        let now = Seal::of(directory)?;
        if before.as_ref() == Some(&now) {
            sync_files(directory)?;
            return Ok(now);
        }
        before = Some(now);
    }
    let source = io::Error::other("sled keeps modifying the files on read");
    Err(io_error("seal the snapshot", directory, source))
}
