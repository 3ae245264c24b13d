//! Snapshots of the full state at a log id. [`Snapshots`] is the interface that consensus uses.
//! [`SledSnapshots`] stores them on disk, and [`MemorySnapshots`] in memory for tests and simulations.

mod error;
mod memory;
pub mod sled_store;

pub use error::{RUNBOOK, SnapshotError};
pub use memory::MemorySnapshots;
pub use sled_store::SledSnapshots;

use crate::{ClusterVersion, LogId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;

/// Maximum chunk size in bytes. sled stores larger values in files that it never syncs.
pub const CHUNK_BYTES_MAX: usize = crate::limits::SNAPSHOT_CHUNK_BYTES_MAX;

/// Number of complete snapshots to retain.
pub const KEPT_MAX: usize = 2;

/// Snapshot metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// Last entry included in the snapshot.
    pub last: LogId,
    /// The membership at that entry, encoded by the consensus crate.
    pub membership: Bytes,
    /// Hash of the state (see `RouteInfo`).
    pub state_hash: u128,
    /// Creation time in milliseconds since the Unix epoch. For display only.
    pub unix_ms: u64,
}

/// A store that retains the two newest snapshots, ordered by log id. A new snapshot with the same log id
/// replaces the existing one.
///
/// All calls except `latest`, `all` and `open` may block on disk I/O.
pub trait Snapshots: Send + Sync + 'static {
    /// Returns the newest complete snapshot.
    fn latest(&self) -> Option<SnapshotMeta>;

    /// Returns all complete snapshots (at most two), oldest first.
    fn all(&self) -> Vec<SnapshotMeta>;

    /// Starts a new snapshot. The store is unaffected until [`SnapshotWriter::commit`] returns.
    ///
    /// # Errors
    /// Fails if the store cannot be written.
    fn begin(&self, meta: SnapshotMeta) -> io::Result<Box<dyn SnapshotWriter>>;

    /// Opens a complete snapshot. The reader pins it, because a transfer over a slow link may outlast two
    /// newer snapshots.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such snapshot, for example because newer ones replaced it.
    fn open(&self, last: LogId) -> io::Result<Arc<dyn SnapshotReader>>;
}

/// Reads a complete snapshot.
pub trait SnapshotReader: Send + Sync {
    /// Returns chunk `number`, counting from 0, or `None` past the last chunk.
    ///
    /// # Errors
    /// Returns `InvalidData` if the chunk is corrupt, or any other I/O error.
    fn chunk(&self, number: u32) -> io::Result<Option<Bytes>>;
}

/// Writes a snapshot. Dropping it without calling `commit` discards the snapshot.
pub trait SnapshotWriter: Send {
    /// Appends a chunk of at most [`CHUNK_BYTES_MAX`] bytes.
    ///
    /// # Errors
    /// Fails if the chunk is too large or the store cannot be written.
    fn chunk(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Sets the cluster version that the snapshot requires. Call it before `commit`. A store with a marker
    /// file records the version there.
    fn of_version(&mut self, _version: ClusterVersion) {}

    /// Makes the snapshot durable and drops all but the newest two.
    ///
    /// # Errors
    /// Fails if the store cannot be written or synced, in which case the snapshot is not committed.
    fn commit(self: Box<Self>) -> io::Result<()>;
}

fn check_chunk_size(bytes: &[u8]) -> io::Result<()> {
    if bytes.len() > CHUNK_BYTES_MAX {
        let message = format!("a snapshot chunk has {} bytes; the limit is {CHUNK_BYTES_MAX}", bytes.len());
        return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
    }
    Ok(())
}

fn no_such_snapshot(last: LogId) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("there is no snapshot at log id {last}"))
}
