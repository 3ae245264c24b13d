//! Reads the state of a stopped node, and writes the initial state of a restored cluster. Nothing here runs
//! Raft, and all calls block.

use crate::api::{Member, NodeId};
use crate::consensus::applied_state::AppliedState;
use crate::consensus::types::{Membership, StoredMembership, raft_log_id};
use crate::consensus::{membership_codec, snapshot, state_machine};
use crate::local::Contact;
use crate::peer::related_clusters::ORIGIN_BITS;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, mpsc};
use storage::command::{Change, ClusterEvent, Command, Origin};
use storage::deliberate_bug::Bug;
use storage::log::{Done, Entry, Log, Payload};
use storage::snapshots::{SnapshotMeta, SnapshotReader, Snapshots};
use storage::{ClusterVersion, LogId, RouteInfo, Vote};

/// The tables and members, rebuilt from a snapshot and the entries after it.
#[derive(Default)]
pub struct StoredState {
    /// The tables as of the last applied entry.
    pub table: RouteInfo,
    membership: Membership,
}

impl StoredState {
    /// Loads the state from a snapshot.
    ///
    /// # Errors
    /// The snapshot is corrupt, or requires a newer cluster version.
    pub fn load(meta: &SnapshotMeta, chunks: &dyn SnapshotReader) -> io::Result<Self> {
        let membership = membership_codec::decode_stored(&meta.membership)?.membership().clone();
        Ok(Self { table: snapshot::load(meta, chunks, ClusterVersion::KNOWN)?, membership })
    }

    /// Applies the next entry.
    ///
    /// # Errors
    /// The entry is corrupt, or requires a newer cluster version.
    pub fn apply(&mut self, entry: &Entry) -> io::Result<()> {
        let mut commands = Vec::new();
        match &entry.payload {
            Payload::Blank => {}
            Payload::Commands(bytes) => {
                commands = state_machine::commands(entry.id, bytes, ClusterVersion::KNOWN)?
            }
            Payload::Membership(bytes) => self.membership = membership_codec::decode(bytes)?,
        }
        self.table.apply_entry(entry.id, &commands);
        Ok(())
    }

    /// Returns the peer address of each member, including learners.
    #[must_use]
    pub fn members(&self) -> BTreeMap<NodeId, String> {
        self.membership.nodes().map(|(id, contact)| (*id, contact.address.clone())).collect()
    }
}

/// A new single-voter cluster that starts with the tables of another cluster.
pub struct NewCluster {
    /// The ID of the other cluster.
    pub former_id: u128,
    /// The tables of the other cluster.
    pub table: RouteInfo,
    /// The first revision. Its term and index must be above those of the tables.
    pub revision: LogId,
    /// The only voter.
    pub member: Member,
}

impl NewCluster {
    /// Returns an ID for the cluster. It keeps the lower half of the former one, by which the two recognize each other.
    #[must_use]
    pub fn id(&self, random: u128) -> u128 {
        random & !ORIGIN_BITS | self.former_id & ORIGIN_BITS
    }

    /// Initializes empty stores as if the node had installed a snapshot, so members that join later receive
    /// that snapshot too.
    ///
    /// # Errors
    /// A write failed.
    pub fn write(
        self,
        directory_id: u128,
        log: &dyn Log,
        snapshots: &Arc<dyn Snapshots>,
        unix_ms: u64,
    ) -> io::Result<()> {
        let Self { mut table, revision, member: Member { id, address }, .. } = self;
        table.forget_members(id);
        if !Bug::RestoreTrustsBackup.is_on() {
            table.mark_controller_restored(revision.index);
        }
        let restored = ClusterEvent::Restored { revision: table.applied_index() };
        let change = Change::ClusterAction(Box::new(restored));
        let origin = Origin { node: id, unix_ms, ..Origin::default() };
        // The state keeps its cluster version, so that the release that wrote it can still open it.
        let record = table.check_version(&change).is_ok().then_some(Command { origin, change });
        table.apply_entry(revision, record.as_slice());
        let nodes = BTreeMap::from([(id, Contact { address, directory_id })]);
        let membership = Membership::new(vec![BTreeSet::from([id])], nodes).map_err(io::Error::other)?;
        let membership = Arc::new(StoredMembership::new(Some(raft_log_id(revision)), membership));
        snapshot::build(&AppliedState { table: Arc::new(table), membership }, snapshots, unix_ms)?;
        // Without a vote the first election would have term 1, below that of the snapshot.
        durably(|done| log.save_vote(Vote { term: revision.term, node: id, committed: false }, done))?;
        log.save_committed(Some(revision));
        durably(|done| log.purge(revision, done))
    }
}

fn durably(write: impl FnOnce(Done)) -> io::Result<()> {
    let (done, durable) = mpsc::channel();
    write(Box::new(move |result| drop(done.send(result))));
    durable.recv().map_err(io::Error::other)?
}
