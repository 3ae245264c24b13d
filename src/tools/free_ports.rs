//! Blocks of free ports on 127.0.0.1, for the nodes of `dev` and `chaos`.

use crate::config::{HTTP_PORT_DISTANCE, PEER_PORT_DISTANCE};
use crate::rocketmq_port::Port;
use crate::util::platform::FREE_PORTS;
use std::net::{Ipv4Addr, TcpListener};

/// The RocketMQ ports of up to nine nodes, and one port that claims the block.
pub(super) const BLOCK: u16 = 10;

/// Returns the first node's RocketMQ port, and a claim that keeps other runs away from the block, even while
/// its nodes are down.
pub(super) fn free_block(nodes: u16) -> Option<(u16, TcpListener)> {
    let period = HTTP_PORT_DISTANCE + PEER_PORT_DISTANCE;
    let is_apart = |first: &u16| (first - FREE_PORTS.start) % period < PEER_PORT_DISTANCE;
    let mut blocks: Vec<u16> = FREE_PORTS.step_by(BLOCK.into()).filter(is_apart).collect();
    // Brokers that an earlier test left behind should not find this cluster.
    let skipped = std::process::id() as usize % blocks.len();
    blocks.rotate_left(skipped);
    blocks.into_iter().find_map(|first| {
        let claim = TcpListener::bind((Ipv4Addr::LOCALHOST, first + BLOCK - 1)).ok()?;
        let mut ports = (first..first + nodes)
            .flat_map(|port| [port, port + PEER_PORT_DISTANCE, port + HTTP_PORT_DISTANCE]);
        ports.all(|port| Port::bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()).then_some((first, claim))
    })
}
