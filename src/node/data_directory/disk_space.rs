//! Monitors free space on the data directory's disk.

use raft::WarnLimit;
use raft::util::on_thread;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;
use storage::disk::{DiskGuard, SpaceLevel};
use tokio::sync::watch::Sender;
use tokio::time::sleep;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The most recently sampled level, shared between the sampling task and consensus. Clones share the value.
#[derive(Debug, Clone)]
pub struct SharedLevel(Arc<AtomicU8>);

impl SharedLevel {
    /// Starts at `level`.
    #[must_use]
    pub fn new(level: SpaceLevel) -> Self {
        Self(Arc::new(AtomicU8::new(to_byte(level))))
    }

    pub(super) fn get(&self) -> SpaceLevel {
        match self.0.load(Ordering::Relaxed) {
            0 => SpaceLevel::Ok,
            1 => SpaceLevel::Low,
            _ => SpaceLevel::Min,
        }
    }

    /// Sets the level for all clones, and returns whether it changed.
    pub fn set(&self, level: SpaceLevel) -> bool {
        let byte = to_byte(level);
        self.0.swap(byte, Ordering::Relaxed) != byte
    }
}

/// Samples the free space until the task is dropped.
pub(super) async fn watch(mut guard: DiskGuard, level: SharedLevel, free_bytes: Sender<Option<u64>>) {
    let warnings = WarnLimit::new();
    loop {
        let sampling = on_thread(move || {
            let sampled = guard.sample();
            (guard, sampled)
        });
        let Ok((returned, sampled)) = sampling.await else { return };
        guard = returned;
        match sampled {
            Ok(status) => {
                free_bytes.send_replace(Some(status.free_bytes));
                if level.set(status.level) {
                    let free_bytes = status.free_bytes;
                    match status.level {
                        SpaceLevel::Ok => tracing::info!(free_bytes, "the disk has enough space again"),
                        SpaceLevel::Low => tracing::warn!(free_bytes, "the disk is low on space"),
                        SpaceLevel::Min => {
                            tracing::warn!(free_bytes, "the disk has no space for more entries")
                        }
                    }
                }
            }
            // A deleted directory has an alert of its own.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => {
                if let Some(held_back) = warnings.allow() {
                    tracing::warn!(%error, held_back, "failed to query free disk space");
                }
            }
        }
        sleep(SAMPLE_INTERVAL).await;
    }
}

fn to_byte(level: SpaceLevel) -> u8 {
    match level {
        SpaceLevel::Ok => 0,
        SpaceLevel::Low => 1,
        SpaceLevel::Min => 2,
    }
}
