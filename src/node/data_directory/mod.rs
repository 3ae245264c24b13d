//! Opens a node's data directory: the log, snapshots, marker and disk guard. For a stopped node, `inspection`
//! verifies the directory and `new_cluster` replaces its contents.

mod access;
mod disk_space;
#[cfg(feature = "cli")]
pub(crate) mod image;
mod inspection;
mod lost_files;
mod marked_snapshots;
mod new_cluster;
mod own_files;
mod raft_directory;
mod rehearsal;

pub(crate) use inspection::{Inspection, LockedDirectory};

pub(crate) use access::give_to_owner_of;
pub(crate) use new_cluster::plan_cluster;
pub(crate) use own_files::{
    ADOPTED_FILE, GIVEN_SETTINGS_FILE, INHERITED_ACL_FILE, KV_IMPORTED_FILE, KV_PENDING_FILE,
    REPLACEMENT_FILE,
};
pub(crate) use rehearsal::rehearse;

use crate::node::RunError;
use crate::util::{advice, paths};
pub use disk_space::SharedLevel;
use futures_util::future::BoxFuture;
use lost_files::{LostFile, NeededFiles};
use marked_snapshots::MarkedSnapshots;
use raft::NodeId;
use raft::util::on_thread;
use raft_directory::RaftDirectory;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use storage::directory::{Directory, LOCK_FILE, OpenError, Opened, SNAPSHOTS_DIR, STAGING_DIR};
use storage::disk::{DiskGuard, FileSystemSpace, SpaceLimits};
use storage::files::SystemFiles;
use storage::log::{Log, LogOptions, LogState};
use storage::marker::{MARKER_FILE, Marker};
use storage::runtime::Runtime;
use storage::snapshots::{RUNBOOK, SledSnapshots, SnapshotError, Snapshots};
use storage::{ClusterVersion, LogId};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// How long to wait for another process to release the directory.
const LOCK_WAIT: Duration = Duration::from_secs(1);
/// Delay between attempts to lock the directory.
const LOCK_PAUSE: Duration = Duration::from_millis(20);

/// An open data directory, which provides the storage for consensus.
pub(crate) struct DataDirectory {
    /// Random id of this directory.
    pub(crate) id: u128,
    pub(crate) log: Arc<dyn Log>,
    pub(crate) snapshots: Arc<dyn Snapshots>,
    /// The marker and the free space level, behind the interface that consensus uses.
    pub(crate) state: Arc<dyn raft::Directory>,
    /// The most recent free space sample.
    pub(crate) free_bytes: watch::Receiver<Option<u64>>,
}

/// The tasks that watch an open data directory.
pub(crate) struct Watches {
    pub(crate) space: BoxFuture<'static, ()>,
    /// Ends once a file is lost.
    pub(crate) files: BoxFuture<'static, ()>,
}

/// Opens a node's data directory, creating it if necessary.
pub(crate) async fn open(
    data: &Path,
    node_id: NodeId,
    known_version: ClusterVersion,
    runtime: Arc<dyn Runtime>,
    log: LogOptions,
    space: SpaceLimits,
) -> Result<(DataDirectory, Watches), RunError> {
    let started = Instant::now();
    loop {
        let path = data.to_owned();
        let runtime = Arc::clone(&runtime);
        let log = log.clone();
        let wait_for_lock = started.elapsed() < LOCK_WAIT;
        let opening = move || {
            let checked = Directory::check_version(&path, &SystemFiles, known_version);
            checked.map_err(|error| refused(&path, error))?;
            OpenedFiles::open(&path, node_id, runtime, log, space, wait_for_lock)
        };
        let opening = on_thread(opening).await;
        match opening.map_err(|error| RunError::Failed(error.to_string()))?? {
            Some(opening) => return Ok(opening.start()),
            None => sleep(LOCK_PAUSE).await,
        }
    }
}

/// Returns whether a directory may belong to a cluster. One that cannot be read does, and is refused when it is opened.
pub(crate) fn has_cluster(data: &Path) -> bool {
    let is_new = |marker: Option<Marker>| marker.is_none_or(|marker| marker.cluster_id.is_none());
    paths::exists(data).unwrap_or(true) && !Directory::read_marker(data, &SystemFiles).is_ok_and(is_new)
}

/// Returns whether a directory has a node's data, even if its marker is lost or a recovery was interrupted.
pub(crate) fn holds_a_node(data: &Path) -> io::Result<bool> {
    let has = |name| paths::exists(&data.join(name));
    Ok(has(MARKER_FILE)? || has(LOCK_FILE)? && (has(SNAPSHOTS_DIR)? || has(STAGING_DIR)?))
}

/// Says why no new node starts while a directory that may hold the former one cannot be reached.
pub(crate) fn may_hold_a_node(data: &Path, error: &io::Error) -> String {
    format!(
        "{} may hold this node's data: {}. To use another directory, set dataDirectory",
        paths::absolute(data).display(),
        advice::unreadable(&data.join(MARKER_FILE), error)
    )
}

/// Checks that the notes can be read. Their readers take a missing one for a default, such as an open cluster.
fn check_notes(data: &Path) -> Result<(), RunError> {
    own_files::NOTES.iter().map(|name| data.join(name)).try_for_each(|path| match fs::read(&path) {
        Err(error) if !paths::is_absence(&error) => {
            Err(access::explain(data, &error, format!("cannot read {}: {error}", path.display())))
        }
        _ => Ok(()),
    })
}

/// Returns whether a process has the directory open.
pub(crate) fn is_in_use(data: &Path) -> bool {
    File::open(data.join(LOCK_FILE))
        .is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Replaces a small file in an open data directory, atomically and durably.
pub(crate) async fn replace_file(data: &Path, name: &'static str, content: Vec<u8>) -> io::Result<()> {
    let data = data.to_owned();
    let replace = move || {
        let draft = data.join(format!(".{name}"));
        let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&draft)?;
        file.write_all(&content)?;
        file.sync_all()?;
        fs::rename(draft, data.join(name))?;
        File::open(data)?.sync_all()
    };
    on_thread(replace).await.map_err(io::Error::other)?
}

/// Returns the directory of a node whose free space is `level`, and that loses no files.
pub fn directory_with_space(
    marker: Arc<storage::marker::MarkerFile>,
    level: SharedLevel,
) -> Arc<dyn raft::Directory> {
    Arc::new(RaftDirectory::new(marker, level, LostFile::default()))
}

impl DataDirectory {
    /// Stops the log writer.
    pub(crate) async fn close(&self) {
        let log = Arc::clone(&self.log);
        let _ = on_thread(move || log.close()).await;
    }
}

/// The result of the blocking part of [`open`].
struct OpenedFiles {
    opened: Opened,
    snapshots: SledSnapshots,
    guard: DiskGuard,
    free_bytes: Option<u64>,
}

impl OpenedFiles {
    /// Returns `None` if the directory is locked and `wait_for_lock` is set, since the holder may be about to
    /// exit.
    fn open(
        path: &Path,
        node_id: NodeId,
        runtime: Arc<dyn Runtime>,
        log: LogOptions,
        space: SpaceLimits,
        wait_for_lock: bool,
    ) -> Result<Option<Self>, RunError> {
        // The directory may be another program's. It then gets no lock file, and its `reserve` is not ours.
        let is_accepted = match Directory::read_marker(path, &SystemFiles) {
            Err(error @ OpenError::Refused { .. }) if path.join(LOCK_FILE).metadata().is_err() => {
                return Err(refused(path, error));
            }
            marker => marker.is_ok(),
        };
        // On a full disk, the guard must release the reserve before anything else can be opened. A directory
        // without a reserve is new, and must still be empty when the node creates its files.
        let has_reserve = is_accepted && paths::exists(&path.join(DiskGuard::RESERVE_FILE)).unwrap_or(true);
        let early = has_reserve.then(|| guard(path, space)).transpose()?;
        let opened = match Directory::open(path, node_id, Arc::new(SystemFiles), runtime, log) {
            Err(OpenError::Locked { .. }) if wait_for_lock => return Ok(None),
            opened => opened.map_err(|error| refused(path, error))?,
        };
        check_notes(path)?;
        if opened.created {
            tracing::info!(path = %path.display(), "created a new data directory");
        }
        let mut guard = early.map_or_else(|| guard(path, space), Ok)?;
        let snapshots = SledSnapshots::open(&opened.directory.snapshots());
        let snapshots = snapshots.map_err(|error| snapshots_refused(path, error))?;
        check_snapshot(&opened, &snapshots)?;
        access::keep_private(path);
        let free_bytes = guard.sample().ok().map(|status| status.free_bytes);
        Ok(Some(Self { opened, snapshots, guard, free_bytes }))
    }

    fn start(self) -> (DataDirectory, Watches) {
        let Self { opened, snapshots, guard, free_bytes } = self;
        let level = SharedLevel::new(guard.level());
        let marker = Arc::clone(opened.directory.marker());
        let (samples, free_bytes) = watch::channel(free_bytes);
        let lost = LostFile::default();
        let needed = NeededFiles {
            marker: Arc::clone(&marker),
            log: Arc::clone(&opened.log),
            snapshots: snapshots.clone(),
        };
        let directory = DataDirectory {
            id: opened.directory.id(),
            log: opened.log,
            snapshots: Arc::new(MarkedSnapshots::new(snapshots, Arc::clone(&marker), Arc::clone(&lost))),
            state: Arc::new(RaftDirectory::new(marker, level.clone(), Arc::clone(&lost))),
            free_bytes,
        };
        let space = Box::pin(disk_space::watch(guard, level, samples));
        (directory, Watches { space, files: Box::pin(needed.watch(lost)) })
    }
}

fn guard(path: &Path, space: SpaceLimits) -> Result<DiskGuard, RunError> {
    let source = Arc::new(FileSystemSpace::new(PathBuf::from(path)));
    DiskGuard::open(path, space, source).map_err(|error| {
        access::explain(path, &error, format!("cannot check the disk space of {}: {error}", path.display()))
    })
}

fn refused(path: &Path, error: OpenError) -> RunError {
    match &error {
        OpenError::Io { source, .. } => access::explain(path, source, error.to_string()),
        _ => RunError::Refused(error.to_string()),
    }
}

fn snapshots_refused(path: &Path, error: SnapshotError) -> RunError {
    match &error {
        SnapshotError::Io { source, .. } => access::explain(path, source, error.to_string()),
        _ => RunError::Refused(error.to_string()),
    }
}

/// Checks that the snapshots cover every entry purged from the log. If an operator removed a corrupt newest
/// snapshot, the older one plus the log after it yield the same tables.
fn check_snapshot(opened: &Opened, snapshots: &SledSnapshots) -> Result<(), RunError> {
    let newest = snapshots.latest().map(|meta| meta.last);
    let log = opened.log.state();
    let marked = opened.directory.marker().get().snapshot;
    let directory = opened.directory.snapshots();
    check_complete(&directory, newest, &log, marked)?;
    if newest < marked {
        tracing::warn!(
            directory = %directory.display(),
            newest = %show(newest),
            expected = %show(marked),
            "the newest snapshot is missing; recovering from an older state and the log"
        );
    }
    Ok(())
}

fn check_complete(
    directory: &Path,
    newest: Option<LogId>,
    log: &LogState,
    marked: Option<LogId>,
) -> Result<(), RunError> {
    if !is_complete(newest, log, marked) {
        return Err(RunError::Refused(format!(
            "entries are missing between the snapshots in {} and the log: the newest snapshot is at {}, and the log \
             starts after {} and ends at {}, but this node had every entry up to {}; nothing was changed; \
             see {RUNBOOK} or `raft-namesrv docs data-directory`",
            directory.display(),
            show(newest),
            show(log.purged),
            show(log.last),
            show(marked.max(log.purged)),
        )));
    }
    Ok(())
}

fn show(id: Option<LogId>) -> String {
    id.map_or("none".to_owned(), |id| id.to_string())
}

/// Returns whether the newest snapshot and the log together cover every entry that this node has ever had.
/// `marked` is the newest snapshot that was ever durable.
fn is_complete(newest: Option<LogId>, log: &LogState, marked: Option<LogId>) -> bool {
    newest >= log.purged && newest.max(log.last) >= marked
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(index: u64) -> Option<LogId> {
        Some(LogId { term: 1, index })
    }

    #[test]
    fn snapshot_and_log_must_cover_every_entry() {
        let log = |purged, last| LogState { purged, last, ..LogState::default() };
        assert!(is_complete(None, &log(None, None), None));
        assert!(is_complete(at(40), &log(at(20), at(45)), at(40)));
        assert!(is_complete(at(20), &log(at(20), at(45)), at(40)), "older snapshot plus the log");
        assert!(is_complete(at(40), &log(at(20), at(30)), at(40)), "snapshot installed, log not yet purged");
        assert!(!is_complete(at(20), &log(at(30), at(45)), at(40)), "a gap");
        assert!(!is_complete(at(20), &log(at(20), at(30)), at(40)), "installed snapshot is lost");
        assert!(!is_complete(None, &log(at(20), at(45)), at(40)));
    }
}
