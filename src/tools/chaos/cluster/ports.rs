//! Where the nodes of a run listen, apart from those of any other run.

use crate::cli::Failure;
use crate::tools::chaos::history::Slot;
use crate::tools::free_ports::free_block;
use crate::util::platform::FREE_PORTS;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

/// These are below the ephemeral ports, so they stay free while a node is down.
const FIRST_NODE: u16 = 19_876;
const FIRST_PROXY: u16 = 20_176;

pub(super) struct Ports {
    pub(super) host: Ipv4Addr,
    first_node: u16,
    first_proxy: u16,
    _claims: Option<[TcpListener; 2]>,
}

impl Ports {
    /// Takes fixed ports on an address of this process's own if all of 127.0.0.0/8 is loopback, or else free
    /// ones on 127.0.0.1.
    pub(super) fn choose(nodes: usize) -> Result<Self, Failure> {
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        let host = Ipv4Addr::new(127, 64 | high & 63, middle, low);
        if TcpListener::bind((host, 0)).is_ok() {
            return Ok(Self { host, first_node: FIRST_NODE, first_proxy: FIRST_PROXY, _claims: None });
        }
        let host = Ipv4Addr::LOCALHOST;
        let block = || free_block(u16::try_from(nodes).ok()?);
        let ((first_node, of_nodes), (first_proxy, of_proxies)) = block().zip(block()).ok_or_else(|| {
            Failure::listen(format!(
                "cannot listen on {host}: no ports are free from {} up. Check that the loopback interface is up.",
                FREE_PORTS.start
            ))
        })?;
        Ok(Self { host, first_node, first_proxy, _claims: Some([of_nodes, of_proxies]) })
    }

    /// The port at this distance from a node's RocketMQ port.
    pub(super) fn node(&self, slot: Slot, distance: u16) -> SocketAddr {
        self.nth(self.first_node + distance, slot)
    }

    /// The proxy of a node's peer port.
    pub(super) fn proxy(&self, slot: Slot) -> SocketAddr {
        self.nth(self.first_proxy, slot)
    }

    fn nth(&self, first: u16, slot: Slot) -> SocketAddr {
        (self.host, first + u16::try_from(slot - 1).unwrap_or(0)).into()
    }
}
