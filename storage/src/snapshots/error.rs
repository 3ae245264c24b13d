//! Snapshot store errors.

use crate::format::FORMAT;
use crate::open_error::USE_NEWER_VERSION;
use std::io;
use std::path::PathBuf;

/// Path of the runbook for damaged snapshots.
pub const RUNBOOK: &str = "docs/runbooks/data-directory.md#a-damaged-snapshot";

/// An error opening, reading or writing snapshots.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The data on disk is corrupt. Nothing was modified or deleted.
    #[error("the snapshot in {} is damaged: {reason}; nothing was changed; see {RUNBOOK} or `raft-namesrv docs data-directory`", directory.display())]
    Damaged {
        /// The snapshot's directory.
        directory: PathBuf,
        /// The check that failed.
        reason: String,
    },
    /// The snapshot was written by a newer version. Nothing was modified or deleted.
    #[error("the snapshot in {} has format {found}, but this version reads {FORMAT}; {USE_NEWER_VERSION}", directory.display())]
    Format {
        /// The snapshot's directory.
        directory: PathBuf,
        /// The snapshot's format version.
        found: u8,
    },
    /// Another process, or another store in this process, holds the lock.
    #[error("the snapshots in {} are in use by another process", directory.display())]
    Locked {
        /// The locked directory.
        directory: PathBuf,
    },
    /// An I/O operation failed, either directly or inside sled.
    #[error("cannot {attempt} in {}: {source}", directory.display())]
    Io {
        /// The operation that failed.
        attempt: &'static str,
        /// The directory it operated on.
        directory: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

impl From<SnapshotError> for io::Error {
    fn from(error: SnapshotError) -> Self {
        let kind = match &error {
            SnapshotError::Damaged { .. } | SnapshotError::Format { .. } => io::ErrorKind::InvalidData,
            SnapshotError::Locked { .. } => io::ErrorKind::ResourceBusy,
            SnapshotError::Io { source, .. } => source.kind(),
        };
        Self::new(kind, error)
    }
}
