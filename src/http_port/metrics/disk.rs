//! Disk metrics. A separate task samples them, so that a scrape succeeds even while the disk hangs.

use super::out::MetricWriter;
use arc_swap::ArcSwapOption;
use prometheus_client::registry::Unit;
use raft::util::on_thread;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, fs};
use storage::directory::is_hidden;
use storage::disk::{FileSystemSpace, Space, SpaceSource};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// The latest sample: the file system's space, and the size of the data directory in bytes.
#[derive(Debug, Default)]
pub(in crate::http_port) struct DiskUsage(ArcSwapOption<(Space, u64)>);

impl DiskUsage {
    /// Samples until the task is dropped.
    pub(in crate::http_port) async fn follow(&self, data: PathBuf) {
        loop {
            let data = data.clone();
            let sample = move || Some((FileSystemSpace::new(data.clone()).space().ok()?, bytes_below(&data)));
            self.0.store(on_thread(sample).await.ok().flatten().map(Arc::new));
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
    }

    pub(super) fn write(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let Some((space, used)) = self.0.load().as_deref().copied() else { return Ok(()) };
        let bytes = Some(&Unit::Bytes);
        out.gauge(
            "disk_free",
            "Free space on the file system of the data directory",
            bytes,
            space.free_bytes,
        )?;
        out.gauge("disk_size", "Size of the file system of the data directory", bytes, space.total_bytes)?;
        out.gauge("data_directory", "Disk space used by the log, snapshots and reserve", bytes, used)
    }
}

/// Returns a directory's disk usage. Does not follow symlinks, and skips files that are deleted meanwhile.
fn bytes_below(directory: &Path) -> u64 {
    let bytes = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_below(&entry.path()),
        Ok(metadata) => metadata.blocks() * BLOCK_BYTES,
        Err(_) => 0,
    };
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter(|entry| !is_hidden(entry.file_name())).map(bytes).sum()
}
