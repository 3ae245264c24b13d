//! Reads the log of a stopped node, without repairing it or starting a writer.

use super::shared_log_state::SharedLogState;
use super::{Entry, LogState, recovery};
use crate::files::Files;
use crate::marker::Marker;
use crate::open_error::OpenError;
use std::io;
use std::path::{Path, PathBuf};

/// A log that never modifies its files. The caller must hold the data directory lock.
pub struct ReadOnlyLog {
    state: SharedLogState,
    dir: PathBuf,
    torn_bytes: usize,
}

impl ReadOnlyLog {
    /// Opens the log and verifies every record, with the same checks as at startup.
    ///
    /// # Errors
    /// Fails if the log cannot be read, or if a node would refuse to start with it.
    pub fn open(files: &dyn Files, dir: &Path, marker: &Marker) -> Result<Self, OpenError> {
        let scan = recovery::scan(files, dir, marker, 0)?;
        let mut state = SharedLogState::new(scan.log_index);
        state.open_files(scan.segments.into());
        Ok(Self { state, dir: dir.to_owned(), torn_bytes: scan.torn.map_or(0, |(_, torn)| torn.len()) })
    }

    /// Returns the log's bounds, commit index and vote.
    #[must_use]
    pub fn state(&self) -> LogState {
        self.state.log_state()
    }

    /// Returns the length of the torn tail that the next startup will truncate, or 0 if there is none.
    #[must_use]
    pub fn torn_bytes(&self) -> usize {
        self.torn_bytes
    }

    /// Iterates over the entries from index `first` on, reading one at a time.
    pub fn entries_from(&self, first: u64) -> impl Iterator<Item = io::Result<Entry>> {
        (first..self.state.log_index.next_index()).map(|index| {
            let found = self.state.find(index..index + 1, 0)?.pop();
            found.ok_or_else(|| io::Error::other(format!("entry {index} is missing")))?.read(&self.dir)
        })
    }
}
