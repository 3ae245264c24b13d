//! openraft's state machine over [`RouteInfo`]. Nothing else modifies the tables.

use super::applied_state::{AppliedState, AppliedStatePublisher};
use super::log_store::LogStore;
use super::snapshot::{self, SnapshotData, Staged};
use super::types::{
    Batch, EntryOutcomes, Membership, RaftLogId, RaftSnapshotMeta, StoredMembership, Types, command_bytes,
    log_id, raft_log_id,
};
use super::verified::VerifiedEntries;
use crate::api::Metrics;
use crate::util::{Cost, Priority, SlowLog, background, blocking, offload};
use futures_util::{Stream, TryStreamExt};
use openraft::EntryPayload;
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use std::future::ready;
use std::io;
use std::sync::Arc;
use storage::runtime::Runtime;
use storage::snapshots::{SnapshotMeta, Snapshots};
use storage::{ClusterVersion, Command, LogId, RouteInfo, entry};
use tokio::time::Instant;

/// Entries are applied in slices of roughly this many bytes.
const SLICE_BYTES: usize = 256 << 10;
/// The maximum number of entries in a slice.
const SLICE_ENTRIES: usize = 512;

static APPLIES: SlowLog = SlowLog::new("apply");

/// openraft's snapshot.
type RaftSnapshot = openraft::type_config::alias::SnapshotOf<Types, SnapshotData>;

/// Applies committed entries and snapshots to the tables.
pub(crate) struct StateMachine {
    tables: Tables,
    log: LogStore,
    publisher: Arc<AppliedStatePublisher>,
    snapshots: Arc<dyn Snapshots>,
    runtime: Arc<dyn Runtime>,
    /// The newest cluster version that this node supports.
    known: ClusterVersion,
    metrics: Arc<Metrics>,
    verified: VerifiedEntries,
}

/// The replicated state.
#[derive(Default)]
struct Tables {
    table: RouteInfo,
    membership: Arc<StoredMembership>,
}

impl StateMachine {
    /// Creates an empty state machine. openraft then installs the newest snapshot.
    pub(crate) fn new(
        log: LogStore,
        publisher: Arc<AppliedStatePublisher>,
        snapshots: Arc<dyn Snapshots>,
        runtime: Arc<dyn Runtime>,
        known: ClusterVersion,
        metrics: Arc<Metrics>,
        verified: VerifiedEntries,
    ) -> Self {
        Self { tables: Tables::default(), log, publisher, snapshots, runtime, known, metrics, verified }
    }

    /// Applies entries in order. Expensive work is offloaded, because openraft's core and heartbeats share
    /// this thread.
    async fn apply_slice(&mut self, slice: Slice) -> io::Result<()> {
        let begun = Instant::now();
        let bytes = slice.bytes;
        let known = self.known;
        let publisher = Arc::clone(&self.publisher);
        let take = |(entry, _): &EntryResponder<Types>| match &entry.payload {
            EntryPayload::Normal(batch) if entry::needed_version(&batch.0) <= known => {
                self.verified.take(&batch.0)
            }
            _ => None,
        };
        let verified: Vec<_> = slice.entries.iter().map(take).collect();
        let cost = Cost::parse(if verified.iter().all(Option::is_some) { 0 } else { bytes });
        let decode = move || -> io::Result<Vec<Decoded>> {
            let entries = slice.entries.into_iter().zip(verified);
            entries.map(|(entry, verified)| Decoded::new(entry, verified, known)).collect()
        };
        let entries = offload(cost, Priority::Normal, decode).await??;
        let table = &self.tables.table;
        let decoded = Instant::now();
        let commands = entries.iter().flat_map(|entry| entry.commands.iter());
        let rows: usize = commands.map(|command| table.rows_touched(&command.change)).sum();
        let mut tables = std::mem::take(&mut self.tables);
        let apply = move || {
            for entry in entries {
                tables.apply(entry, &publisher);
            }
            tables
        };
        self.tables = offload(Cost::parse(bytes) + Cost::rows(rows), Priority::Normal, apply).await?;
        self.metrics.apply.record(begun.elapsed());
        APPLIES.note(format_args!("{bytes} bytes, {rows} rows"), &[("decode", begun), ("apply", decoded)]);
        Ok(())
    }
}

/// Entries that are applied together.
#[derive(Default)]
struct Slice {
    entries: Vec<EntryResponder<Types>>,
    bytes: usize,
}

impl Slice {
    fn push(&mut self, (entry, responder): EntryResponder<Types>) {
        self.bytes += command_bytes(&entry);
        self.entries.push((entry, responder));
    }
}

impl Tables {
    fn state(&self) -> AppliedState {
        // Cheap: the maps are persistent and share unchanged nodes.
        AppliedState { table: Arc::new(self.table.clone()), membership: Arc::clone(&self.membership) }
    }

    fn apply(&mut self, entry: Decoded, publisher: &AppliedStatePublisher) {
        let Decoded { raft_id, membership, has_commands, commands, responder } = entry;
        if let Some(membership) = membership {
            self.membership = Arc::new(StoredMembership::new(Some(raft_id), membership));
        }
        let id = log_id(&raft_id);
        let applied = self.table.apply_entry(id, &commands);
        publisher.publish_entry(self.state(), id, applied.events, applied.origins, has_commands);
        if let Some(responder) = responder {
            responder.send(EntryOutcomes(applied.outcomes));
        }
    }
}

/// An entry with its commands decoded.
struct Decoded {
    raft_id: RaftLogId,
    membership: Option<Membership>,
    has_commands: bool,
    commands: Vec<Command>,
    responder: Option<ApplyResponder<Types>>,
}

impl Decoded {
    fn new(
        (entry, responder): EntryResponder<Types>,
        verified: Option<Vec<Command>>,
        known: ClusterVersion,
    ) -> io::Result<Self> {
        let raft_id = entry.log_id;
        let (membership, has_commands, commands) = match entry.payload {
            EntryPayload::Blank => (None, false, Vec::new()),
            EntryPayload::Normal(batch) => {
                (None, true, verified.map_or_else(|| commands(log_id(&raft_id), &batch.0, known), Ok)?)
            }
            EntryPayload::Membership(membership) => (Some(membership), false, Vec::new()),
        };
        Ok(Self { raft_id, membership, has_commands, commands, responder })
    }
}

/// Decodes an entry's commands. An undecodable entry is corrupt or from a newer version, and skipping it
/// would make this node's tables diverge.
pub(crate) fn commands(id: LogId, bytes: &[u8], known: ClusterVersion) -> io::Result<Vec<Command>> {
    let invalid = |reason| io::Error::new(io::ErrorKind::InvalidData, reason);
    let needed = entry::needed_version(bytes);
    if needed > known {
        return Err(invalid(entry::not_known(id, needed, known)));
    }
    entry::decode(bytes, known).map_err(|e| invalid(format!("entry {id} cannot be applied: {e}")))
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<RaftLogId>, StoredMembership)> {
        Ok((self.tables.table.revision().map(raft_log_id), self.tables.membership.as_ref().clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        let entries: Vec<_> = entries.try_collect().await?;
        let (Some((first, _)), Some((last, _))) = (entries.first(), entries.last()) else { return Ok(()) };
        let mut stored = self.log.entries(first.log_id.index..last.log_id.index + 1);
        let mut slice = Slice::default();
        for (mut entry, responder) in entries {
            if matches!(&entry.payload, EntryPayload::Normal(batch) if *batch == Batch::IN_LOG) {
                let id = entry.log_id;
                let found = (&mut stored).try_filter(|stored| ready(stored.log_id == id)).try_next().await?;
                entry = found.ok_or_else(|| {
                    io::Error::other(format!("the log has lost committed entry {}", log_id(&id)))
                })?;
            }
            slice.push((entry, responder));
            if slice.bytes >= SLICE_BYTES || slice.entries.len() >= SLICE_ENTRIES {
                self.apply_slice(std::mem::take(&mut slice)).await?;
            }
        }
        self.apply_slice(slice).await
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        // The snapshot driver writes snapshots outside openraft, so that a full disk does not shut down the
        // core. openraft only receives the stored result.
        let ready = if force { None } else { Some(self.snapshots.latest()?) };
        let snapshots = Arc::clone(&self.snapshots);
        Some(SnapshotBuilder {
            state: self.tables.state(),
            ready,
            snapshots,
            unix_ms: self.runtime.unix_ms(),
        })
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let snapshots = Arc::clone(&self.snapshots);
        SnapshotBuilder {
            state: self.tables.state(),
            ready: None,
            snapshots,
            unix_ms: self.runtime.unix_ms(),
        }
    }

    async fn install_snapshot(&mut self, meta: &RaftSnapshotMeta, data: SnapshotData) -> io::Result<()> {
        let snapshots = Arc::clone(&self.snapshots);
        let membership = Arc::new(meta.last_membership.clone());
        let known = self.known;
        let table = blocking(move || match data {
            SnapshotData::Stored(stored, source) => {
                let table = Arc::new(snapshot::load(&stored, &*source.open(stored.last)?, known)?);
                // A no-op for this node's own store. Only openraft's test suite passes a different store.
                let state = AppliedState { table: Arc::clone(&table), membership };
                snapshot::build(&state, &snapshots, stored.unix_ms)?;
                Ok(Arc::unwrap_or_clone(table))
            }
            SnapshotData::Staged(staged) => {
                let Staged { mut writer, table } = *staged;
                writer.of_version(table.cluster_version());
                writer.commit().map(|()| table)
            }
            SnapshotData::Empty => Ok(RouteInfo::default()),
        })
        .await?;
        if !snapshot::describes(meta, &table) {
            return Err(io::Error::other(format!(
                "snapshot {meta} holds the tables of entry {}",
                table.revision().unwrap_or_default()
            )));
        }
        let Some(id) = table.revision() else {
            return Err(io::Error::other("snapshot of an empty state"));
        };
        // Replace the tables and membership together, and only once the snapshot is complete.
        let tables = Tables { table, membership: Arc::new(meta.last_membership.clone()) };
        let replaced = std::mem::replace(&mut self.tables, tables);
        self.publisher.publish_snapshot(self.tables.state(), id);
        // Dropping the last reference to a large state is slow.
        background(move || drop(replaced)).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        self.snapshots.latest().map(|meta| stored(meta, &self.snapshots)).transpose()
    }
}

/// Supplies a snapshot to openraft.
pub(crate) struct SnapshotBuilder {
    state: AppliedState,
    ready: Option<SnapshotMeta>,
    snapshots: Arc<dyn Snapshots>,
    unix_ms: u64,
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        if let Some(meta) = self.ready.take() {
            return stored(meta, &self.snapshots);
        }
        if self.state.table.revision().is_none() {
            return Ok(RaftSnapshot { meta: RaftSnapshotMeta::default(), snapshot: SnapshotData::Empty });
        }
        let state = self.state.clone();
        let snapshots = Arc::clone(&self.snapshots);
        let unix_ms = self.unix_ms;
        let (meta, _) = blocking(move || snapshot::build(&state, &snapshots, unix_ms)).await?;
        stored(meta, &self.snapshots)
    }
}

fn stored(meta: SnapshotMeta, source: &Arc<dyn Snapshots>) -> io::Result<RaftSnapshot> {
    let raft_meta = snapshot::raft_meta(&meta)?;
    Ok(RaftSnapshot { meta: raft_meta, snapshot: SnapshotData::Stored(meta, Arc::clone(source)) })
}
