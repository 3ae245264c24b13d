//! What the files of a stopped node hold, and the first state of a new cluster that goes on from given tables. Nothing
//! here runs Raft; all of it blocks.

use crate::api::{Member, NodeId};
use crate::consensus::applied_state::AppliedState;
use crate::consensus::types::{Membership, StoredMembership, raft_log_id};
use crate::consensus::{membership_codec, snapshot, state_machine};
use crate::local::Contact;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, mpsc};
use storage::log::{Done, Entry, Log, Payload};
use storage::snapshots::{SnapshotMeta, SnapshotReader, Snapshots};
use storage::{ClusterVersion, LogId, RouteInfo, Vote};

/// Tables and members, from a snapshot and the entries behind it.
#[derive(Default)]
pub struct StoredState {
    /// The tables.
    pub table: RouteInfo,
    membership: Membership,
}

impl StoredState {
    /// The state in a snapshot.
    ///
    /// # Errors
    /// It is damaged, or of a later cluster version.
    pub fn load(meta: &SnapshotMeta, chunks: &dyn SnapshotReader) -> io::Result<Self> {
        let membership = membership_codec::decode_stored(&meta.membership)?.membership().clone();
        Ok(Self { table: snapshot::load(meta, chunks, ClusterVersion::KNOWN)?, membership })
    }

    /// Applies the next entry.
    ///
    /// # Errors
    /// It is damaged, or of a later cluster version.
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

    /// The peer address of each member, learners too.
    #[must_use]
    pub fn members(&self) -> BTreeMap<NodeId, String> {
        self.membership.nodes().map(|(id, contact)| (*id, contact.address.clone())).collect()
    }
}

/// A cluster of one voter that begins with the tables of another cluster.
pub struct NewCluster {
    /// The tables of the other cluster.
    pub table: RouteInfo,
    /// Its first revision: term and index are above those of the tables.
    pub revision: LogId,
    /// The voter.
    pub member: Member,
}

impl NewCluster {
    /// Leaves empty stores as if the node had installed a snapshot. So members that join later get that snapshot too.
    ///
    /// # Errors
    /// The disk fails.
    pub fn write(
        self,
        directory_id: u128,
        log: &dyn Log,
        snapshots: &Arc<dyn Snapshots>,
        unix_ms: u64,
    ) -> io::Result<()> {
        let Self { mut table, revision, member: Member { id, address } } = self;
        table.forget_members();
        table.apply_entry(revision, &[]);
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
