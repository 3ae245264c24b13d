//! Makes a data directory that of a new cluster of one node: the last step of `restore` and `recover`.
//!
//! The new files are written in a folder inside the directory, which may be a mount point, and then renamed into place.
//! The old marker leaves first and the new one comes last. A node refuses a directory without a marker, so after a crash
//! it finds the old cluster, the new one, or a refusal, and never a mixture.

use super::access;
use super::inspection::LockedDirectory;
use super::marked_snapshots::MarkedSnapshots;
use crate::node::RunError;
use raft::NewCluster;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};
use storage::directory::{Directory, LOCK_FILE, LOG_DIR, Opened, SNAPSHOTS_DIR, STAGING_DIR, is_leftover};
use storage::files::{Files, SystemFiles};
use storage::log::LogOptions;
use storage::marker::MARKER_FILE;
use storage::runtime::{Runtime, SystemRuntime};
use storage::snapshots::{SledSnapshots, Snapshots};

/// What belongs to one cluster, in the order in which it leaves.
const PARTS: [&str; 3] = [MARKER_FILE, LOG_DIR, SNAPSHOTS_DIR];

impl LockedDirectory {
    /// Locks a directory that holds nothing, and makes it if there is none.
    pub(crate) fn empty(path: &Path) -> Result<Self, RunError> {
        SystemFiles.create_dir(path).map_err(|error| failed(path, &error))?;
        // Before the lock, so that a mistyped path gets no lock file; after it, since a node may have come between.
        check_empty(path)?;
        let locked = Self::lock(path)?;
        check_empty(path).map(|()| locked)
    }

    /// Writes the new cluster, and moves what was here to [`Self::old_files`]. Gives the new cluster id.
    pub(crate) fn begin_cluster(&self, cluster: NewCluster) -> Result<u128, RunError> {
        let cluster_id = self.stage(cluster).map_err(|error| {
            // The disk may be full; the next attempt removes what stays.
            let _ = fs::remove_dir_all(self.staging());
            failed(&self.path, &error)
        })?;
        self.finish(cluster_id).map(|()| cluster_id)
    }

    /// The id of the new cluster, if a `recover` was interrupted between its renames.
    pub(crate) fn interrupted(&self) -> Option<u128> {
        let cluster_id = Directory::read_marker(&self.staging(), &SystemFiles).ok()??.cluster_id?;
        self.old_files(cluster_id).join(MARKER_FILE).exists().then_some(cluster_id)
    }

    /// Carries out the renames that are left.
    pub(crate) fn finish(&self, cluster_id: u128) -> Result<(), RunError> {
        let renamed = self.renames(cluster_id).iter().try_for_each(|(from, to)| rename(from, to));
        let removed = renamed.and_then(|()| fs::remove_dir_all(self.staging()));
        removed.map_err(|error| failed(&self.path, &error))
    }

    /// Where the files of the cluster before this one are kept.
    pub(crate) fn old_files(&self, cluster_id: u128) -> PathBuf {
        self.path.join(format!("before-{cluster_id:032x}"))
    }

    fn staging(&self) -> PathBuf {
        self.path.join(STAGING_DIR)
    }

    fn stage(&self, cluster: NewCluster) -> io::Result<u128> {
        let staging = self.staging();
        if staging.exists() {
            fs::remove_dir_all(&staging)?;
        }
        let cluster_id = write(&staging, cluster)?;
        let (mut made, mut model) = (vec![staging, self.path.join(LOCK_FILE)], self.path.join(MARKER_FILE));
        if model.exists() {
            SystemFiles.create_dir(&self.old_files(cluster_id))?;
            made.push(self.old_files(cluster_id));
        } else {
            model.clone_from(&self.path);
        }
        made.iter().try_for_each(|path| access::give_to_owner_of(&model, path))?;
        Ok(cluster_id)
    }

    /// From where to where, in order. A part that has left the staging folder is in its place.
    fn renames(&self, cluster_id: u128) -> Vec<(PathBuf, PathBuf)> {
        let (staging, old) = (self.staging(), self.old_files(cluster_id));
        let staged = PARTS.into_iter().filter(|part| staging.join(part).exists());
        let leaving = staged.clone().map(|part| (self.path.join(part), old.join(part)));
        let coming = staged.rev().map(|part| (staging.join(part), self.path.join(part)));
        leaving.filter(|(from, _)| from.exists()).chain(coming).collect()
    }
}

fn check_empty(path: &Path) -> Result<(), RunError> {
    let names = SystemFiles.list(path).map_err(|error| failed(path, &error))?;
    match names.iter().find(|name| !is_leftover(name)) {
        None => Ok(()),
        Some(name) => Err(RunError::Refused(format!(
            "nothing was restored; move away what is in {}, or name another directory with --data: it is not empty, it has {name}",
            path.display()
        ))),
    }
}

/// Writes a whole data directory, synced. Gives the id of its cluster.
fn write(path: &Path, cluster: NewCluster) -> io::Result<u128> {
    let (files, runtime) = (Arc::new(SystemFiles), Arc::new(SystemRuntime));
    let opened = Directory::open(path, cluster.member.id, files, runtime, LogOptions::default());
    let Opened { directory, log, .. } = opened.map_err(io::Error::other)?;
    let snapshots = SledSnapshots::open(&directory.snapshots())?;
    let snapshots: Arc<dyn Snapshots> =
        Arc::new(MarkedSnapshots::new(snapshots, Arc::clone(directory.marker())));
    cluster.write(directory.id(), &*log, &snapshots, SystemRuntime.unix_ms())?;
    let cluster_id = SystemRuntime.random_id();
    directory.marker().set_cluster_id(cluster_id).map(|()| cluster_id)
}

/// Durable before the next one begins.
fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    [to, from].iter().filter_map(|path| path.parent()).try_for_each(|dir| SystemFiles.sync_dir(dir))
}

fn failed(path: &Path, error: &io::Error) -> RunError {
    access::explain(
        path,
        error.kind(),
        format!("cannot write a new cluster into {}: {error}", path.display()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use raft::Member;
    use storage::{LogId, RouteInfo};

    fn cluster(index: u64) -> NewCluster {
        let member = Member { id: 1, address: "a:1".into() };
        NewCluster { table: RouteInfo::default(), revision: LogId { term: 1, index }, member }
    }

    fn holds(directory: &LockedDirectory) -> (u128, u64) {
        let found = directory.inspect().unwrap();
        (found.marker.cluster_id.unwrap(), found.state.table.revision().unwrap().index)
    }

    #[test]
    fn a_crash_after_any_rename_leaves_the_old_cluster_the_new_one_or_a_refusal_that_can_be_finished() {
        const RENAMES: usize = 2 * PARTS.len();
        for done in 0..=RENAMES {
            let dir = tempfile::tempdir().unwrap();
            let directory = LockedDirectory::empty(dir.path()).unwrap();
            let old = directory.begin_cluster(cluster(10)).unwrap();
            let mut new = directory.stage(cluster(20)).unwrap();
            directory.renames(new)[..done].iter().for_each(|(from, to)| rename(from, to).unwrap());
            match done {
                0 => {
                    assert_eq!((directory.interrupted(), holds(&directory)), (None, (old, 10)));
                    new = directory.begin_cluster(cluster(20)).unwrap();
                }
                RENAMES => assert_eq!(directory.interrupted(), None),
                _ => {
                    let refusal = Directory::read_marker(dir.path(), &SystemFiles).unwrap_err().to_string();
                    assert!(refusal.contains("was interrupted"), "{refusal}");
                    directory.finish(directory.interrupted().unwrap()).unwrap();
                }
            }
            assert_eq!(holds(&directory), (new, 20), "after {done} renames");
            assert_eq!(holds(&LockedDirectory::existing(&directory.old_files(new)).unwrap()), (old, 10));
        }
    }
}
