//! A cheaper proof of leadership for up to three voters, where the leader and one other voter are a quorum.
//!
//! A voter persists a term before it votes in it. If a quorum's stored terms still equal the leader's after a
//! request has arrived, no newer leader existed when it arrived. The check costs one message and bypasses
//! openraft's core.

use crate::api::NodeId;
use crate::consensus::raft::{Raft, answering, is_quorum};
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::connection::Limit;
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Reply, Request};
use crate::peer::peers::Peers;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long to wait for the witness, beyond its round trip, before asking all voters instead.
const REPLY_TIMEOUT: Duration = Duration::from_millis(100);

/// Asks one voter for its term.
pub(crate) struct Witness {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) raft: Raft,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) peers: Arc<Peers>,
}

impl Witness {
    /// Returns the term if this node is the leader and forms a quorum with `voter`. The caller must still
    /// check the voter's term.
    pub(super) fn term_with(&self, voter: NodeId) -> Option<u64> {
        let term = self.monitor.term_to_propose_in()?;
        (self.local.stored_term() == term && is_quorum(&self.raft, [self.local.id(), voter])).then_some(term)
    }

    /// Whether every majority has a voter whose round trip exceeds [`REPLY_TIMEOUT`].
    pub(super) fn is_majority_distant(&self) -> bool {
        !self.local.members.load().effective.is_majority(|id| self.peers.round_trip(id) <= REPLY_TIMEOUT)
    }

    /// Returns whether one voter confirms this node's leadership. `false` proves nothing.
    pub(super) async fn confirms(&self) -> bool {
        let voters = answering(&self.raft, self.monitor.election_timeout_max()).into_iter();
        let voters = voters.filter(|id| *id != self.local.id() && self.term_with(*id).is_some());
        let Some(peer) = voters.map(|id| self.peers.peer(id)).min_by_key(|peer| peer.latency.round_trip())
        else {
            return false;
        };
        let limit = Limit::Deadline(Instant::now() + peer.latency.round_trip() + REPLY_TIMEOUT);
        let reply = peer.call(ChannelKind::Control, &Request::Term, limit).await;
        matches!(reply, Ok(Reply::Term(term)) if self.term_with(peer.id) == Some(term))
    }
}
