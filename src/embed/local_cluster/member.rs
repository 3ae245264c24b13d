//! One node of a local cluster, which keeps its ports and its data while it is stopped.

use super::partition::Partition;
use crate::embed::node::POLL_INTERVAL;
use crate::embed::threads::Resources;
use crate::embed::{Error, Node, NodeBuilder};
use crate::rocketmq_port::Port;
use crate::util::platform::BOUND_PORT_REFUSES;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

const FREE_PORT: &str = "127.0.0.1:0";
/// Stands in the member list until all ports are bound. Nothing connects to it.
const UNBOUND: &str = "127.0.0.1:1";
/// A process that the program is starting holds a copy of each socket until its exec.
const PORT_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Member {
    pub(super) builder: NodeBuilder,
    /// The RocketMQ, peer and HTTP addresses.
    addresses: [SocketAddr; 3],
    /// Whether the program gave a member list, for example to put proxies between the nodes.
    pub(super) has_member_list: bool,
    pub(super) node: Option<Node>,
    /// Reserves the ports of a stopped node, if they then still refuse connections.
    reserved: Option<[Port; 3]>,
}

impl Member {
    /// Sets the defaults that [`Member::reserve`] expects.
    pub(super) fn on_free_ports(builder: NodeBuilder) -> NodeBuilder {
        let alone = [(builder.id(), UNBOUND)];
        // With `listen`, the program could not set these two keys.
        let builder = builder.set("bindAddress", Ipv4Addr::LOCALHOST).set("listenPort", 0);
        builder.peer_listen(FREE_PORT).http_listen(FREE_PORT).members(alone)
    }

    /// Binds the ports that `builder` asks for.
    pub(super) fn reserve(id: u64, builder: NodeBuilder) -> Result<Self, Error> {
        let config = builder.config().map_err(Error::Invalid)?;
        if config.node.node_id != id {
            return Err(Error::Invalid(format!(
                "the settings change the id of node {id}; leave it as it is"
            )));
        }
        let ports = bind(id, [config.listen, config.peer_listen, config.http_listen])?;
        let addresses @ [client, peer, http] = ports.each_ref().map(Port::address);
        Ok(Self {
            builder: builder.listen(client).peer_listen(peer).http_listen(http),
            addresses,
            has_member_list: config.node.members.iter().any(|member| member.address != UNBOUND),
            node: None,
            reserved: Some(ports),
        })
    }

    pub(super) fn default_members(&mut self, peers: &[(u64, SocketAddr)]) {
        if !self.has_member_list {
            self.builder = self.builder.clone().members(peers.iter().copied());
        }
    }

    pub(super) fn address(&self) -> SocketAddr {
        reachable(self.addresses[0])
    }

    pub(super) fn peer_address(&self) -> SocketAddr {
        reachable(self.addresses[1])
    }

    pub(super) async fn start(
        &mut self,
        directory: &Arc<TempDir>,
        partition: &Partition,
    ) -> Result<(), Error> {
        let mut launch = self.builder.prepare().await?;
        let (partition, own) = (partition.clone(), self.peer_address().to_string());
        launch.host.wrap_network = Some(Box::new(|network| partition.wrap(own, network)));
        launch.host.is_temporary = launch.config.node.data.starts_with(directory.path());
        let reserved = Some(self.take_ports().await?);
        let resources = Resources { workers: 1, reserved, directory: Some(Arc::clone(directory)) };
        self.node = Some(Node::spawn(launch, resources).await?);
        Ok(())
    }

    pub(super) async fn stop(&mut self) -> Result<(), Error> {
        let Some(node) = self.node.clone() else { return Ok(()) };
        let result = node.shutdown().await;
        self.kill();
        result
    }

    pub(super) fn kill(&mut self) {
        let Some(node) = self.node.take() else { return };
        node.threads.kill();
        if BOUND_PORT_REFUSES {
            // If a port is still in use, the next start waits for it.
            self.reserved = bind(node.id(), self.addresses).ok();
        }
    }

    async fn take_ports(&mut self) -> Result<[Port; 3], Error> {
        let deadline = Instant::now() + PORT_WAIT;
        loop {
            match self.reserved.take().map_or_else(|| bind(self.builder.id(), self.addresses), Ok) {
                Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                done => return done,
            }
        }
    }
}

/// A stop in the background could not delete the data before a test process exits.
impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

fn bind(id: u64, [client, peer, http]: [SocketAddr; 3]) -> Result<[Port; 3], Error> {
    let one = |address| {
        Port::bind(address).map_err(|error| Error::Listen(format!("node {id} on {address}: {error}")))
    };
    Ok([one(client)?, one(peer)?, one(http)?])
}

/// Replaces a wildcard with loopback.
fn reachable(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            Ipv6Addr::LOCALHOST.into()
        });
    }
    address
}
