//! Tells a node's files from those of other programs. The default directory is `/data` under a supervisor that
//! starts in `/`, so anything may be in it, and in its `log` too.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use storage::directory::{
    LOCK_FILE, LOG_DIR, SNAPSHOTS_DIR, STAGING_DIR, TOKENS_FILE, is_hidden, is_leftover,
};
use storage::log::is_log_file;
use storage::marker::{MARKER_FILE, REFUSED_PREFIX};
use storage::snapshots::SledSnapshots;

/// Says that the wait of an adoption is over, so that a restart does not wait again. It is empty once the adoption is
/// finished, and until then has the overdue brokers as JSON.
pub(crate) const ADOPTED_FILE: &str = "adopted";
/// An empty file that exists from before a cluster is created until it has the entries of Java's KV file.
pub(crate) const KV_PENDING_FILE: &str = "java-kv-pending";
/// The name of that file afterward. It then has the SHA-256 of the last entries of Java's file that agreed with the
/// tables, or a word if none did. An empty file stands for what Java's file had at the time of its modification.
pub(crate) const KV_IMPORTED_FILE: &str = "java-kv-imported";
/// Below cluster version 10, the cluster settings that the node was last given; see [`crate::config::given_settings`].
pub(crate) const GIVEN_SETTINGS_FILE: &str = "given-settings";
/// Below cluster version 10, what the node has enforced under 0.2.0 because the other voters did.
pub(crate) const INHERITED_ACL_FILE: &str = "inherited-acl";
/// Says that `replaceLostData` has given the node its id, and whether it takes the place of a `voter` or a `learner`.
pub(crate) const REPLACEMENT_FILE: &str = "replacement";
/// A node's files beside those of the storage.
pub(super) const NOTES: [&str; 6] = [
    REPLACEMENT_FILE,
    ADOPTED_FILE,
    KV_PENDING_FILE,
    KV_IMPORTED_FILE,
    GIVEN_SETTINGS_FILE,
    INHERITED_ACL_FILE,
];
/// With a cluster id, the directory to which `recover` moves the former files.
pub(super) const OLD_FILES_PREFIX: &str = "before-";

/// A directory that a node writes, which determines the names in it.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Data,
    Log,
    Snapshots,
    /// One snapshot, in which sled chooses the names.
    Snapshot,
}

/// The entries of a directory. Neither list has what belongs with any directory: hidden names, `lost+found`, and the
/// operator's tokens.
#[derive(Default)]
pub(super) struct Entries {
    pub(super) own: Vec<(PathBuf, Kind)>,
    pub(super) foreign: Vec<PathBuf>,
}

impl Kind {
    pub(super) fn list(self, directory: &Path) -> io::Result<Entries> {
        let mut entries = Entries::default();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if is_hidden(&*name) || ["lost+found", TOKENS_FILE].contains(&&*name) {
                continue;
            }
            match self.of_entry(&name) {
                Some(kind) => entries.own.push((entry.path(), kind)),
                None => entries.foreign.push(entry.path()),
            }
        }
        Ok(entries)
    }

    /// Returns `None` for a name that a node does not write. For a file, the kind has no meaning.
    pub(super) fn of_entry(self, name: &str) -> Option<Self> {
        let is_id = |id: &str| id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        match (self, name) {
            (Self::Data, LOG_DIR) => Some(Self::Log),
            (Self::Data, SNAPSHOTS_DIR) => Some(Self::Snapshots),
            (Self::Data, MARKER_FILE | STAGING_DIR) => Some(self),
            (Self::Data, _) if NOTES.contains(&name) => Some(self),
            (Self::Data, _) => {
                let has_id = |prefix| name.strip_prefix(prefix).is_some_and(is_id);
                (is_leftover(name) || has_id(OLD_FILES_PREFIX) || has_id(REFUSED_PREFIX)).then_some(self)
            }
            (Self::Log, _) => is_log_file(name).then_some(self),
            (Self::Snapshots, _) => {
                (name == LOCK_FILE || SledSnapshots::is_snapshot(name)).then_some(Self::Snapshot)
            }
            (Self::Snapshot, _) => Some(self),
        }
    }

    /// Returns whether nothing in the directory, at any depth, is another program's.
    pub(super) fn is_unshared(self, directory: &Path) -> io::Result<bool> {
        let Entries { own, foreign } = self.list(directory)?;
        for (path, kind) in own {
            if path.symlink_metadata()?.is_dir() && !kind.is_unshared(&path)? {
                return Ok(false);
            }
        }
        Ok(foreign.is_empty())
    }
}
