//! A node's data directory. Opening it takes the lock and checks that it is intact and belongs to this node.
//!
//! ```text
//! <data>/lock        held while a process has it open
//! <data>/marker      the owning node and the expected contents (see [`crate::marker`])
//! <data>/log/        log segments, copies of torn tails
//! <data>/snapshots/  snapshots
//! <data>/reserve     space that is released when the disk is full
//! ```

pub use crate::open_error::OpenError;

use crate::ClusterVersion;
use crate::files::{Files, Lock};
use crate::log::{FileLog, LogEnvironment, LogOptions};
use crate::log_place::{LogPlace, TruncatedTail};
use crate::marker::{self, Marker, MarkerError, MarkerFile};
use crate::open_error::{RUNBOOK_DIRECTORY, USE_NEWER_VERSION};
use crate::runtime::Runtime;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Subdirectory for the log.
pub const LOG_DIR: &str = "log";
/// Subdirectory for snapshots.
pub const SNAPSHOTS_DIR: &str = "snapshots";
/// File that reserves space for when the disk fills up.
pub const RESERVE_FILE: &str = "reserve";
/// File that a process locks while it has the directory open.
pub const LOCK_FILE: &str = "lock";
/// Default file for HTTP token hashes. An operator may create it before the node first starts.
pub const TOKENS_FILE: &str = "http-tokens";
/// Subdirectory where `restore` and `recover` stage a new cluster before renaming it into place.
pub const STAGING_DIR: &str = "new-cluster";
/// Where `dev`, `chaos` and `cluster.sh` write by default. They are inside the default data directory.
const TOOL_DIRS: [&str; 3] = ["chaos", "cluster", "dev"];

/// An open data directory. It stays locked until both this value and the log are dropped.
#[derive(Debug, Clone)]
pub struct Directory {
    path: PathBuf,
    marker: Arc<MarkerFile>,
}

/// The result of [`Directory::open`].
#[derive(Debug)]
pub struct Opened {
    /// The locked directory.
    pub directory: Directory,
    /// The recovered log.
    pub log: Arc<FileLog>,
    /// The torn tail that was truncated during this startup, or during an earlier one if the node has not
    /// caught up since (see [`MarkerFile::forget_truncated_tail`]). The node reports it to its peers.
    pub truncated_tail: Option<TruncatedTail>,
    /// Whether this call created the directory.
    pub created: bool,
}

impl Directory {
    /// Opens a node's data directory, creating it if necessary.
    ///
    /// # Errors
    /// See [`OpenError`]. Nothing has been modified unless the error is [`OpenError::Io`].
    pub fn open(
        path: &Path,
        node_id: u64,
        files: Arc<dyn Files>,
        runtime: Arc<dyn Runtime>,
        options: LogOptions,
    ) -> Result<Opened, OpenError> {
        files.create_dir(path).map_err(OpenError::io("create", path))?;
        let lock = files.lock(&path.join(LOCK_FILE)).map_err(|source| match source.kind() {
            io::ErrorKind::WouldBlock => OpenError::Locked { path: path.into() },
            _ => OpenError::Io { attempted: "lock", path: path.into(), source },
        })?;
        let (marker, created) = match Self::own_marker(path, node_id, &*files)? {
            Some(marker) => (MarkerFile::existing(Arc::clone(&files), path.into(), lock, marker), false),
            None => (create_marker(path, node_id, &files, lock, &*runtime)?, true),
        };
        // Sync an existing directory too: its creator may have been killed before syncing it.
        sync_with_parent(path, &*files).map_err(OpenError::io("sync", path))?;
        let dir = path.join(LOG_DIR);
        let marker = Arc::new(marker);
        if marker.get().last_segment == 0 {
            let result = files.create_dir(&dir).and_then(|()| files.sync_dir(path));
            result.map_err(OpenError::io("create", &dir))?;
        }
        let segment_bytes = options.segment_bytes;
        let environment = LogEnvironment { files, dir, marker: Arc::clone(&marker), runtime, segment_bytes };
        let log = FileLog::open(environment, &options)?;
        marker
            .update(|marker| marker.node_id = node_id)
            .map_err(OpenError::io("write the marker in", path))?;
        marker.count_start().map_err(OpenError::io("write the marker in", path))?;
        let directory = Self { path: path.into(), marker };
        let truncated_tail = directory.marker.get().truncated_tail;
        Ok(Opened { directory, log: Arc::new(log), truncated_tail, created })
    }

    /// Checks that a node supporting cluster versions up to `known` can read the directory. Reads only the
    /// marker, because opening the snapshots modifies their files.
    ///
    /// # Errors
    /// Fails if the directory requires a newer version, or if the marker cannot be read.
    pub fn check_version(path: &Path, files: &dyn Files, known: ClusterVersion) -> Result<(), OpenError> {
        let bytes = match MarkerFile::read(files, path) {
            Ok(Some(bytes)) => bytes,
            // The directory is new or missing. Any other problem is reported when it is opened.
            Ok(None) => return Ok(()),
            Err(e) => return Err(OpenError::io("read the marker of", path)(e)),
        };
        match Marker::decode(&bytes) {
            Ok(Marker { cluster_version: found, .. }) if found > known => Err(OpenError::Refused {
                path: path.into(),
                reason: format!(
                    "according to its {} file, the cluster has version {found}, and this build knows {known}",
                    marker::MARKER_FILE
                ),
                advice: found.build_needed(),
            }),
            _ => Ok(()),
        }
    }

    /// Reads the marker and checks that the directory belongs to this node or has not joined a cluster yet.
    /// Returns `None` if the directory is unused.
    ///
    /// # Errors
    /// It belongs to another node; see also [`Directory::read_marker`].
    pub fn own_marker(path: &Path, node_id: u64, files: &dyn Files) -> Result<Option<Marker>, OpenError> {
        let Some(marker) = Self::read_marker(path, files)? else { return Ok(None) };
        // A node saves the cluster id before its first vote or entry. Until then, it has made no promises under
        // its node id.
        if marker.node_id != node_id && marker.cluster_id.is_some() {
            let reason = format!("it belongs to node {}, and this is node {node_id}", marker.node_id);
            let owner = marker.node_id;
            let advice = format!(
                "start with `--node-id {owner}`, or give node {node_id} a directory of its own with `--data`"
            );
            return Err(OpenError::Refused { path: path.into(), reason, advice });
        }
        Ok(Some(marker))
    }

    /// Reads a directory's marker without modifying anything. Returns `None` if the directory is unused.
    ///
    /// # Errors
    /// Fails if the marker is corrupt, unreadable, in a newer format, or missing although other files exist.
    pub fn read_marker(path: &Path, files: &dyn Files) -> Result<Option<Marker>, OpenError> {
        let refused =
            |reason: String, advice: String| OpenError::Refused { path: path.into(), reason, advice };
        let lost_advice = || {
            format!(
                "restore the original directory, or give this node a new id and an empty directory and \
                 run `raft-namesrv members replace` on the cluster (see {RUNBOOK_DIRECTORY})"
            )
        };
        let Some(bytes) = MarkerFile::read(files, path).map_err(OpenError::io("read the marker of", path))?
        else {
            let names = files.list(path).map_err(OpenError::io("list", path))?;
            if names.iter().any(|name| name == STAGING_DIR) {
                let advice = "rerun `raft-namesrv recover --yes`, or, if it was a restore, empty the directory and restore again";
                return Err(refused("a recover or a restore was interrupted".to_owned(), advice.to_owned()));
            }
            let Some(name) = first_in_use(path, &names, files) else { return Ok(None) };
            let advice = if has_node_files(&names) {
                lost_advice()
            } else {
                format!(
                    "check `--data`, which must name this node's own directory or an empty one. If this was \
                     its directory, {}",
                    lost_advice()
                )
            };
            return Err(refused(format!("it has {name} but no marker file"), advice));
        };
        let marker = Marker::decode(&bytes).map_err(|e| match e {
            MarkerError::Damaged => refused(e.to_string(), lost_advice()),
            MarkerError::Format(_) => refused(e.to_string(), USE_NEWER_VERSION.to_owned()),
        })?;
        Ok(Some(marker))
    }

    /// Returns the directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path of the snapshots subdirectory.
    #[must_use]
    pub fn snapshots(&self) -> PathBuf {
        self.path.join(SNAPSHOTS_DIR)
    }

    /// Returns the directory's random id.
    #[must_use]
    pub fn id(&self) -> u128 {
        self.marker.get().directory_id
    }

    /// Returns the directory's marker file.
    #[must_use]
    pub fn marker(&self) -> &Arc<MarkerFile> {
        &self.marker
    }
}

/// Syncs the directory and its entry in the parent.
fn sync_with_parent(path: &Path, files: &dyn Files) -> io::Result<()> {
    files.sync_dir(path)?;
    match path.parent().map(|parent| files.sync_dir(parent)) {
        // If this node cannot even read the parent, it did not create anything there.
        Some(Err(e)) if e.kind() != io::ErrorKind::PermissionDenied => Err(e),
        _ => Ok(()),
    }
}

/// Returns whether a name starts with a dot. Storage systems and tools add such entries, and a node ignores them.
#[must_use]
pub fn is_hidden(name: impl AsRef<OsStr>) -> bool {
    name.as_ref().as_encoded_bytes().starts_with(b".")
}

/// Returns whether a file may exist in a directory that is new or whose creation was interrupted.
#[must_use]
pub fn is_leftover(name: &str) -> bool {
    name == TOKENS_FILE
        || is_hidden(name)
        || [LOCK_FILE, RESERVE_FILE, "lost+found"].contains(&name)
        || marker::is_marker_leftover(name)
}

/// Returns an entry which shows that a directory is not new. A log or snapshots come first, since they say the most.
pub fn first_in_use<'a>(path: &Path, names: &'a [String], files: &dyn Files) -> Option<&'a String> {
    // A node's own directory may have such a name too, and `path` is then its parent by mistake.
    let is_tool_output = |name: &str| {
        TOOL_DIRS.contains(&name) && files.list(&path.join(name)).is_ok_and(|inside| !has_node_files(&inside))
    };
    let in_use = names.iter().filter(|name| !is_leftover(name) && !is_tool_output(name));
    in_use.min_by_key(|name| !has_node_files(std::slice::from_ref(name)))
}

fn has_node_files(names: &[String]) -> bool {
    names.iter().any(|name| [marker::MARKER_FILE, LOG_DIR, SNAPSHOTS_DIR].contains(&name.as_str()))
}

fn create_marker(
    path: &Path,
    node_id: u64,
    files: &Arc<dyn Files>,
    lock: Lock,
    runtime: &dyn Runtime,
) -> Result<MarkerFile, OpenError> {
    let directory_id = runtime.random_id();
    let marker = Marker {
        node_id,
        directory_id,
        cluster_id: None,
        first_segment: 1,
        last_segment: 0,
        synced: LogPlace::default(),
        snapshot: None,
        truncated_tail: None,
        starts: 0,
        seen_starts: Vec::new(),
        outdated: None,
        cluster_version: ClusterVersion::FIRST,
    };
    MarkerFile::create(Arc::clone(files), path.into(), lock, marker).map_err(OpenError::io("create", path))
}
