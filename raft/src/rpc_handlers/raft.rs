//! Handlers for Raft RPCs: votes, appends, heartbeats and leadership transfer.

use super::{unavailable, wrong_channel};
use crate::api::AlertKey;
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::conversions;
use crate::consensus::raft::Raft;
use crate::consensus::types::{Types, raft_log_id, raft_vote};
use crate::health::reports;
use crate::local::LocalNode;
use crate::membership::succession::Succession;
use crate::monitor::Monitor;
use crate::peer::message::{Append, Appended, Reply, Request, VoteRequest};
use openraft::errors::RaftError;
use openraft::raft::{AppendError, AppendResult, TransferLeaderRequest};
use std::sync::Arc;
use storage::disk::SpaceLevel;
use storage::entry::not_known;
use storage::{ClusterVersion, LogId, Vote};

pub(crate) struct RaftRpc {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) raft: Raft,
    pub(crate) applied: Arc<AppliedStatePublisher>,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) succession: Arc<Succession>,
}

impl RaftRpc {
    pub(crate) async fn handle(&self, request: Request) -> Reply {
        if let Request::TimeoutNow { from, .. } = &request {
            self.local.leader_changes.expect_end_of(from.term);
        }
        match request {
            Request::Append(append) => self.append(append).await,
            Request::Vote(request) => self.vote(request, false).await,
            Request::PreVote(request) => self.vote(request, true).await,
            Request::TimeoutNow { .. } if self.local.is_diverged() || self.local.disk.has_lost_files() => {
                Reply::TimeoutNow(false)
            }
            Request::TimeoutNow { from, to, last } => {
                let request = TransferLeaderRequest::new(raft_vote(from), to, last.map(raft_log_id));
                match self.raft.handle_transfer_leader(request).await {
                    Ok(result) => Reply::TimeoutNow(result.is_ok()),
                    Err(e) => unavailable(e),
                }
            }
            Request::HasLostFiles => Reply::HasLostFiles(self.local.disk.has_lost_files()),
            Request::IsLeaderGone(leader) => self.succession.answer_is_leader_gone(leader).await,
            Request::Health => Reply::Health(reports::own(&self.local)),
            Request::Term => Reply::Term(self.local.stored_term()),
            _ => wrong_channel(),
        }
    }

    async fn vote(&self, request: VoteRequest, is_pre_vote: bool) -> Reply {
        let request = match self.raft.with_raft_state(|state| *state.vote_ref()).await {
            Ok(own) => conversions::raft_vote_request(request, own),
            Err(e) => return unavailable(e),
        };
        let result = match is_pre_vote {
            true => self.raft.pre_vote(request).await,
            false => self.raft.vote(request).await,
        };
        match result {
            Ok(response) => response.into(),
            Err(e) => unavailable(e),
        }
    }

    async fn append(&self, append: Append) -> Reply {
        // openraft assumes that committed entries match. The refusal also preserves the writes that only this
        // log has.
        let contradicted = |applied: &LogId| append.contradicts(*applied, self.local.stored_term());
        if let Some(applied) = self.applied.applied().filter(contradicted) {
            let evidence = format!("it has applied revision {}, which the leader's log lacks", applied.index);
            self.local.mark_diverged(&evidence);
            return Reply::Unavailable(format!("the node has diverged: {evidence}"));
        }
        if let Some(committed) = append.committed {
            self.monitor.record_commit(committed.index);
        }
        if append.entries.is_empty() {
            return self.heartbeat(append).await;
        }
        // Entries that cannot be written must not reach openraft. Heartbeats and votes still work.
        if self.local.disk.space() == SpaceLevel::Min {
            return Reply::Unavailable("the disk is full".into());
        }
        if self.local.disk.has_lost_files() {
            return Reply::Unavailable("files were deleted or changed in the data directory".into());
        }
        if let Some((id, needed)) = append.first_beyond(self.local.options.known_version) {
            return self.reject_newer_entry(id, needed);
        }
        let term = append.vote.term;
        let request = match conversions::raft_append(append) {
            Ok(request) => request,
            Err(e) => return unavailable(e),
        };
        self.appended(term, self.raft.append_entries(request).await)
    }

    /// Rejects an entry that requires an unsupported cluster version. The node keeps its state, and resumes
    /// after an upgrade.
    fn reject_newer_entry(&self, id: LogId, needed: ClusterVersion) -> Reply {
        let reason = not_known(id, needed, self.local.options.known_version);
        let me = self.local.id();
        let text = format!("this node ({me}) has stopped following the leader: {reason}");
        self.local.alerts.raise_expiring(AlertKey::ClusterVersion, text);
        Reply::Unavailable(reason)
    }

    /// Replies as soon as openraft has accepted the heartbeat. Its own reply can queue behind disk work, so with
    /// a slow disk the leader would consider this node lost, and be replaced.
    async fn heartbeat(&self, append: Append) -> Reply {
        let leader = append.vote;
        let previous = append.previous;
        let request = match conversions::raft_append(append) {
            Ok(request) => request,
            Err(e) => return unavailable(e),
        };
        let replied = self.raft.append_entries(request);
        tokio::pin!(replied);
        tokio::select! {
            biased;
            reply = &mut replied => return self.appended(leader.term, reply),
            true = self.has_accepted(leader, previous) => {}
        }
        self.record_contact(leader.term);
        Reply::Append(Appended::Success)
    }

    /// Whether openraft, having just received the heartbeat, follows `leader` and has the log up to
    /// `previous`.
    async fn has_accepted(&self, leader: Vote, previous: Option<LogId>) -> bool {
        let follows = self.raft.with_raft_state(move |state| *state.vote_ref() == raft_vote(leader)).await;
        // openraft persists its vote before it processes anything else.
        let log = self.local.log.state();
        matches!(follows, Ok(true)) && log.vote == Some(leader) && previous <= log.last
    }

    fn appended(&self, term: u64, result: Result<AppendResult<Types>, RaftError<Types>>) -> Reply {
        match result {
            Ok(response) => {
                if !matches!(response, Err(AppendError::HigherVote(_))) {
                    self.record_contact(term);
                }
                Reply::Append(response.into())
            }
            Err(e) => unavailable(e),
        }
    }

    /// Records that openraft accepted a message from the leader of `term`.
    fn record_contact(&self, term: u64) {
        self.monitor.record_contact(term);
        // A delayed message must not undo a removal that this node has seen committed.
        self.local.members.set_removed(self.local.members.is_former(self.local.id()));
        self.local.alerts.clear(&AlertKey::OwnDirectory);
    }
}
