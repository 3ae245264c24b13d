//! Receives a snapshot from the leader in chunks. Everything here blocks, so call it on a blocking thread.

use crate::consensus::membership_codec;
use crate::consensus::snapshot::{Staged, TableReader};
use bytes::Bytes;
use std::io;
use std::sync::Arc;
use storage::ClusterVersion;
use storage::snapshots::{SnapshotMeta, SnapshotWriter, Snapshots};

/// A snapshot that is being received.
pub(crate) struct Receiving {
    meta: SnapshotMeta,
    writer: Box<dyn SnapshotWriter>,
    reader: TableReader,
    next: u32,
}

impl Receiving {
    /// Starts receiving. `known` is the newest cluster version that this node supports.
    pub(crate) fn begin(
        meta: SnapshotMeta,
        snapshots: &Arc<dyn Snapshots>,
        known: ClusterVersion,
    ) -> io::Result<Self> {
        membership_codec::decode_stored(&meta.membership)?;
        let writer = snapshots.begin(meta.clone())?;
        Ok(Self { meta, writer, reader: TableReader::knowing(known), next: 0 })
    }

    /// Writes and decodes consecutive chunks, starting at number `first`.
    pub(crate) fn chunks(&mut self, first: u32, chunks: &[Bytes]) -> io::Result<()> {
        if first != self.next {
            return Err(io::Error::other(format!("received chunk {first}, expected {}", self.next)));
        }
        for chunk in chunks {
            self.writer.chunk(chunk)?;
            self.reader.chunk(chunk)?;
            self.next += 1;
        }
        Ok(())
    }

    /// Verifies that all `chunks` chunks arrived and form a valid snapshot.
    pub(crate) fn finish(self, chunks: u32) -> io::Result<(SnapshotMeta, Staged)> {
        if chunks != self.next {
            return Err(io::Error::other(format!("received only {} of {chunks} chunks", self.next)));
        }
        let table = self.reader.finish(&self.meta)?;
        Ok((self.meta, Staged { writer: self.writer, table }))
    }
}
