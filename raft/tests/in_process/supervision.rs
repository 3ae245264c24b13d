//! A part of a node that stops working fails the node, or raises an alert.

use crate::common::{Cluster, eventually, in_secs, put};
use raft::SnapshotPolicy;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use storage::LogId;
use storage::snapshots::{MemorySnapshots, SnapshotMeta, SnapshotReader, SnapshotWriter, Snapshots};
use tokio::time::timeout;

/// Calls one function when the node lists its snapshots for a purge, and another when it begins a new one.
struct Hooked<L, B> {
    snapshots: MemorySnapshots,
    on_list: L,
    on_begin: B,
}

impl<L: Fn() + Send + Sync + 'static, B: Fn() + Send + Sync + 'static> Snapshots for Hooked<L, B> {
    fn latest(&self) -> Option<SnapshotMeta> {
        self.snapshots.latest()
    }

    fn all(&self) -> Vec<SnapshotMeta> {
        (self.on_list)();
        self.snapshots.all()
    }

    fn begin(&self, meta: SnapshotMeta) -> io::Result<Box<dyn SnapshotWriter>> {
        (self.on_begin)();
        self.snapshots.begin(meta)
    }

    fn open(&self, last: LogId) -> io::Result<Arc<dyn SnapshotReader>> {
        self.snapshots.open(last)
    }
}

#[tokio::test(start_paused = true)]
async fn panic_in_a_task_fails_the_node() {
    let mut cluster = Cluster::new(1, |_| ());
    let snapshots =
        Hooked { snapshots: MemorySnapshots::new(), on_list: || panic!("a bug"), on_begin: || () };
    cluster.start_with(1, |parts| parts.snapshots = Arc::new(snapshots)).await;
    let why = timeout(Duration::from_secs(10), cluster.node(1).died()).await.unwrap();
    assert_eq!(why, "the task 'snapshots' panicked: a bug");
}

#[tokio::test(start_paused = true)]
async fn log_that_fails_while_idle_fails_the_node() {
    let cluster = Cluster::started(1, |_| ()).await;
    cluster.disks[0].log.fail_while_idle();
    let why = timeout(Duration::from_secs(10), cluster.node(1).died()).await.unwrap();
    assert!(why.contains("no longer writable"), "{why}");
}

/// Runs in real time, because only a runtime with several threads writes snapshots on a thread of their own.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn snapshot_that_does_not_finish_raises_an_alert() {
    let policy = SnapshotPolicy { age: Duration::ZERO, ..SnapshotPolicy::default() };
    let mut cluster = Cluster::new(1, |options| options.snapshots = policy);
    let (resume, resumed) = std::sync::mpsc::channel::<()>();
    let resumed = std::sync::Mutex::new(resumed);
    let on_begin = move || resumed.lock().unwrap().recv().unwrap_or_default();
    let snapshots = Hooked { snapshots: MemorySnapshots::new(), on_list: || (), on_begin };
    cluster.start_with(1, |parts| parts.snapshots = Arc::new(snapshots)).await;
    let node = cluster.node(cluster.leader().await);
    node.propose(put("k", "v"), in_secs(30)).await.unwrap();
    let is_raised = || node.status().alerts.contains("snapshot does not finish");
    let deadline = in_secs(90);
    while !is_raised() {
        assert!(tokio::time::Instant::now() < deadline, "no alert");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    drop(resume);
    eventually("the alert ends", || !is_raised()).await;
    cluster.stop().await;
}
