//! Handlers for requests from other nodes: [`raft`] (votes, appends, leadership transfer), [`snapshot`]
//! (snapshot transfer), [`calls`] (forwarded commands, read barriers, membership, bootstrap, state check) and
//! application messages.

pub(crate) mod calls;
pub(crate) mod messages;
pub(crate) mod raft;
pub(crate) mod snapshot;

use crate::local::IncarnationRefusal;
use crate::membership::succession::Presence;
use crate::peer::callers::Caller;
use crate::peer::handshake::ChannelKind;
use crate::peer::introduction::Introduction;
use crate::peer::message::{Reply, Request};
use crate::peer::server::{ConnectionHandler, Handled, RpcHandler};
use calls::CallRpc;
use messages::MessageHandlers;
use raft::RaftRpc;
use snapshot::{SnapshotReceiver, SnapshotRpc};
use std::sync::Arc;

/// Dispatches requests from other nodes by channel.
pub(crate) struct PeerRpc {
    pub(crate) raft: Arc<RaftRpc>,
    pub(crate) snapshots: SnapshotRpc,
    pub(crate) calls: CallRpc,
    pub(crate) messages: Arc<MessageHandlers>,
}

/// The state of one inbound connection.
struct PeerConnection {
    rpc: Arc<PeerRpc>,
    from: Caller,
    channel: ChannelKind,
    snapshot: SnapshotReceiver,
    _presence: Option<Presence>,
}

impl RpcHandler for PeerRpc {
    fn connection(self: Arc<Self>, from: Caller, channel: ChannelKind) -> Box<dyn ConnectionHandler> {
        let presence =
            (channel == ChannelKind::Control).then(|| self.raft.succession.connected(from.info.node_id));
        Box::new(PeerConnection {
            rpc: self,
            from,
            channel,
            snapshot: SnapshotReceiver::default(),
            _presence: presence,
        })
    }

    fn introduction(&self) -> Introduction {
        let CallRpc { local, applied, .. } = &self.calls;
        let (members, table) = (local.members.snapshot(), applied.table());
        let addresses = members.effective.nodes.iter().filter_map(|(id, contact)| {
            Some((contact.address.clone(), table.addresses_of(*id)?.http.as_ref()?.to_string()))
        });
        Introduction {
            cluster_id: local.directory.cluster_id().unwrap_or_default(),
            addresses: addresses.collect(),
        }
    }
}

impl ConnectionHandler for PeerConnection {
    fn handle(&self, request: Request) -> Handled<'_> {
        Box::pin(async move {
            let rpc = &self.rpc;
            let is_raft =
                matches!(self.channel, ChannelKind::Control | ChannelKind::Append | ChannelKind::Snapshot);
            if let Some(outdated) = rpc.raft.local.incarnations.fenced().filter(|_| is_raft) {
                return unavailable(IncarnationRefusal::Outdated(outdated.why));
            }
            if let Request::Vote(candidate) = &request
                && candidate.vote.node == self.from.info.node_id
            {
                // A candidate persists its own vote before it requests others.
                let Caller { info, process, .. } = &self.from;
                rpc.raft.local.incarnations.note_vote(info.node_id, *process, candidate.vote);
            }
            match self.channel {
                ChannelKind::Control | ChannelKind::Append => rpc.raft.handle(request).await,
                ChannelKind::Snapshot => rpc.snapshots.handle(&self.from.info, &self.snapshot, request).await,
                ChannelKind::Call => rpc.calls.handle(&self.from, request).await,
                ChannelKind::Message(channel) => match request {
                    Request::Message(message) => {
                        Reply::Message(rpc.messages.of(channel).handle(self.from.info.node_id, message).await)
                    }
                    Request::Probe(padding) => {
                        Reply::Probed { padding, unix_ms: rpc.raft.local.runtime.own_unix_ms() }
                    }
                    _ => wrong_channel(),
                },
            }
        })
    }
}

fn wrong_channel() -> Reply {
    Reply::Unavailable("request sent on the wrong channel".into())
}

fn unavailable(e: impl ToString) -> Reply {
    Reply::Unavailable(e.to_string())
}
