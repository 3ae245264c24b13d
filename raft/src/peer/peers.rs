//! All peers of this node, by id.

use super::channel::{Answered, PeerChannel};
use super::connection::{CallError, Connection, Limit};
use super::dialer::Dialer;
use super::handshake::ChannelKind;
use super::message::{Reply, Request};
use super::node_info::NodeInfo;
use super::pace::Pace;
use crate::api::NodeId;
use crate::local::VoteLatency;
use crate::util::Histogram;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::ClusterVersion;

/// One peer: its channels.
pub(crate) struct Peer {
    /// Its id.
    pub(crate) id: NodeId,
    /// How long it took to answer the heartbeats of this node.
    pub(crate) round_trips: Arc<Histogram>,
    /// Whether it is near, and whether its disk is slow.
    pub(crate) pace: Pace,
    /// How long it took to answer this node's last vote request.
    pub(crate) vote_latency: VoteLatency,
    /// Held shared by each vote request that it has not answered yet.
    pub(crate) voting: tokio::sync::RwLock<()>,
    directory: Arc<Mutex<Option<u128>>>,
    channels: BTreeMap<u8, PeerChannel>,
}

impl Peer {
    /// Sends a request on a channel, and waits for the reply.
    pub(crate) async fn call(
        &self,
        channel: ChannelKind,
        request: &Request,
        limit: Limit,
    ) -> Result<Reply, CallError> {
        self.call_process(channel, request, limit).await.map(|answered| answered.reply)
    }

    /// The same, and tells which process of the peer replied.
    pub(crate) async fn call_process(
        &self,
        channel: ChannelKind,
        request: &Request,
        limit: Limit,
    ) -> Result<Answered, CallError> {
        match self.channels.get(&key(channel)) {
            Some(channel) => channel.call(request, limit).await,
            None => Err(CallError::NotSent(format!("there is no channel {channel:?}"))),
        }
    }

    /// Whether any connection to it is open.
    pub(crate) fn is_reachable(&self) -> bool {
        self.channels.values().any(PeerChannel::is_open)
    }

    /// What it last stated on an open connection.
    pub(crate) fn info(&self) -> Option<NodeInfo> {
        self.channels.values().find_map(PeerChannel::info)
    }

    /// The newest cluster version that it knows. Of all channels the control channel is used all the time: on another one a
    /// connection may be open to a process that is gone.
    fn known_version(&self) -> Option<ClusterVersion> {
        let control = self.channels.get(&key(ChannelKind::Control))?;
        control.info().map(|info| info.known_version())
    }

    /// The random id of the process that answers this node's heartbeats, if it states one.
    pub(crate) fn process(&self) -> Option<u64> {
        self.channels.get(&key(ChannelKind::Control))?.process()
    }

    /// Sets the data directory that this peer must have. A change makes every channel reconnect, since only
    /// the handshake with a known member checks its directory and its process.
    fn set_directory(&self, directory_id: u128) {
        // Unlocked before the channels are: they take the two locks in the opposite order.
        let before = self.directory.lock().replace(directory_id);
        if before != Some(directory_id) {
            self.channels.values().for_each(|channel| channel.reconnect(directory_id));
        }
    }
}

/// All peers.
pub(crate) struct Peers {
    dialer: Arc<Dialer>,
    peers: Mutex<BTreeMap<NodeId, Arc<Peer>>>,
}

impl Peers {
    /// None yet.
    pub(crate) fn new(dialer: Dialer) -> Self {
        Self { dialer: Arc::new(dialer), peers: Mutex::default() }
    }

    /// A peer, with the data directory that the membership names.
    pub(crate) fn peer(&self, id: NodeId) -> Arc<Peer> {
        let members = self.dialer.local().members.load();
        self.peer_with(id, members.contact(id).map(|contact| contact.directory_id))
    }

    /// A peer that must have this data directory.
    pub(crate) fn peer_with(&self, id: NodeId, directory_id: Option<u128>) -> Arc<Peer> {
        let mut peers = self.peers.lock();
        let peer = peers.entry(id).or_insert_with(|| Arc::new(self.new_peer(id)));
        if let Some(directory_id) = directory_id {
            peer.set_directory(directory_id);
        }
        Arc::clone(peer)
    }

    fn new_peer(&self, id: NodeId) -> Peer {
        let directory = Arc::new(Mutex::new(None));
        let channels = ChannelKind::ALL.map(|kind| {
            let channel = PeerChannel::new(id, kind, Arc::clone(&self.dialer), Arc::clone(&directory));
            (key(kind), channel)
        });
        Peer {
            id,
            round_trips: Arc::default(),
            pace: Pace::default(),
            vote_latency: VoteLatency::default(),
            voting: tokio::sync::RwLock::default(),
            directory,
            channels: BTreeMap::from(channels),
        }
    }

    /// Connects to a node at an address that may not be recorded yet, and must lead to it.
    pub(crate) async fn connect_at(&self, id: NodeId, address: &str) -> Result<Connection, String> {
        self.dialer.connect_at(id, address).await
    }

    /// The same for its info only, also with this node itself.
    pub(crate) async fn probe(&self, id: NodeId, address: &str) -> Result<NodeInfo, String> {
        self.dialer.probe(id, address).await
    }

    /// Shakes hands with a node over a connection of its own, for what a refusal tells this node.
    pub(crate) async fn shake_hands(&self, id: NodeId) {
        let directory = self.dialer.local().members.load().contact(id).map(|contact| contact.directory_id);
        // The dialer reports a refusal.
        let _ = self.dialer.connect(id, ChannelKind::Call, directory).await;
    }

    /// Whether any connection to a node is open.
    pub(crate) fn is_reachable(&self, id: NodeId) -> bool {
        let peers = self.peers.lock();
        peers.get(&id).is_some_and(|peer| peer.is_reachable())
    }

    /// Whether this node and the voters that are near it are a majority.
    pub(crate) fn is_majority_near(&self) -> bool {
        let local = self.dialer.local();
        let (members, peers) = (local.members.load(), self.peers.lock());
        members
            .effective
            .is_majority(|id| id == local.id() || peers.get(&id).is_some_and(|peer| peer.pace.is_near()))
    }

    /// The newest cluster version that a node knows which answers this one's heartbeats.
    pub(crate) fn known_version(&self, id: NodeId) -> Option<ClusterVersion> {
        let peers = self.peers.lock();
        peers.get(&id).and_then(|peer| peer.known_version())
    }

    /// The round trips of heartbeats, by peer.
    pub(crate) fn round_trips(&self) -> Vec<(NodeId, Arc<Histogram>)> {
        let peers = self.peers.lock();
        peers.values().map(|peer| (peer.id, Arc::clone(&peer.round_trips))).collect()
    }

    /// Forgets a node that is no member any more; its connections end.
    pub(crate) fn forget(&self, id: NodeId) {
        let mut peers = self.peers.lock();
        peers.remove(&id);
    }
}

fn key(channel: ChannelKind) -> u8 {
    match channel {
        ChannelKind::Control => 0,
        ChannelKind::Append => 1,
        ChannelKind::Snapshot => 2,
        ChannelKind::Call => 3,
        ChannelKind::Message(number) => 4u8.saturating_add(number),
    }
}
