//! The log of a node that does not run, read without a repair and without a writer.

use super::shared_log_state::SharedLogState;
use super::{Entry, LogState, recovery};
use crate::files::Files;
use crate::marker::Marker;
use crate::open_error::OpenError;
use std::io;
use std::path::{Path, PathBuf};

/// A log whose files stay as they are. The caller holds the lock of the data directory.
pub struct ReadOnlyLog {
    state: SharedLogState,
    dir: PathBuf,
    torn_bytes: usize,
}

impl ReadOnlyLog {
    /// Checks every record, by the rules of a node's start.
    ///
    /// # Errors
    /// A node would refuse this log, or it cannot be read.
    pub fn open(files: &dyn Files, dir: &Path, marker: &Marker) -> Result<Self, OpenError> {
        let scan = recovery::scan(files, dir, marker, 0)?;
        let mut state = SharedLogState::new(scan.log_index);
        state.open_files(scan.segments.into());
        Ok(Self { state, dir: dir.to_owned(), torn_bytes: scan.torn.map_or(0, |(_, torn)| torn.len()) })
    }

    /// The ends of the log.
    #[must_use]
    pub fn state(&self) -> LogState {
        self.state.log_state()
    }

    /// Length of the torn tail that the next start truncates; 0 without one.
    #[must_use]
    pub fn torn_bytes(&self) -> usize {
        self.torn_bytes
    }

    /// The entries from an index to the last one, read one at a time.
    pub fn entries_from(&self, first: u64) -> impl Iterator<Item = io::Result<Entry>> {
        (first..self.state.log_index.next_index()).map(|index| {
            let found = self.state.find(index..index + 1, 0)?.pop();
            found.ok_or_else(|| io::Error::other(format!("entry {index} is missing")))?.read(&self.dir)
        })
    }
}
