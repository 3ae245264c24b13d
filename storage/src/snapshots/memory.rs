//! An in-memory snapshot store with the same semantics as the on-disk one.

use super::{
    KEPT_MAX, SnapshotMeta, SnapshotReader, SnapshotWriter, Snapshots, check_chunk_size, no_such_snapshot,
};
use crate::LogId;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// An in-memory snapshot store. Clones share their snapshots, so a clone can model a restart.
#[derive(Debug, Clone, Default)]
pub struct MemorySnapshots {
    kept: Arc<Mutex<SnapshotsByLogId>>,
}

type SnapshotsByLogId = BTreeMap<LogId, (SnapshotMeta, Vec<Bytes>)>;

impl MemorySnapshots {
    /// Creates an empty store.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns an independent store with the same snapshots.
    #[must_use]
    pub fn copy(&self) -> Self {
        Self { kept: Arc::new(Mutex::new(self.kept().clone())) }
    }

    fn kept(&self) -> MutexGuard<'_, SnapshotsByLogId> {
        self.kept.lock()
    }
}

impl Snapshots for MemorySnapshots {
    fn latest(&self) -> Option<SnapshotMeta> {
        self.kept().values().next_back().map(|(meta, _)| meta.clone())
    }

    fn all(&self) -> Vec<SnapshotMeta> {
        self.kept().values().map(|(meta, _)| meta.clone()).collect()
    }

    fn begin(&self, meta: SnapshotMeta) -> io::Result<Box<dyn SnapshotWriter>> {
        Ok(Box::new(MemoryWriter { store: self.clone(), meta, chunks: Vec::new() }))
    }

    fn open(&self, last: LogId) -> io::Result<Arc<dyn SnapshotReader>> {
        let kept = self.kept();
        let (_, chunks) = kept.get(&last).ok_or_else(|| no_such_snapshot(last))?;
        Ok(Arc::new(MemoryReader(chunks.clone())))
    }
}

struct MemoryReader(Vec<Bytes>);

impl SnapshotReader for MemoryReader {
    fn chunk(&self, number: u32) -> io::Result<Option<Bytes>> {
        Ok(usize::try_from(number).ok().and_then(|n| self.0.get(n)).cloned())
    }
}

struct MemoryWriter {
    store: MemorySnapshots,
    meta: SnapshotMeta,
    chunks: Vec<Bytes>,
}

impl SnapshotWriter for MemoryWriter {
    fn chunk(&mut self, bytes: &[u8]) -> io::Result<()> {
        check_chunk_size(bytes)?;
        self.chunks.push(Bytes::copy_from_slice(bytes));
        Ok(())
    }

    fn commit(self: Box<Self>) -> io::Result<()> {
        let mut kept = self.store.kept();
        kept.insert(self.meta.last, (self.meta, self.chunks));
        while kept.len() > KEPT_MAX {
            kept.pop_first();
        }
        Ok(())
    }
}
