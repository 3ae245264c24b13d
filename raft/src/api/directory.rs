//! The interface to the data directory.

use std::io;
use std::path::Path;
use storage::disk::SpaceLevel;
use storage::log_place::TruncatedTail;
use storage::marker::{MarkerFile, OutdatedStart, SeenStart};

/// The state in the data directory that consensus needs besides the log and the snapshots.
pub trait Directory: Send + Sync + 'static {
    /// The random ID of the cluster that this directory belongs to, or `None` before bootstrap.
    fn cluster_id(&self) -> Option<u128>;

    /// Persists the cluster ID. Called once in a directory's lifetime. May block.
    ///
    /// # Errors
    /// The write failed. The node then does not join.
    fn save_cluster_id(&self, cluster_id: u128) -> io::Result<()>;

    /// The log tail that was truncated when the directory was opened, until
    /// [`Directory::forget_truncated_tail`] clears it. Handshakes report whether there is one. Called often,
    /// so it must not do I/O.
    fn truncated_tail(&self) -> Option<TruncatedTail> {
        None
    }

    /// Clears the truncated tail once the node has caught up. May block.
    ///
    /// # Errors
    /// The write failed. The truncated tail is then reported again after a restart.
    fn forget_truncated_tail(&self) -> io::Result<()> {
        Ok(())
    }

    /// The incarnation number: how many times the directory has been opened, including this time. It must be
    /// durable before the node is created.
    fn starts(&self) -> u64;

    /// The latest persisted incarnation of each other member.
    fn seen_starts(&self) -> Vec<SeenStart> {
        Vec::new()
    }

    /// Persists the latest incarnation of another member. May block.
    ///
    /// # Errors
    /// The write failed. The incarnation is then forgotten on restart.
    fn save_seen_start(&self, _seen: SeenStart) -> io::Result<()> {
        Ok(())
    }

    /// Deletes the persisted incarnation of another member. May block.
    ///
    /// # Errors
    /// The write failed. The incarnation then reappears on restart.
    fn forget_seen_start(&self, _node_id: u64) -> io::Result<()> {
        Ok(())
    }

    /// The fenced marker, if this directory may no longer take part in Raft.
    fn outdated(&self) -> Option<OutdatedStart> {
        None
    }

    /// Persists the fenced marker. May block.
    ///
    /// # Errors
    /// The write failed. After a restart, the node then has to learn from its peers that it is fenced.
    fn save_outdated(&self, _at: OutdatedStart) -> io::Result<()> {
        Ok(())
    }

    /// Whether this restored or recovered cluster was refused its first start. May block.
    ///
    /// # Errors
    /// The read failed. The node then does not start.
    fn is_refused(&self) -> io::Result<bool> {
        Ok(false)
    }

    /// Persists that refusal. May block.
    ///
    /// # Errors
    /// The write failed. The next start then depends on the former cluster's calls again.
    fn save_refused(&self) -> io::Result<()> {
        Ok(())
    }

    /// A file that the next start needs, and that was deleted or changed. The node then accepts neither commands nor entries.
    /// Called often, so it must not do I/O.
    fn lost_file(&self) -> Option<&Path> {
        None
    }

    /// The free space on the disk. At `Low` a leader rejects commands and transfers leadership. At `Min` the
    /// node rejects entries. Called often, so it must not do I/O.
    fn space(&self) -> SpaceLevel {
        SpaceLevel::Ok
    }
}

/// The marker file provides everything except the free space.
impl Directory for MarkerFile {
    fn cluster_id(&self) -> Option<u128> {
        self.get().cluster_id
    }

    fn save_cluster_id(&self, cluster_id: u128) -> io::Result<()> {
        self.set_cluster_id(cluster_id)
    }

    fn truncated_tail(&self) -> Option<TruncatedTail> {
        self.get().truncated_tail
    }

    fn forget_truncated_tail(&self) -> io::Result<()> {
        MarkerFile::forget_truncated_tail(self)
    }

    fn starts(&self) -> u64 {
        self.get().starts
    }

    fn seen_starts(&self) -> Vec<SeenStart> {
        self.get().seen_starts
    }

    fn save_seen_start(&self, seen: SeenStart) -> io::Result<()> {
        self.set_seen_start(seen)
    }

    fn forget_seen_start(&self, node_id: u64) -> io::Result<()> {
        MarkerFile::forget_seen_start(self, node_id)
    }

    fn outdated(&self) -> Option<OutdatedStart> {
        self.get().outdated
    }

    fn save_outdated(&self, at: OutdatedStart) -> io::Result<()> {
        self.set_outdated(at)
    }

    fn is_refused(&self) -> io::Result<bool> {
        MarkerFile::is_refused(self)
    }

    fn save_refused(&self) -> io::Result<()> {
        self.set_refused()
    }
}
