//! Errors from opening a data directory. Each message states the problem and what to do about it.

use std::io;
use std::path::PathBuf;

/// The runbook for a corrupt log file.
pub(crate) const RUNBOOK_DAMAGED_LOG: &str =
    "docs/runbooks/data-directory.md#a-damaged-log or `raft-namesrv docs data-directory`";
/// Advice for data written by a newer version.
pub(crate) const USE_NEWER_VERSION: &str = "start the version that wrote it, or a later one";
/// The runbook for a rejected data directory.
pub(crate) const RUNBOOK_DIRECTORY: &str =
    "docs/runbooks/data-directory.md or `raft-namesrv docs data-directory`";

/// An error opening a data directory. Except after [`OpenError::Io`], the directory is unmodified.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process holds the directory's lock.
    #[error("data directory {} is in use by another process: stop that process, or use a different --data", path.display())]
    Locked {
        /// The data directory.
        path: PathBuf,
    },
    /// The directory belongs to another node, is incomplete, mixes old and new files, or needs a newer
    /// version.
    #[error("data directory {} is refused: {reason}; {advice}", path.display())]
    Refused {
        /// The data directory.
        path: PathBuf,
        /// The check that failed.
        reason: String,
        /// What the operator should do.
        advice: String,
    },
    /// Data that had been synced is corrupt.
    #[error("{} is damaged at offset {offset}: {reason}; nothing was changed, see {}", file.display(), RUNBOOK_DAMAGED_LOG)]
    Damaged {
        /// The corrupt file.
        file: PathBuf,
        /// Byte offset of the corruption.
        offset: u64,
        /// The check that failed.
        reason: String,
    },
    /// A file system operation failed.
    #[error("cannot {attempted} {}: {source}", path.display())]
    Io {
        /// The operation that failed.
        attempted: &'static str,
        /// The path it operated on.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

impl OpenError {
    /// Returns a `map_err` adapter that adds the operation and path to an I/O error.
    pub(crate) fn io(attempted: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { attempted, path, source }
    }
}
