//! A node's RocketMQ port on the simulated network.

use super::peers::{client_address, local_address};
use super::{HostId, Network, SimStream};
use crate::host::{Clock, STEP};
use raft_namesrv::test_kit::{ClientListener, ClientPort};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct SimPort {
    pub(crate) network: Arc<Network>,
    pub(crate) host_id: HostId,
    pub(crate) clock: Clock,
}

pub(crate) struct SimListener(SimPort);

impl ClientPort for SimPort {
    type Listener = SimListener;

    fn address(&self) -> SocketAddr {
        local_address(self.host_id)
    }

    fn listen(&mut self) -> io::Result<SimListener> {
        // A connection has no user timeout until a broker sends a request on it.
        self.network.listen(self.host_id, &client_address(self.host_id), None);
        Ok(SimListener(self.clone()))
    }

    fn keep(&mut self) {}
}

impl ClientListener for SimListener {
    type Stream = SimStream;

    async fn accept(&self) -> io::Result<(SimStream, SocketAddr)> {
        let SimPort { network, host_id, clock } = &self.0;
        let (stream, from) = network.accept(&client_address(*host_id), *clock).await;
        let port = 1_024 + u16::try_from(stream.wire % 60_000).unwrap();
        Ok((stream, SocketAddr::from(([10, 0, 0, u8::try_from(from).unwrap_or(255)], port))))
    }
}

impl Drop for SimListener {
    /// The kernel closes the connections that were not accepted yet.
    fn drop(&mut self) {
        let mut inner = self.0.network.lock();
        let backlog =
            inner.listeners.remove(&client_address(self.0.host_id)).map(|listener| listener.backlog);
        for (_, number, from) in backlog.unwrap_or_default() {
            let (at, can_deliver) = (inner.now + STEP, inner.paths.can_deliver(self.0.host_id, from));
            if let Some(wire) = inner.wires.get_mut(&number) {
                wire.close(super::wire::ACCEPTED, at, can_deliver);
            }
        }
    }
}
