//! Implements [`raft::Directory`] for the data directory.

use super::disk_space::SharedLevel;
use super::lost_files::LostFile;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::disk::SpaceLevel;
use storage::log_place::TruncatedTail;
use storage::marker::{MarkerFile, OutdatedStart, SeenStart};

/// Backed by the marker file and the most recent free space sample.
pub(super) struct RaftDirectory {
    marker: Arc<MarkerFile>,
    level: SharedLevel,
    lost: LostFile,
}

impl RaftDirectory {
    pub(super) fn new(marker: Arc<MarkerFile>, level: SharedLevel, lost: LostFile) -> Self {
        Self { marker, level, lost }
    }
}

impl raft::Directory for RaftDirectory {
    fn cluster_id(&self) -> Option<u128> {
        self.marker.cluster_id()
    }

    fn save_cluster_id(&self, cluster_id: u128) -> io::Result<()> {
        self.marker.save_cluster_id(cluster_id)
    }

    fn truncated_tail(&self) -> Option<TruncatedTail> {
        self.marker.truncated_tail()
    }

    fn forget_truncated_tail(&self) -> io::Result<()> {
        self.marker.forget_truncated_tail()
    }

    fn starts(&self) -> u64 {
        self.marker.starts()
    }

    fn seen_starts(&self) -> Vec<SeenStart> {
        self.marker.seen_starts()
    }

    fn save_seen_start(&self, seen: SeenStart) -> io::Result<()> {
        self.marker.save_seen_start(seen)
    }

    fn forget_seen_start(&self, node_id: u64) -> io::Result<()> {
        self.marker.forget_seen_start(node_id)
    }

    fn outdated(&self) -> Option<OutdatedStart> {
        self.marker.outdated()
    }

    fn save_outdated(&self, at: OutdatedStart) -> io::Result<()> {
        self.marker.save_outdated(at)
    }

    fn is_refused(&self) -> io::Result<bool> {
        self.marker.is_refused()
    }

    fn save_refused(&self) -> io::Result<()> {
        self.marker.save_refused()
    }

    fn lost_file(&self) -> Option<&Path> {
        self.lost.get().map(PathBuf::as_path)
    }

    fn space(&self) -> SpaceLevel {
        self.level.get()
    }
}
