//! Verifies a stopped node's data directory with the same checks as at startup, without modifying it.

use super::{check_complete, refused};
use crate::node::RunError;
use crate::util::paths;
use raft::StoredState;
use std::io;
use std::path::{Path, PathBuf};
use storage::directory::{Directory, LOCK_FILE, LOG_DIR, SNAPSHOTS_DIR};
use storage::files::{Files, Lock, SystemFiles};
use storage::log::{LogState, ReadOnlyLog};
use storage::marker::Marker;
use storage::snapshots::{RUNBOOK, SledSnapshots};
use storage::{ClusterVersion, LogId};

/// A locked data directory. No node can open it until this is dropped.
pub(crate) struct LockedDirectory {
    pub(super) path: PathBuf,
    _lock: Lock,
}

/// The contents of an intact data directory.
pub(crate) struct Inspection {
    pub(crate) marker: Marker,
    pub(crate) log: LogState,
    /// Length of the log's torn tail, or 0 if there is none.
    pub(crate) torn_bytes: usize,
    /// The last entry in each snapshot, oldest first.
    pub(crate) snapshots: Vec<LogId>,
    /// The state after applying every log entry, including those not known to be committed.
    pub(crate) state: StoredState,
}

impl LockedDirectory {
    /// Locks the directory of a stopped node.
    pub(crate) fn existing(path: &Path) -> Result<Self, RunError> {
        let path = &paths::absolute(path);
        // Avoid creating a lock file at a mistyped path.
        if path.join(LOCK_FILE).metadata().is_err() {
            marker(path)?;
        }
        Self::lock(path)
    }

    pub(super) fn lock(path: &Path) -> Result<Self, RunError> {
        let lock = SystemFiles.lock(&path.join(LOCK_FILE)).map_err(|error| {
            let path = path.display();
            RunError::Refused(match error.kind() {
                io::ErrorKind::WouldBlock => format!("data directory {path} is in use: stop its node first"),
                _ => format!("cannot lock data directory {path}: {error}"),
            })
        })?;
        Ok(Self { path: path.to_owned(), _lock: lock })
    }

    /// Verifies the marker, every log record and every snapshot, then replays the log onto the newest
    /// snapshot.
    ///
    /// # Errors
    /// The message has one line for a corrupt log and one for each corrupt snapshot.
    pub(crate) fn inspect(&self) -> Result<Inspection, RunError> {
        let path = &self.path;
        Directory::check_version(path, &SystemFiles, ClusterVersion::KNOWN).map_err(|e| refused(path, e))?;
        let marker = marker(path)?;
        let log = ReadOnlyLog::open(&SystemFiles, &path.join(LOG_DIR), &marker);
        let log = log.map_err(|error| refused(path, error).to_string());
        let (log, (snapshots, mut state)) = match (log, load_snapshots(&path.join(SNAPSHOTS_DIR))) {
            (Ok(log), Ok(loaded)) => (log, loaded),
            (log, loaded) => {
                let problems: Vec<String> = log.err().into_iter().chain(loaded.err()).collect();
                return Err(RunError::Refused(problems.join("\n")));
            }
        };
        let newest = state.table.revision();
        check_complete(&path.join(SNAPSHOTS_DIR), newest, &log.state(), marker.snapshot)?;
        let unusable =
            |why| RunError::Refused(format!("the log in {} cannot be applied: {why}", path.display()));
        for entry in log.entries_from(newest.map_or(0, |id| id.index + 1)) {
            entry.and_then(|entry| state.apply(&entry)).map_err(|error| unusable(error.to_string()))?;
        }
        state.table.check_invariants().map_err(unusable)?;
        Ok(Inspection { marker, log: log.state(), torn_bytes: log.torn_bytes(), snapshots, state })
    }
}

fn marker(path: &Path) -> Result<Marker, RunError> {
    let marker = Directory::read_marker(path, &SystemFiles);
    let marker = marker.map_err(|error| RunError::Refused(error.to_string()))?;
    marker.ok_or_else(|| {
        RunError::Refused(format!("{} is not the data directory of a node: it is empty", path.display()))
    })
}

/// Loads every snapshot. Returns their last log ids and the newest state, or one error line per corrupt
/// snapshot.
fn load_snapshots(dir: &Path) -> Result<(Vec<LogId>, StoredState), String> {
    let mut found = Vec::new();
    let mut newest = StoredState::default();
    let mut problems = Vec::new();
    for path in SledSnapshots::list(dir).map_err(|error| error.to_string())? {
        let opened = SledSnapshots::read(&path).map_err(|error| error.to_string());
        let loaded = opened.and_then(|(meta, chunks)| {
            found.push(meta.last);
            StoredState::load(&meta, &chunks).map_err(|error| {
                format!("the snapshot in {} cannot be loaded (see {RUNBOOK} or `raft-namesrv docs data-directory`): {error}", path.display())
            })
        });
        match loaded {
            Ok(state) if state.table.revision() >= newest.table.revision() => newest = state,
            Ok(_) => {}
            Err(problem) => problems.push(problem),
        }
    }
    found.sort_unstable();
    if problems.is_empty() { Ok((found, newest)) } else { Err(problems.join("\n")) }
}
