//! Builds and loads snapshots. Everything here blocks, so call it on a blocking thread.

use super::applied_state::AppliedState;
use super::membership_codec;
use super::types::{RaftSnapshotMeta, log_id, raft_log_id};
use bytes::Bytes;
use std::io;
use std::sync::Arc;
use storage::route_info::Loader;
use storage::snapshots::{SnapshotMeta, SnapshotReader, SnapshotWriter, Snapshots};
use storage::{ClusterVersion, RouteInfo};

/// The snapshot handle that is passed through openraft.
pub(crate) enum SnapshotData {
    /// A complete snapshot in a store.
    Stored(SnapshotMeta, Arc<dyn Snapshots>),
    /// Received from the leader but not yet committed to this node's store.
    Staged(Box<Staged>),
    /// The initial state, which is not stored.
    Empty,
}

/// A received snapshot whose chunks are all written, but are invisible until the writer commits.
pub(crate) struct Staged {
    pub(crate) writer: Box<dyn SnapshotWriter>,
    pub(crate) table: RouteInfo,
}

/// Converts snapshot metadata to openraft's type.
pub(crate) fn raft_meta(meta: &SnapshotMeta) -> io::Result<RaftSnapshotMeta> {
    Ok(RaftSnapshotMeta {
        last_log_id: Some(raft_log_id(meta.last)),
        last_membership: membership_codec::decode_stored(&meta.membership)?,
    })
}

/// Writes `state` as the newest snapshot. Returns its metadata and size, which is 0 if it already exists.
pub(crate) fn build(
    state: &AppliedState,
    snapshots: &Arc<dyn Snapshots>,
    unix_ms: u64,
) -> io::Result<(SnapshotMeta, u64)> {
    let last = state.table.revision().ok_or_else(|| io::Error::other("nothing to take a snapshot of"))?;
    if let Some(latest) = snapshots.latest()
        && latest.last >= last
    {
        return Ok((latest, 0));
    }
    let hash = state.table.state_hash();
    let meta = SnapshotMeta {
        last,
        membership: membership_codec::encode_stored(&state.membership)?,
        state_hash: hash.total,
        unix_ms,
    };
    let mut writer = snapshots.begin(meta.clone())?;
    let mut bytes = 0;
    for chunk in state.table.chunks_with(hash) {
        let chunk = chunk.map_err(io::Error::other)?;
        writer.chunk(&chunk)?;
        bytes += chunk.len() as u64;
    }
    writer.of_version(state.table.cluster_version());
    writer.commit()?;
    Ok((meta, bytes))
}

/// Loads and verifies the tables from a complete snapshot.
pub(crate) fn load(
    meta: &SnapshotMeta,
    stored: &dyn SnapshotReader,
    known: ClusterVersion,
) -> io::Result<RouteInfo> {
    let mut reader = TableReader::knowing(known);
    let mut number = 0;
    while let Some(chunk) = stored.chunk(number)? {
        reader.chunk(&chunk)?;
        number += 1;
    }
    reader.finish(meta)
}

/// Returns whether `meta` has the same revision as `table`.
pub(crate) fn describes(meta: &RaftSnapshotMeta, table: &RouteInfo) -> bool {
    meta.last_log_id.as_ref().map(log_id) == table.revision()
}

/// Builds tables from the chunks of a snapshot.
pub(crate) struct TableReader {
    loader: Loader,
}

impl TableReader {
    /// Creates a reader that supports cluster versions up to `known`.
    pub(crate) fn knowing(known: ClusterVersion) -> Self {
        Self { loader: Loader::knowing(known) }
    }

    /// Decodes the next chunk.
    pub(crate) fn chunk(&mut self, bytes: &Bytes) -> io::Result<()> {
        self.loader.chunk(bytes).map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))
    }

    /// Returns the tables after the last chunk. The loader verifies their completeness and hash; this also
    /// verifies that they match `meta`.
    pub(crate) fn finish(self, meta: &SnapshotMeta) -> io::Result<RouteInfo> {
        let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
        let table = self.loader.finish().map_err(|e| invalid(e.to_string()))?;
        if table.revision() != Some(meta.last) {
            return Err(invalid(format!(
                "snapshot {} holds the tables of entry {}",
                meta.last,
                table.revision().unwrap_or_default()
            )));
        }
        Ok(table)
    }
}
