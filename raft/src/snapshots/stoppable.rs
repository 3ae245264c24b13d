//! Ties snapshot writes to the node's lifecycle.
//!
//! A write runs on a blocking thread, which outlives a cancelled caller. Without this wrapper it could change
//! the data directory after shutdown has returned.

use crate::local::Lifecycle;
use std::io;
use std::sync::Arc;
use storage::snapshots::{SnapshotMeta, SnapshotReader, SnapshotWriter, Snapshots};
use storage::{ClusterVersion, LogId};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// A snapshot store whose writers count as tasks of the node, and fail at their next step once it has stopped.
pub(crate) struct StoppableSnapshots {
    snapshots: Arc<dyn Snapshots>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl StoppableSnapshots {
    pub(crate) fn new(snapshots: Arc<dyn Snapshots>, lifecycle: &Lifecycle) -> Self {
        Self { snapshots, tasks: lifecycle.tasks.clone(), stop: lifecycle.stop.clone() }
    }
}

impl Snapshots for StoppableSnapshots {
    fn latest(&self) -> Option<SnapshotMeta> {
        self.snapshots.latest()
    }

    fn all(&self) -> Vec<SnapshotMeta> {
        self.snapshots.all()
    }

    fn begin(&self, meta: SnapshotMeta) -> io::Result<Box<dyn SnapshotWriter>> {
        // In this order, a write either fails here or is seen by shutdown.
        let task = self.tasks.token();
        check_running(&self.stop)?;
        let writer = self.snapshots.begin(meta)?;
        Ok(Box::new(StoppableWriter { writer, stop: self.stop.clone(), _task: task }))
    }

    fn open(&self, last: LogId) -> io::Result<Arc<dyn SnapshotReader>> {
        self.snapshots.open(last)
    }
}

struct StoppableWriter {
    writer: Box<dyn SnapshotWriter>,
    stop: CancellationToken,
    /// Declared last, so that it is released after `writer` has removed its incomplete files.
    _task: TaskTrackerToken,
}

impl SnapshotWriter for StoppableWriter {
    fn chunk(&mut self, bytes: &[u8]) -> io::Result<()> {
        check_running(&self.stop)?;
        self.writer.chunk(bytes)
    }

    fn of_version(&mut self, version: ClusterVersion) {
        self.writer.of_version(version);
    }

    fn commit(self: Box<Self>) -> io::Result<()> {
        check_running(&self.stop)?;
        self.writer.commit()
    }
}

fn check_running(stop: &CancellationToken) -> io::Result<()> {
    if stop.is_cancelled() { Err(io::Error::other("the node is stopping")) } else { Ok(()) }
}
