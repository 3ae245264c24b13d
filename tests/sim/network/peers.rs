//! Implements Raft's [`PeerNetwork`] on the simulated network.

use super::{HostId, Network};
use crate::host::Clock;
use raft::{BoxedStream, NetworkFuture, PeerNetwork};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// How long an end tolerates a partition. Models the keepalive and user timeout of real peer connections.
pub(crate) const USER_TIMEOUT: Duration = Duration::from_secs(4);

pub(crate) struct SimPeers {
    pub(crate) network: Arc<Network>,
    pub(crate) host_id: HostId,
    pub(crate) clock: Clock,
}

/// The address on which a node listens for its peers.
pub(crate) fn peer_address(node: HostId) -> String {
    format!("{node}.peers:9976")
}

/// The address on which a node listens for brokers and clients.
pub(crate) fn client_address(node: HostId) -> String {
    format!("{node}.clients")
}

/// The local address of the connections that a node accepts from brokers and clients.
pub(super) fn local_address(node: HostId) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, u8::try_from(node).unwrap()], 9_876))
}

/// Returns the node that has this [`local_address`].
pub(crate) fn node_at(address: &str) -> HostId {
    let node = address.strip_prefix("10.0.0.").and_then(|rest| rest.strip_suffix(":9876")?.parse().ok());
    node.unwrap_or_else(|| panic!("{address} is not the address of a node"))
}

impl PeerNetwork for SimPeers {
    fn connect<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, BoxedStream> {
        Box::pin(async move {
            let stream = self.network.connect(self.host_id, self.clock, address, Some(USER_TIMEOUT)).await?;
            Ok(Box::new(stream) as BoxedStream)
        })
    }

    fn accept(&self) -> NetworkFuture<'_, (BoxedStream, String)> {
        Box::pin(async move {
            let (stream, from) = self.network.accept(&peer_address(self.host_id), self.clock).await;
            Ok((Box::new(stream) as BoxedStream, format!("node {from}")))
        })
    }
}
