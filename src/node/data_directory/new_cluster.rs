//! Turns a data directory into a new single-node cluster. This is the last step of `restore` and `recover`.
//!
//! The new files are staged in a subdirectory, because the data directory may be a mount point, and then
//! renamed into place. The old marker is moved out first and the new one is moved in last. A node refuses a
//! directory without a marker, so after a crash it finds the old cluster, the new cluster, or an error, but
//! never a mixture.

use super::access;
use super::inspection::LockedDirectory;
use super::marked_snapshots::MarkedSnapshots;
use super::own_files::{Kind, OLD_FILES_PREFIX};
use crate::node::RunError;
use crate::util::paths;
use raft::{Member, NewCluster};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};
use storage::directory::{
    Directory, LOCK_FILE, LOG_DIR, Opened, RESERVE_FILE, SNAPSHOTS_DIR, STAGING_DIR, first_in_use,
};
use storage::files::{Files, SystemFiles};
use storage::log::LogOptions;
use storage::marker::MARKER_FILE;
use storage::runtime::{Runtime, SystemRuntime};
use storage::snapshots::{SledSnapshots, Snapshots};
use storage::{LogId, RouteInfo};

/// The files that belong to a cluster, in the order they are moved out.
const CLUSTER_FILES: [&str; 3] = [MARKER_FILE, LOG_DIR, SNAPSHOTS_DIR];

/// The least default bump, for a machine whose clock is not set.
const REVISION_BUMP_MIN: u64 = 1_000_000_000;
/// The highest initial revision: half of the integer range that JSON parsers represent exactly.
const REVISION_MAX: u64 = 1 << 52;

/// Plans a cluster whose revision is `bump` above that of the tables, to exceed any that clients have seen. The default
/// is the Unix time in milliseconds, so that a second restore of one backup also passes the revisions of the first.
pub(crate) fn plan_cluster(
    former_id: u128,
    table: RouteInfo,
    member: Member,
    bump: Option<u64>,
) -> Result<NewCluster, String> {
    let old = table.revision().unwrap_or_default();
    let index =
        old.index.saturating_add(bump.unwrap_or_else(|| SystemRuntime.unix_ms().max(REVISION_BUMP_MIN)));
    if index > REVISION_MAX {
        return Err(format!("the new revision exceeds {REVISION_MAX}"));
    }
    Ok(NewCluster { former_id, table, revision: LogId { term: old.term.saturating_add(1), index }, member })
}

impl LockedDirectory {
    /// Locks an empty directory, creating it if necessary.
    pub(crate) fn empty(path: &Path) -> Result<Self, RunError> {
        let path = &paths::absolute(path);
        SystemFiles.create_dir(path).map_err(|error| failed(path, &error))?;
        // Check before locking, to avoid creating a lock file at a mistyped path, and again after, in case a
        // node started in between.
        check_empty(path)?;
        let locked = Self::lock(path)?;
        check_empty(path).map(|()| locked)
    }

    /// Writes the new cluster and moves the existing files to [`Self::old_files`]. Returns the new cluster
    /// id.
    pub(crate) fn begin_cluster(&self, cluster: NewCluster) -> Result<u128, RunError> {
        self.check_staging()?;
        let cluster_id = self.stage(cluster).map_err(|error| {
            // The disk may be full. The next attempt removes anything left over.
            let _ = fs::remove_dir_all(self.staging());
            failed(&self.path, &error)
        })?;
        self.finish(cluster_id).map(|()| cluster_id)
    }

    /// Returns the new cluster's id if a `recover` was interrupted between its renames.
    pub(crate) fn interrupted(&self) -> Option<u128> {
        let cluster_id = Directory::read_marker(&self.staging(), &SystemFiles).ok()??.cluster_id?;
        // In doubt, do not start over, which would delete the staged files. The renames report the error.
        paths::exists(&self.old_files(cluster_id).join(MARKER_FILE)).unwrap_or(true).then_some(cluster_id)
    }

    /// Performs the remaining renames.
    pub(crate) fn finish(&self, cluster_id: u128) -> Result<(), RunError> {
        let finish = || {
            let mut renames = self.renames(cluster_id)?;
            // Once the marker is in place, no later run would do the rest.
            let marker = renames.pop();
            renames.iter().try_for_each(|(from, to)| rename(from, to))?;
            [LOG_DIR, SNAPSHOTS_DIR].iter().try_for_each(|part| self.return_foreign(part, cluster_id))?;
            marker.iter().try_for_each(|(from, to)| rename(from, to))?;
            fs::remove_dir_all(self.staging())
        };
        finish().map_err(|error| failed(&self.path, &error))
    }

    /// Moves other programs' files back from the old files, which the operator will delete.
    fn return_foreign(&self, part: &str, cluster_id: u128) -> io::Result<()> {
        let (old, new) = (self.old_files(cluster_id).join(part), self.path.join(part));
        let is_moved = paths::find(&old)?.is_some_and(|found| found.is_dir()) && !old.is_symlink();
        let Some(kind) = Kind::Data.of_entry(part).filter(|_| is_moved) else { return Ok(()) };
        for path in kind.list(&old)?.foreign {
            let before = fs::metadata(&old)?;
            // Only root can keep another user as the owner.
            let _best_effort = chown(&new, Some(before.uid()), Some(before.gid()));
            fs::set_permissions(&new, before.permissions())?;
            rename(&path, &new.join(path.file_name().unwrap_or_default()))?;
        }
        Ok(())
    }

    /// Staging begins by deleting what an interrupted run has left. No node has ever started on that.
    fn check_staging(&self) -> Result<(), RunError> {
        let staging = self.staging();
        let marker = Directory::read_marker(&staging, &SystemFiles).ok().flatten();
        let exists = |path: &Path| paths::exists(path).map_err(|error| failed(&self.path, &error));
        let is_unused =
            marker.is_none_or(|marker| marker.starts <= 1) && !exists(&staging.join(RESERVE_FILE))?;
        if !exists(&staging)? || is_unused && Kind::Data.is_unshared(&staging).unwrap_or(false) {
            return Ok(());
        }
        Err(RunError::Refused(format!(
            "{} has files that this command did not write, so nothing was changed; rename it, and try again",
            staging.display()
        )))
    }

    /// Returns the directory that holds the previous cluster's files.
    pub(crate) fn old_files(&self, cluster_id: u128) -> PathBuf {
        self.path.join(format!("{OLD_FILES_PREFIX}{cluster_id:032x}"))
    }

    fn staging(&self) -> PathBuf {
        self.path.join(STAGING_DIR)
    }

    fn stage(&self, cluster: NewCluster) -> io::Result<u128> {
        let staging = self.staging();
        if paths::exists(&staging)? {
            fs::remove_dir_all(&staging)?;
        }
        // The tables have the users' secrets, and a program that embeds a node keeps its own umask.
        fs::DirBuilder::new().mode(0o700).create(&staging)?;
        let cluster_id = write(&staging, cluster)?;
        access::keep_private(&staging);
        let mut created = vec![staging, self.path.join(LOCK_FILE)];
        let mut model = self.path.join(MARKER_FILE);
        if paths::exists(&model)? {
            SystemFiles.create_dir(&self.old_files(cluster_id))?;
            created.push(self.old_files(cluster_id));
        } else {
            model.clone_from(&self.path);
        }
        created.iter().try_for_each(|path| access::give_to_owner_of(&model, path))?;
        Ok(cluster_id)
    }

    /// Returns the remaining renames as `(from, to)`, in order. A file that is no longer staged is already in
    /// place.
    fn renames(&self, cluster_id: u128) -> io::Result<Vec<(PathBuf, PathBuf)>> {
        let (mut outgoing, mut incoming) = (Vec::new(), Vec::new());
        for part in CLUSTER_FILES {
            let (staged, current) = (self.staging().join(part), self.path.join(part));
            if paths::exists(&staged)? {
                if paths::exists(&current)? {
                    outgoing.push((current.clone(), self.old_files(cluster_id).join(part)));
                }
                incoming.push((staged, current));
            }
        }
        outgoing.extend(incoming.into_iter().rev());
        Ok(outgoing)
    }
}

fn check_empty(path: &Path) -> Result<(), RunError> {
    let names = SystemFiles.list(path).map_err(|error| failed(path, &error))?;
    match first_in_use(path, &names, &SystemFiles) {
        None => Ok(()),
        Some(name) => Err(RunError::Refused(format!(
            "data directory {} is not empty (it contains {name}), so nothing was restored; use a different --data, or move a former node's files away",
            path.display()
        ))),
    }
}

/// Writes and syncs a complete data directory. Returns its cluster id.
fn write(path: &Path, cluster: NewCluster) -> io::Result<u128> {
    let files = Arc::new(SystemFiles);
    let runtime = Arc::new(SystemRuntime);
    let opened = Directory::open(path, cluster.member.id, files, runtime, LogOptions::default());
    let Opened { directory, log, .. } = opened.map_err(io::Error::other)?;
    let snapshots = SledSnapshots::open(&directory.snapshots())?;
    let snapshots: Arc<dyn Snapshots> =
        Arc::new(MarkedSnapshots::new(snapshots, Arc::clone(directory.marker()), Arc::default()));
    let cluster_id = cluster.id(SystemRuntime.random_id());
    cluster.write(directory.id(), &*log, &snapshots, SystemRuntime.unix_ms())?;
    directory.marker().set_cluster_id(cluster_id).map(|()| cluster_id)
}

/// Renames durably, so that renames survive a crash in order.
fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    [to, from].iter().filter_map(|path| path.parent()).try_for_each(|dir| SystemFiles.sync_dir(dir))
}

fn failed(path: &Path, error: &io::Error) -> RunError {
    access::explain(path, error, format!("cannot write a new cluster into {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(index: u64) -> NewCluster {
        let member = Member { id: 1, address: "a:1".into() };
        NewCluster { former_id: 1, table: RouteInfo::default(), revision: LogId { term: 1, index }, member }
    }

    fn cluster_and_revision(directory: &LockedDirectory) -> (u128, u64) {
        let found = directory.inspect().unwrap();
        (found.marker.cluster_id.unwrap(), found.state.table.revision().unwrap().index)
    }

    #[test]
    fn crash_after_any_rename_is_recoverable() {
        const RENAMES: usize = 2 * CLUSTER_FILES.len();
        for done in 0..=RENAMES {
            let dir = tempfile::tempdir().unwrap();
            let directory = LockedDirectory::empty(dir.path()).unwrap();
            let old = directory.begin_cluster(cluster(10)).unwrap();
            let mut new = directory.stage(cluster(20)).unwrap();
            for (from, to) in &directory.renames(new).unwrap()[..done] {
                rename(from, to).unwrap();
            }
            match done {
                0 => {
                    assert_eq!(
                        (directory.interrupted(), cluster_and_revision(&directory)),
                        (None, (old, 10))
                    );
                    new = directory.begin_cluster(cluster(20)).unwrap();
                }
                RENAMES => assert_eq!(directory.interrupted(), None),
                _ => {
                    let refusal = Directory::read_marker(dir.path(), &SystemFiles).unwrap_err().to_string();
                    assert!(refusal.contains("was interrupted"), "{refusal}");
                    directory.finish(directory.interrupted().unwrap()).unwrap();
                }
            }
            assert_eq!(cluster_and_revision(&directory), (new, 20), "after {done} renames");
            assert_eq!(
                cluster_and_revision(&LockedDirectory::existing(&directory.old_files(new)).unwrap()),
                (old, 10)
            );
        }
    }
}
