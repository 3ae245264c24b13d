//! This node's peers, by ID.

use super::channel::{PeerChannel, ProcessReply};
use super::connection::{CallError, Connection, Limit};
use super::dialer::Dialer;
use super::handshake::ChannelKind;
use super::latency::Latency;
use super::message::{Reply, Request};
use super::node_info::NodeInfo;
use crate::api::NodeId;
use crate::local::VoteLatency;
use crate::util::Histogram;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Keeps the handshakes of all members within the peer port's limit on unauthenticated connections.
const OPENED_AT_ONCE: usize = 3;

/// The channels to one peer, and its latency measurements.
pub(crate) struct Peer {
    pub(crate) id: NodeId,
    /// Heartbeat round-trip times.
    pub(crate) round_trips: Arc<Histogram>,
    pub(crate) latency: Latency,
    /// How long the peer took to answer this node's last vote request.
    pub(crate) vote_latency: VoteLatency,
    /// Read-locked by each vote request in flight.
    pub(crate) voting: tokio::sync::RwLock<()>,
    directory: Arc<Mutex<Option<u128>>>,
    channels: BTreeMap<u8, PeerChannel>,
}

impl Peer {
    /// Sends a request on a channel and waits for the reply.
    pub(crate) async fn call(
        &self,
        channel: ChannelKind,
        request: &Request,
        limit: Limit,
    ) -> Result<Reply, CallError> {
        self.call_process(channel, request, limit).await.map(|answered| answered.reply)
    }

    /// Like [`Peer::call`], but also returns the ID of the process that replied.
    pub(crate) async fn call_process(
        &self,
        channel: ChannelKind,
        request: &Request,
        limit: Limit,
    ) -> Result<ProcessReply, CallError> {
        match self.channels.get(&key(channel)) {
            Some(channel) => channel.call(request, limit).await,
            None => Err(CallError::NotSent(format!("there is no channel {channel:?}"))),
        }
    }

    /// Opens some of the closed channels before they are needed, first those for an election and for writes.
    pub(crate) fn connect_ahead(&self) {
        let kinds = ChannelKind::ALL.into_iter().filter(|kind| *kind != ChannelKind::Snapshot);
        let closed =
            kinds.filter_map(|kind| self.channels.get(&key(kind))).filter(|channel| !channel.is_open());
        closed.take(OPENED_AT_ONCE).for_each(PeerChannel::connect);
    }

    /// Whether any connection to the peer is open.
    pub(crate) fn is_reachable(&self) -> bool {
        self.channels.values().any(PeerChannel::is_open)
    }

    /// The peer's handshake info from any open connection.
    pub(crate) fn info(&self) -> Option<NodeInfo> {
        self.channels.values().find_map(PeerChannel::info)
    }

    /// The handshake info of the process that responds to heartbeats. Only the control channel is in constant use; an
    /// idle channel may still be connected to a dead process.
    fn current_info(&self) -> Option<NodeInfo> {
        self.channels.get(&key(ChannelKind::Control))?.info()
    }

    /// The ID of the process that responds to heartbeats, if it reports one.
    pub(crate) fn process(&self) -> Option<u64> {
        self.channels.get(&key(ChannelKind::Control))?.process()
    }

    /// Sets the data directory that this peer must have. A change makes every channel reconnect, since only
    /// the handshake with a known member checks its directory and its process.
    fn set_directory(&self, directory_id: u128) {
        // Release this lock first: the channels take the two locks in the opposite order.
        let before = self.directory.lock().replace(directory_id);
        if before != Some(directory_id) {
            self.channels.values().for_each(|channel| channel.reconnect(directory_id));
        }
    }
}

pub(crate) struct Peers {
    dialer: Arc<Dialer>,
    peers: Mutex<BTreeMap<NodeId, Arc<Peer>>>,
}

impl Peers {
    pub(crate) fn new(dialer: Dialer) -> Self {
        Self { dialer: Arc::new(dialer), peers: Mutex::default() }
    }

    /// Returns a peer, which must have the data directory that the membership records.
    pub(crate) fn peer(&self, id: NodeId) -> Arc<Peer> {
        let members = self.dialer.local().members.load();
        self.peer_with(id, members.contact(id).map(|contact| contact.directory_id))
    }

    /// Returns a peer, which must have the given data directory.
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
            latency: Latency::default(),
            vote_latency: VoteLatency::default(),
            voting: tokio::sync::RwLock::default(),
            directory,
            channels: BTreeMap::from(channels),
        }
    }

    /// Connects to a node at an address that may not be in the membership yet.
    pub(crate) async fn connect_at(&self, id: NodeId, address: &str) -> Result<Connection, String> {
        self.dialer.connect_at(id, address).await
    }

    /// Like [`Peers::connect_at`], but returns only the handshake info, and the target may be this node.
    pub(crate) async fn probe(&self, id: NodeId, address: &str) -> Result<NodeInfo, String> {
        self.dialer.probe(id, address).await
    }

    /// See [`Dialer::is_in_other_cluster`].
    pub(crate) async fn is_in_other_cluster(&self, id: NodeId, address: &str) -> bool {
        self.dialer.is_in_other_cluster(id, address).await
    }

    /// Runs a handshake on a new connection, to find out whether the peer refuses this node.
    pub(crate) async fn shake_hands(&self, id: NodeId) {
        // The dialer reports a refusal.
        let _ = self.connect(id, ChannelKind::Call).await;
    }

    /// Opens a new connection for one probe.
    pub(crate) async fn connect_for_probe(&self, id: NodeId) -> Result<Connection, String> {
        self.connect(id, ChannelKind::PROBE).await
    }

    async fn connect(&self, id: NodeId, channel: ChannelKind) -> Result<Connection, String> {
        let directory = self.dialer.local().members.load().contact(id).map(|contact| contact.directory_id);
        self.dialer.connect(id, channel, directory).await
    }

    /// Whether any connection to a node is open.
    pub(crate) fn is_reachable(&self, id: NodeId) -> bool {
        let peers = self.peers.lock();
        peers.get(&id).is_some_and(|peer| peer.is_reachable())
    }

    /// Whether this node and its nearby voters form a majority.
    pub(crate) fn is_majority_near(&self) -> bool {
        let local = self.dialer.local();
        let members = local.members.load();
        let peers = self.peers.lock();
        members
            .effective
            .is_majority(|id| id == local.id() || peers.get(&id).is_some_and(|peer| peer.latency.is_near()))
    }

    /// The handshake info of a peer, if it responds to heartbeats.
    pub(crate) fn current_info(&self, id: NodeId) -> Option<NodeInfo> {
        self.peers.lock().get(&id).and_then(|peer| peer.current_info())
    }

    /// The last round trip to a peer, or zero.
    pub(crate) fn round_trip(&self, id: NodeId) -> Duration {
        self.peers.lock().get(&id).map_or(Duration::ZERO, |peer| peer.latency.round_trip())
    }

    /// Heartbeat round-trip times per member. A late message to a removed one brings its entry back.
    pub(crate) fn round_trips(&self) -> Vec<(NodeId, Arc<Histogram>)> {
        let members = self.dialer.local().members.load();
        let peers = self.peers.lock();
        let current = peers.values().filter(|peer| members.contact(peer.id).is_some());
        current.map(|peer| (peer.id, Arc::clone(&peer.round_trips))).collect()
    }

    /// Drops a removed member, which closes its connections.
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
