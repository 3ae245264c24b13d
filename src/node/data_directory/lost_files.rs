//! Notices files that were deleted under a running node. Writes to an unlinked file still succeed, and are lost at
//! the next start.

use raft::util::on_thread;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use storage::log::FileLog;
use storage::snapshots::SledSnapshots;
use tokio::time::sleep;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The first file that was found missing. It stays set, because a file that is put back may be an older copy.
pub(super) type LostFile = Arc<OnceLock<PathBuf>>;

/// The owners of the files that the next start needs.
#[derive(Clone)]
pub(super) struct NeededFiles {
    pub(super) marker: PathBuf,
    pub(super) log: Arc<FileLog>,
    pub(super) snapshots: SledSnapshots,
}

impl NeededFiles {
    /// Checks the files until one is missing, or the task is dropped.
    pub(super) async fn watch(self, lost: LostFile) {
        while lost.get().is_none() {
            sleep(CHECK_INTERVAL).await;
            let files = self.clone();
            if let Ok(Some(path)) = on_thread(move || files.find_missing()).await {
                lost.get_or_init(|| path);
            }
        }
    }

    fn find_missing(&self) -> Option<PathBuf> {
        let paths = || [vec![self.marker.clone()], self.log.paths(), self.snapshots.newest_paths()].concat();
        // The node may have removed the file itself since it was listed.
        paths().into_iter().find(|path| matches!(path.try_exists(), Ok(false)) && paths().contains(path))
    }
}
