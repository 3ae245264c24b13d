//! Records the newest durable snapshot in the marker file, so that a node that has lost it refuses to start.

use super::lost_files::LostFile;
use std::io;
use std::sync::Arc;
use storage::marker::MarkerFile;
use storage::snapshots::{SledSnapshots, SnapshotMeta, SnapshotReader, SnapshotWriter, Snapshots};
use storage::{ClusterVersion, LogId};

/// A sled snapshot store that records its newest snapshot in the marker.
pub(super) struct MarkedSnapshots {
    snapshots: SledSnapshots,
    marker: Arc<MarkerFile>,
    lost: LostFile,
}

impl MarkedSnapshots {
    pub(super) fn new(snapshots: SledSnapshots, marker: Arc<MarkerFile>, lost: LostFile) -> Self {
        Self { snapshots, marker, lost }
    }
}

impl Snapshots for MarkedSnapshots {
    fn latest(&self) -> Option<SnapshotMeta> {
        self.snapshots.latest()
    }

    fn all(&self) -> Vec<SnapshotMeta> {
        self.snapshots.all()
    }

    fn begin(&self, meta: SnapshotMeta) -> io::Result<Box<dyn SnapshotWriter>> {
        // The purge that follows would fail and end the process, which may have the only copy of the tables.
        if let Some(path) = self.lost.get() {
            return Err(io::Error::other(format!("{} was deleted or changed", path.display())));
        }
        let last = meta.last;
        let writer = self.snapshots.begin(meta)?;
        Ok(Box::new(MarkedWriter {
            writer,
            marker: Arc::clone(&self.marker),
            last,
            version: ClusterVersion::FIRST,
        }))
    }

    fn open(&self, last: LogId) -> io::Result<Arc<dyn SnapshotReader>> {
        self.snapshots.open(last)
    }
}

/// Writes a snapshot and records it in the marker once it is durable.
struct MarkedWriter {
    writer: Box<dyn SnapshotWriter>,
    marker: Arc<MarkerFile>,
    last: LogId,
    version: ClusterVersion,
}

impl SnapshotWriter for MarkedWriter {
    fn chunk(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.writer.chunk(bytes)
    }

    fn of_version(&mut self, version: ClusterVersion) {
        self.version = version;
    }

    fn commit(self: Box<Self>) -> io::Result<()> {
        self.marker.note_cluster_version(self.version)?;
        self.writer.commit()?;
        self.marker.set_snapshot(self.last)
    }
}
