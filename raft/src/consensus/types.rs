//! openraft's type configuration, and conversions for log IDs and votes.

use crate::local::{Contact, MemberSet};
use bytes::Bytes;
use std::fmt;
use storage::{LogId, Outcome, Vote};

/// The type configuration. Log IDs are (term, index), with one leader per term as in the Raft paper.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Types;

impl openraft::RaftTypeConfig for Types {
    type D = Batch;
    type R = EntryOutcomes;
    type NodeId = u64;
    type Node = Contact;
    type Term = u64;
    type LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>;
    type Vote = openraft::Vote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = openraft::impls::ChangeMembers<u64, Contact>;
    type Payload = openraft::EntryPayload<Batch, Membership>;
    type Entry = openraft::Entry<openraft::vote::leader_id_std::CommittedLeaderId<u64>, Self::Payload>;
    type AsyncRuntime = super::runtime::RaftRuntime;
    type Responder<T>
        = openraft::impls::OneshotResponder<Self, T>
    where
        T: openraft::OptionalSend + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: openraft::OptionalSend + 'static;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

/// openraft's log ID.
pub(crate) type RaftLogId = openraft::type_config::alias::LogIdOf<Types>;
/// openraft's vote.
pub(crate) type RaftVote = openraft::type_config::alias::VoteOf<Types>;
/// openraft's log entry.
pub(crate) type RaftEntry = openraft::type_config::alias::EntryOf<Types>;
/// A membership, without the ID of its entry.
pub(crate) type Membership = openraft::Membership<u64, Contact>;
/// A membership with the ID of its entry.
pub(crate) type StoredMembership = openraft::type_config::alias::StoredMembershipOf<Types>;
/// openraft's snapshot metadata.
pub(crate) type RaftSnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<Types>;

/// An entry's payload: an encoded batch of commands, exactly as it is stored and replicated.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Batch(pub(crate) Bytes);

impl Batch {
    /// Stands for a batch that has yet to be read from the log. An encoded batch is never empty.
    pub(super) const IN_LOG: Self = Self(Bytes::new());
}

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Batch({} bytes)", self.0.len())
    }
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// The outcomes of the commands in an entry, in order. Empty for entries without commands.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct EntryOutcomes(pub(crate) Vec<Outcome>);

/// Converts a log ID from openraft's type.
pub(crate) fn log_id(id: &RaftLogId) -> LogId {
    LogId { term: id.committed_leader_id().term, index: id.index() }
}

/// Converts a log ID to openraft's type.
pub(crate) fn raft_log_id(id: LogId) -> RaftLogId {
    RaftLogId::new_term_index(id.term, id.index)
}

/// Converts a vote from openraft's type.
pub(crate) fn vote(vote: &RaftVote) -> Vote {
    Vote { term: vote.leader_id.term, node: vote.leader_id.voted_for, committed: vote.committed }
}

/// Converts a vote to openraft's type.
pub(crate) fn raft_vote(vote: Vote) -> RaftVote {
    if vote.committed {
        RaftVote::new_committed(vote.term, vote.node)
    } else {
        RaftVote::new(vote.term, vote.node)
    }
}

/// Converts a membership from openraft's type.
pub(crate) fn member_set(stored: &StoredMembership) -> MemberSet {
    MemberSet {
        at: stored.log_id().as_ref().map(log_id),
        voters: stored.voter_ids().collect(),
        nodes: stored.nodes().map(|(id, contact)| (*id, contact.clone())).collect(),
    }
}

/// Returns the encoded size of an entry's commands.
pub(crate) fn command_bytes(entry: &RaftEntry) -> usize {
    if let openraft::EntryPayload::Normal(batch) = &entry.payload { batch.0.len() } else { 0 }
}
