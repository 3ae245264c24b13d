//! A sled database that holds one snapshot. This is the only module that calls sled.

use super::guard::{Failed, guarded};
use crate::snapshots::SnapshotError;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// sled's segment size. A value or page larger than a quarter of this goes to a separate file that sled never
/// syncs. The largest page (17 chunks before it splits, 1.1 MiB) stays below that. Larger segments cost
/// memory, because sled allocates several buffers of this size.
const SEGMENT_BYTES: usize = 8 << 20;

/// Size of sled's page cache. A small cache is enough, because a snapshot is written and read sequentially,
/// once.
const CACHE_BYTES: u64 = 4 << 20;

/// Retry count and interval for a held lock, 1 s in total. sled's background threads may hold the file
/// briefly after a database is closed.
const LOCK_TRIES: u32 = 20;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// An open database.
#[derive(Debug)]
pub(super) struct Database {
    directory: PathBuf,
    /// `None` only during drop.
    sled: Option<sled::Db>,
    /// sled's data file, kept open for syncing because sled's flush does not sync it (see
    /// `docs/design/storage.md`).
    data: File,
}

impl Database {
    /// Opens the database in `directory`, creating it if necessary.
    pub(super) fn open(directory: &Path) -> Result<Self, SnapshotError> {
        let config = sled::Config::new()
            .path(directory)
            .segment_size(SEGMENT_BYTES)
            .mode(sled::Mode::LowSpace)
            .cache_capacity(CACHE_BYTES)
            .flush_every_ms(None);
        let sled = retry_locked(directory, || {
            guarded(|| config.open()).map_err(|failed| sled_error("open the snapshot", directory, failed))
        })?;
        let data = File::open(directory.join("db"));
        let data = data.map_err(|source| io_error("open the snapshot's data file", directory, source))?;
        Ok(Self { directory: directory.to_owned(), sled: Some(sled), data })
    }

    pub(super) fn put(&self, key: &[u8], value: Vec<u8>) -> Result<(), SnapshotError> {
        self.call("write the snapshot", |sled| sled.insert(key, value).map(|_| ()))
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<sled::IVec>, SnapshotError> {
        self.call("read the snapshot", |sled| sled.get(key))
    }

    /// Returns the number of stored values.
    pub(super) fn count(&self) -> Result<usize, SnapshotError> {
        self.call("count the snapshot's chunks", |sled| {
            sled.iter().keys().try_fold(0, |count, key| key.map(|_| count + 1))
        })
    }

    /// Makes all stored values durable.
    pub(super) fn sync(&self) -> Result<(), SnapshotError> {
        self.call("flush the snapshot", |sled| sled.flush().map(|_| ()))?;
        self.data.sync_data().map_err(|source| io_error("sync the snapshot", &self.directory, source))
    }

    fn call<T>(
        &self,
        attempt: &'static str,
        call: impl FnOnce(&sled::Db) -> sled::Result<T>,
    ) -> Result<T, SnapshotError> {
        let Some(sled) = &self.sled else {
            let source = io::Error::other("the database is closed");
            return Err(io_error(attempt, &self.directory, source));
        };
        guarded(|| call(sled)).map_err(|failed| sled_error(attempt, &self.directory, failed))
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        // sled flushes when it is dropped, so this may panic like any other call.
        let sled = self.sled.take();
        let dropped = guarded(|| {
            drop(sled);
            Ok(())
        });
        if let Err(failed) = dropped {
            let error = sled_error("close the snapshot", &self.directory, failed);
            tracing::warn!("{error}");
        }
    }
}

/// Retries `attempt` for up to a second while a lock is held.
pub(super) fn retry_locked<T>(
    directory: &Path,
    mut attempt: impl FnMut() -> Result<T, SnapshotError>,
) -> Result<T, SnapshotError> {
    for _ in 0..LOCK_TRIES {
        match attempt() {
            Err(SnapshotError::Locked { .. }) => pause(),
            other => return other,
        }
    }
    Err(SnapshotError::Locked { directory: directory.to_owned() })
}

#[allow(
    clippy::disallowed_methods,
    reason = "a file lock cannot be awaited, and callers are allowed to block"
)]
fn pause() {
    std::thread::sleep(LOCK_PAUSE);
}

fn sled_error(attempt: &'static str, directory: &Path, failed: Failed) -> SnapshotError {
    let damaged = |reason: String| SnapshotError::Damaged { directory: directory.to_owned(), reason };
    match failed {
        Failed::Panicked(message) => damaged(format!("sled panicked while trying to {attempt}: {message}")),
        Failed::Error(sled::Error::Io(source))
            if source.to_string().starts_with("could not acquire lock") =>
        {
            SnapshotError::Locked { directory: directory.to_owned() }
        }
        Failed::Error(sled::Error::Io(source)) => io_error(attempt, directory, source),
        Failed::Error(error) => damaged(format!("sled failed to {attempt}: {error}")),
    }
}

pub(super) fn io_error(attempt: &'static str, directory: &Path, source: io::Error) -> SnapshotError {
    SnapshotError::Io { attempt, directory: directory.to_owned(), source }
}
