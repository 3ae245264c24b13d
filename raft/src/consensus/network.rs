//! Implements openraft's network traits on top of the peer channels.

use super::conversions;
use super::pipeline::{Acknowledgement, pipelined};
use super::quorum_loss::QuorumLoss;
use super::snapshot::SnapshotData;
use super::types::{RaftVote, Types, log_id, raft_log_id, raft_vote, vote};
use crate::local::{Contact, LocalNode, VOTE_TIMEOUT};
use crate::peer::channel::ProcessReply;
use crate::peer::connection::{CallError, Limit};
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Appended, Reply, Request};
use crate::peer::peers::{Peer, Peers};
use crate::util::blocking;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, Stream, StreamExt};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use storage::limits::SNAPSHOT_MESSAGE_BYTES;
use storage::snapshots::{SnapshotMeta, SnapshotReader, Snapshots};
use tokio::sync::Notify;
use tokio::time::Instant;

/// The idle timeout for appends and snapshots, which may take as long as they make progress.
const PROGRESS_MAX: Duration = Duration::from_secs(5);

type RaftSnapshot = openraft::type_config::alias::SnapshotOf<Types, SnapshotData>;
type RpcError = RPCError<Types>;

/// Creates openraft's clients for each peer.
pub(crate) struct Network {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) snapshots: Arc<dyn Snapshots>,
    /// Notified when a stored snapshot is unreadable, so that a new one is taken.
    pub(crate) snapshot_due: Arc<Notify>,
    pub(crate) quorum_loss: Arc<QuorumLoss>,
}

impl Network {
    fn client(&self, target: u64, contact: &Contact, append_channel: ChannelKind) -> PeerClient {
        PeerClient {
            local: Arc::clone(&self.local),
            peer: self.peers.peer_with(target, Some(contact.directory_id)),
            append_channel,
            snapshots: Arc::clone(&self.snapshots),
            snapshot_due: Arc::clone(&self.snapshot_due),
            quorum_loss: Arc::clone(&self.quorum_loss),
            created: Instant::now(),
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, contact: &Contact) -> PeerClient {
        self.client(target, contact, ChannelKind::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, contact: &Contact) -> PeerClient {
        self.client(target, contact, ChannelKind::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, contact: &Contact) -> PeerClient {
        self.client(target, contact, ChannelKind::Snapshot)
    }
}

/// Sends openraft's requests to one peer.
pub(crate) struct PeerClient {
    local: Arc<LocalNode>,
    peer: Arc<Peer>,
    /// Heartbeats are appends too, but use the control channel so that they never queue behind entries.
    append_channel: ChannelKind,
    snapshots: Arc<dyn Snapshots>,
    snapshot_due: Arc<Notify>,
    quorum_loss: Arc<QuorumLoss>,
    /// Each term has its own clients.
    created: Instant,
}

impl PeerClient {
    fn lease(&self) -> Duration {
        Duration::from_millis(self.local.options.timing.election_max_ms)
    }

    /// Waits at least as long as the lease. openraft's timeouts can be shorter than a round trip, and it accepts a
    /// late reply.
    async fn control(
        &self,
        request: Request,
        timeout: Duration,
        action: RPCTypes,
    ) -> Result<ProcessReply, RpcError> {
        let timeout = timeout.max(self.lease());
        let limit = Limit::Deadline(Instant::now() + timeout);
        let result = self.peer.call_process(ChannelKind::Control, &request, limit).await;
        result.map_err(|e| match e {
            CallError::NotSent(reason) => unreachable(reason),
            CallError::NoReply(_) => {
                RPCError::Timeout(Timeout { action, id: self.local.id(), target: self.peer.id, timeout })
            }
        })
    }

    async fn long(&self, channel: ChannelKind, request: Request) -> Result<ProcessReply, RpcError> {
        self.peer.call_process(channel, &request, Limit::Progress(PROGRESS_MAX)).await.map_err(|e| match e {
            CallError::NotSent(reason) => unreachable(reason),
            CallError::NoReply(reason) => RPCError::Network(NetworkError::from_string(reason)),
        })
    }

    async fn append(
        &self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RpcError> {
        let leader = vote(&request.vote);
        // Reads and retries renew the lease too, so switching openraft's heartbeats off would not be enough.
        if leader.term == self.local.silent_term.load(Ordering::Relaxed) {
            return Err(unreachable("this leader is giving way".into()));
        }
        let lease = self.lease();
        if self.append_channel == ChannelKind::Control
            && self.quorum_loss.pauses(leader.term, self.created, lease)
        {
            return Err(unreachable("this leader has lost its quorum".into()));
        }
        let last = request.entries.last().map(|entry| log_id(&entry.log_id));
        let append = conversions::append(request).map_err(|e| unreachable(e.to_string()))?;
        let previous = append.previous;
        let request = Request::Append(append);
        let sent = Instant::now();
        let ProcessReply { reply, process } = match self.append_channel {
            ChannelKind::Control => {
                let answered = self.control(request, option.hard_ttl(), RPCTypes::AppendEntries).await?;
                let round_trip = sent.elapsed();
                self.peer.round_trips.record(round_trip);
                self.peer.latency.note_heartbeat(round_trip);
                answered
            }
            channel => {
                self.long(channel, request).await.inspect_err(|_| self.peer.latency.note_lost_append())?
            }
        };
        match reply {
            Reply::Append(appended) => {
                // Entries are durable once acknowledged. A heartbeat reply makes no such promise.
                if let (Appended::Success, Some(last)) = (&appended, last) {
                    self.local.incarnations.note_acknowledged(self.peer.id, process, leader, last);
                    self.peer.latency.note_append(sent, lease);
                }
                conversions::append_result(appended, previous, last)
                    .ok_or_else(|| unreachable("a conflict at the start of the log".into()))
            }
            other => Err(unexpected(other)),
        }
    }

    /// Requests a vote, and returns the response with the ID of the process that replied.
    async fn ask_vote(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<(VoteResponse<Types>, u64), RpcError> {
        let ProcessReply { reply, process } = self.control(request, timeout, RPCTypes::Vote).await?;
        match reply {
            Reply::Vote { vote, granted, last } => {
                Ok((VoteResponse::new(raft_vote(vote), last.map(raft_log_id), granted), process))
            }
            other => Err(unexpected(other)),
        }
    }

    /// Sends a snapshot in parts. The peer replies to each with its vote, and a higher vote aborts the
    /// transfer.
    async fn send_snapshot(&self, leader: RaftVote, meta: SnapshotMeta) -> Result<RaftVote, RpcError> {
        let last = meta.last;
        let begun = Instant::now();
        let stored = self.snapshots.open(last).map_err(|e| self.unreadable(last, &e))?;
        let begin = Request::SnapshotBegin { vote: vote(&leader), meta };
        let mut theirs = self.snapshot_part(begin).await?;
        let mut first = 0;
        while theirs <= leader {
            let chunks = read_chunks(&stored, first).await.map_err(|e| self.unreadable(last, &e))?;
            let Ok(count) = u32::try_from(chunks.len()) else { break };
            if count == 0 {
                let installed = self.snapshot_part(Request::SnapshotEnd { chunks: first }).await;
                return installed.inspect(|_| self.local.metrics.snapshot_send.record(begun.elapsed()));
            }
            theirs = self.snapshot_part(Request::SnapshotChunks { first, chunks }).await?;
            first += count;
        }
        Ok(theirs)
    }

    async fn snapshot_part(&self, request: Request) -> Result<RaftVote, RpcError> {
        match self.long(ChannelKind::Snapshot, request).await?.reply {
            Reply::Snapshot { vote } => Ok(raft_vote(vote)),
            other => Err(unexpected(other)),
        }
    }

    /// Reports an unreadable snapshot, and requests a new one.
    fn unreadable(&self, last: storage::LogId, error: &io::Error) -> RpcError {
        let text = format!("failed to read snapshot {last} for node {}: {error}", self.peer.id);
        self.local.warn("unreadable snapshot", text);
        self.snapshot_due.notify_one();
        unreachable(error.to_string())
    }
}

/// Reads one message's worth of chunks, starting at `first`. Returns no chunks at the end of the snapshot.
async fn read_chunks(stored: &Arc<dyn SnapshotReader>, first: u32) -> io::Result<Vec<Bytes>> {
    let stored = Arc::clone(stored);
    let read = move || {
        let (mut chunks, mut bytes) = (Vec::new(), 0);
        for number in first.. {
            let Some(chunk) = stored.chunk(number)? else { break };
            bytes += chunk.len();
            chunks.push(chunk);
            if bytes >= SNAPSHOT_MESSAGE_BYTES {
                break;
            }
        }
        Ok(chunks)
    };
    blocking(read).await
}

impl RaftNetworkV2<Types> for PeerClient {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RpcError> {
        self.append(request, option).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Acknowledgement>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        if self.append_channel == ChannelKind::Control {
            return stream_append_sequential(self, requests, option);
        }
        let client = &*self;
        let acknowledgements = pipelined(requests, move |request| client.append(request, option.clone()));
        Box::pin(std::future::ready(Ok(acknowledgements.boxed())))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RpcError> {
        let _voting = self.peer.voting.read().await;
        let started = Instant::now();
        let timeout = option.hard_ttl().max(VOTE_TIMEOUT);
        let (response, process) = self.ask_vote(Request::Vote(request.into()), timeout).await?;
        self.peer.vote_latency.record(started);
        self.local.incarnations.note_vote(self.peer.id, process, vote(&response.vote));
        Ok(response)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RpcError> {
        // Each campaign starts with a pre-vote, so campaigns are delayed here. With slow disks the
        // election timer expires during every sync, and a new term would discard the votes that are being
        // written.
        if self.local.vote_sync.is_election_running() || self.peer.voting.try_write().is_err() {
            return Err(unreachable("an election is still running".into()));
        }
        if self.local.is_diverged() {
            return Err(unreachable("this node has diverged".into()));
        }
        // An unreachable peer must be an error: openraft's default would count it as a grant.
        Ok(self.ask_vote(Request::PreVote(request.into()), option.hard_ttl()).await?.0)
    }

    async fn full_snapshot(
        &mut self,
        leader: RaftVote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let SnapshotData::Stored(meta, _) = snapshot.snapshot else {
            return Err(unreachable("the snapshot is not stored".into()).into());
        };
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(leader, meta) => Ok(SnapshotResponse::new(sent?)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RpcError> {
        let request = conversions::timeout_now(&request);
        match self.control(request, option.hard_ttl(), RPCTypes::TransferLeader).await?.reply {
            // openraft ignores a refusal. The leader observes whether its successor campaigns.
            Reply::TimeoutNow(_) => Ok(Ok(())),
            other => Err(unexpected(other)),
        }
    }
}

fn unreachable(reason: String) -> RpcError {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

fn unexpected(reply: Reply) -> RpcError {
    match reply {
        Reply::Unavailable(reason) => unreachable(reason),
        _ => unreachable("unexpected reply".to_owned()),
    }
}
