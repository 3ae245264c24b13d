//! The state behind [`super::MemoryFiles`]: directory entries, inodes and injected faults.

use super::inode::{Inode, coin};
use crate::split_mix::SplitMix;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

/// A fault to inject into an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The operation fails with this error, possibly after a partial write. Later operations succeed.
    Error(io::ErrorKind),
    /// The operation and all later ones fail, until [`super::MemoryFiles::power_cut`] is called.
    PowerOff,
}

/// A simulated disk with a single file system.
#[derive(Default)]
pub(super) struct Disk {
    /// Directory entries as seen by a process.
    pub(super) names: BTreeMap<PathBuf, usize>,
    pub(super) dirs: BTreeSet<PathBuf>,
    /// Directory entries that survive a power loss.
    pub(super) durable: BTreeMap<PathBuf, usize>,
    pub(super) durable_dirs: BTreeSet<PathBuf>,
    /// Unsynced directory changes, in order.
    pub(super) pending: Vec<NameChange>,
    pub(super) inodes: Vec<Inode>,
    pub(super) locks: BTreeSet<PathBuf>,
    /// Number of mutating operations so far.
    pub(super) operations: u64,
    pub(super) faults: BTreeMap<u64, Fault>,
    pub(super) off: bool,
    /// Incremented on every restart to invalidate older handles.
    pub(super) boot: u64,
    pub(super) capacity: Option<u64>,
}

/// An unsynced change to a directory.
#[derive(Clone)]
pub(super) enum NameChange {
    Dir(PathBuf),
    Create(PathBuf, usize),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

impl Disk {
    pub(super) fn powered(&self) -> io::Result<()> {
        if self.off { Err(io::Error::other("the power is off")) } else { Ok(()) }
    }

    pub(super) fn operation(&mut self) -> io::Result<()> {
        self.powered()?;
        self.operations += 1;
        match self.faults.get(&self.operations) {
            None => Ok(()),
            Some(&Fault::Error(kind)) => Err(kind.into()),
            Some(Fault::PowerOff) => {
                self.off = true;
                self.powered()
            }
        }
    }

    pub(super) fn check_capacity(&self, inode: usize, length: usize) -> io::Result<()> {
        let Some(capacity) = self.capacity else { return Ok(()) };
        let named: BTreeSet<usize> = self.names.values().copied().collect();
        let others =
            named.iter().filter(|&&other| other != inode).map(|&other| self.inodes[other].bytes.len());
        let needed = others.sum::<usize>() + length;
        let grows = length > self.inodes[inode].bytes.len();
        if grows && needed as u64 > capacity { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    pub(super) fn make_durable(&mut self, change: NameChange) {
        match change {
            NameChange::Dir(path) => {
                self.durable_dirs.insert(path);
            }
            NameChange::Create(path, inode) => {
                self.durable.insert(path, inode);
            }
            NameChange::Rename(from, to) => {
                if let Some(inode) = self.durable.remove(&from) {
                    self.durable.insert(to, inode);
                }
            }
            NameChange::Remove(path) => {
                self.durable.remove(&path);
            }
        }
    }

    /// Simulates a power loss: for each directory, a random prefix of the unsynced changes survives.
    pub(super) fn lose_names(&mut self, random: &mut SplitMix) {
        let mut lost = BTreeSet::new();
        for change in std::mem::take(&mut self.pending) {
            let dir = change.dir().map(Path::to_path_buf);
            if !lost.contains(&dir) && coin(random) {
                self.make_durable(change);
            } else {
                lost.insert(dir);
            }
        }
        // A file is lost if its directory is.
        let mut dirs = self.durable_dirs.clone();
        dirs.retain(|path| path.ancestors().all(|dir| is_root(dir) || self.durable_dirs.contains(dir)));
        self.durable_dirs.clone_from(&dirs);
        self.durable.retain(|path, _| path.ancestors().skip(1).all(|dir| is_root(dir) || dirs.contains(dir)));
        self.names.clone_from(&self.durable);
        self.dirs = dirs;
    }

    pub(super) fn restart(&mut self) {
        self.boot += 1;
        self.off = false;
        self.faults.clear();
        self.locks.clear();
    }
}

impl NameChange {
    pub(super) fn dir(&self) -> Option<&Path> {
        match self {
            Self::Dir(path) | Self::Create(path, _) | Self::Rename(_, path) | Self::Remove(path) => {
                path.parent()
            }
        }
    }
}

pub(super) fn is_root(dir: &Path) -> bool {
    dir.parent().is_none()
}
