//! Converts log entries and Raft messages to and from openraft's types.

use super::membership_codec;
use super::types::{Batch, RaftEntry, RaftVote, Types, log_id, raft_log_id, raft_vote, vote};
use crate::peer::message::{Append, Appended, Reply, Request, VoteRequest};
use openraft::EntryPayload;
use openraft::raft::{
    self, AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteResponse,
};
use std::io;
use storage::LogId;
use storage::log::{Entry, Payload};

/// Converts an entry from openraft's type.
pub(crate) fn entry(entry: RaftEntry) -> io::Result<Entry> {
    let payload = match entry.payload {
        EntryPayload::Blank => Payload::Blank,
        EntryPayload::Normal(Batch(bytes)) => Payload::Commands(bytes),
        EntryPayload::Membership(membership) => Payload::Membership(membership_codec::encode(&membership)?),
    };
    Ok(Entry { id: log_id(&entry.log_id), payload })
}

/// Converts an entry to openraft's type.
pub(crate) fn raft_entry(entry: Entry) -> io::Result<RaftEntry> {
    let payload = match entry.payload {
        Payload::Blank => EntryPayload::Blank,
        Payload::Commands(bytes) => EntryPayload::Normal(Batch(bytes)),
        Payload::Membership(bytes) => EntryPayload::Membership(membership_codec::decode(&bytes)?),
    };
    Ok(RaftEntry { log_id: raft_log_id(entry.id), payload })
}

/// Converts openraft's append request to a peer message.
pub(crate) fn append(request: AppendEntriesRequest<Types>) -> io::Result<Append> {
    let entries = request.entries.into_iter().map(|raft| entry(raft).map(Into::into));
    Ok(Append {
        vote: vote(&request.vote),
        previous: request.prev_log_id.as_ref().map(log_id),
        entries: entries.collect::<io::Result<_>>()?,
        committed: request.leader_commit.as_ref().map(log_id),
    })
}

/// Converts a peer message to openraft's append request.
pub(crate) fn raft_append(append: Append) -> io::Result<AppendEntriesRequest<Types>> {
    let entries = append.entries.into_iter().map(|entry| raft_entry(entry.into()));
    Ok(AppendEntriesRequest {
        vote: raft_vote(append.vote),
        prev_log_id: append.previous.map(raft_log_id),
        entries: entries.collect::<io::Result<_>>()?,
        leader_commit: append.committed.map(raft_log_id),
    })
}

/// openraft appends a request whole or not at all. The peer message has no room for its hint about a conflict.
impl From<AppendResult<Types>> for Appended {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(higher)) => Self::HigherVote(vote(&higher)),
        }
    }
}

/// Converts the reply to the entries after `previous` and up to `last`. Returns `None` if it cannot be one.
pub(crate) fn append_result(
    appended: Appended,
    previous: Option<LogId>,
    last: Option<LogId>,
) -> Option<AppendResult<Types>> {
    Some(match appended {
        Appended::Success => Ok(last.or(previous).map(raft_log_id)),
        Appended::Partial(upto) => Ok(upto.map(raft_log_id)),
        Appended::Conflict => Err(AppendError::Conflict { log_id: raft_log_id(previous?), hint: None }),
        Appended::HigherVote(higher) => Err(AppendError::HigherVote(raft_vote(higher))),
    })
}

impl From<raft::VoteRequest<Types>> for VoteRequest {
    fn from(request: raft::VoteRequest<Types>) -> Self {
        Self {
            vote: vote(&request.vote),
            last: request.last_log_id.as_ref().map(log_id),
            transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

/// In a transfer, openraft ignores its lease only if the request names the leader that it follows. The peer message
/// names none, so the receiver's `own` vote stands in.
pub(crate) fn raft_vote_request(request: VoteRequest, own: RaftVote) -> raft::VoteRequest<Types> {
    raft::VoteRequest {
        leadership_transfer_from: request.transfer.then_some(own),
        ..raft::VoteRequest::new(raft_vote(request.vote), request.last.map(raft_log_id))
    }
}

impl From<VoteResponse<Types>> for Reply {
    fn from(response: VoteResponse<Types>) -> Self {
        Self::Vote {
            vote: vote(&response.vote),
            granted: response.vote_granted,
            last: response.last_log_id.as_ref().map(log_id),
        }
    }
}

/// Builds the request that a leader sends to its successor.
pub(crate) fn timeout_now(request: &TransferLeaderRequest<Types>) -> Request {
    Request::TimeoutNow {
        from: vote(request.from_leader()),
        to: *request.to_node_id(),
        last: request.last_log_id().map(log_id),
    }
}
