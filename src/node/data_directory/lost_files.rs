//! Notices files that were deleted, emptied or replaced under a running node. Writes to such a file still succeed,
//! and are lost at the next start.

use raft::util::on_thread;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use storage::log::FileLog;
use storage::marker::MarkerFile;
use storage::snapshots::SledSnapshots;
use tokio::time::sleep;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The first file that was found lost. It stays set, because a file that is put back may be an older copy.
pub(super) type LostFile = Arc<OnceLock<PathBuf>>;

/// The owners of the files that the next start needs.
#[derive(Clone)]
pub(super) struct NeededFiles {
    pub(super) marker: Arc<MarkerFile>,
    pub(super) log: Arc<FileLog>,
    pub(super) snapshots: SledSnapshots,
}

impl NeededFiles {
    /// Checks the files until one is lost, or the task is dropped.
    pub(super) async fn watch(self, lost: LostFile) {
        while lost.get().is_none() {
            sleep(CHECK_INTERVAL).await;
            let files = self.clone();
            if let Ok(Some(path)) = on_thread(move || files.find_lost()).await {
                lost.get_or_init(|| path);
            }
        }
    }

    fn find_lost(&self) -> Option<PathBuf> {
        self.marker.find_lost().or_else(|| self.log.find_lost()).or_else(|| self.snapshots.find_lost())
    }
}
