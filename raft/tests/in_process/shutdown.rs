//! Shutdown while a blocking thread writes to the data directory.

use crate::common::{Cluster, eventually, in_secs, put};
use futures_util::FutureExt;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use storage::LogId;
use storage::snapshots::{MemorySnapshots, SnapshotMeta, SnapshotReader, SnapshotWriter, Snapshots};

/// A store in which a write blocks until the sender of `gate` is dropped.
struct GatedSnapshots {
    snapshots: MemorySnapshots,
    gate: Mutex<mpsc::Receiver<()>>,
    has_begun: AtomicBool,
}

impl Snapshots for GatedSnapshots {
    fn latest(&self) -> Option<SnapshotMeta> {
        self.snapshots.latest()
    }

    fn all(&self) -> Vec<SnapshotMeta> {
        self.snapshots.all()
    }

    fn begin(&self, meta: SnapshotMeta) -> io::Result<Box<dyn SnapshotWriter>> {
        self.has_begun.store(true, Ordering::Relaxed);
        self.gate.lock().unwrap().recv().unwrap_err();
        self.snapshots.begin(meta)
    }

    fn open(&self, last: LogId) -> io::Result<Arc<dyn SnapshotReader>> {
        self.snapshots.open(last)
    }
}

/// Needs several threads, because a single-threaded runtime writes inline.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_aborts_a_snapshot_and_waits_for_its_writer() {
    let (open, gate) = mpsc::channel();
    let store = Arc::new(GatedSnapshots {
        snapshots: MemorySnapshots::new(),
        gate: gate.into(),
        has_begun: false.into(),
    });
    let mut cluster = Cluster::new(1, |options| options.snapshots.entries = 1);
    cluster.start_with(1, |parts| parts.snapshots = store.clone()).await;
    let node = cluster.node(cluster.leader().await);
    node.propose(put("k", "v"), in_secs(30)).await.unwrap();
    eventually("a snapshot has begun", || store.has_begun.load(Ordering::Relaxed)).await;

    // The first call gives up on the blocked writer after a timeout. Later calls wait for all tasks.
    node.shutdown().await;
    assert!(node.shutdown().now_or_never().is_none(), "the writer does not count as a task");
    drop(open);
    node.shutdown().await;
    assert!(store.latest().is_none(), "a snapshot was committed after the shutdown");
}
