//! The peer protocol. It has its own message types and does not depend on openraft.
//!
//! ```text
//! outbound   peers ─▶ channel ─▶ dialer ─▶ incarnation ─▶ connector ─▶ handshake ─▶ node_info
//! inbound    server ─▶ callers ─▶ incarnation, authorize, handshake
//! both       connection ─▶ message, frame
//! ```
//!
//! - [`stream`]: the transport, TCP or simulated.
//! - [`frame`]: length-prefixed frames.
//! - [`node_info`]: a node's description of itself.
//! - [`handshake`]: mutual authentication with the shared secret.
//! - [`tls`]: encryption and certificate name checks.
//! - [`related_clusters`]: the nodes of a cluster from before or after a restore.
//! - [`authorize`]: whether to talk to an authenticated node.
//! - [`connector`]: connects to a single address.
//! - [`incarnation`]: detects and fences processes that run on a copy of a data directory.
//! - [`introduction`]: tells a node without an id where the HTTP ports are.
//! - [`message`]: requests, replies and their encoding.
//! - [`connection`]: an open outbound connection.
//! - [`endpoint`]: a name, with one of its addresses.
//! - [`dialer`]: tries each address of a node.
//! - [`channel`]: a reconnecting channel to one peer.
//! - [`latency`]: a peer's network and disk latency.
//! - [`peers`]: all peers, by ID.
//! - [`callers`]: the handshake on inbound connections.
//! - [`slots`]: limits on inbound connections.
//! - [`server`]: the peer port.

pub(crate) mod authorize;
pub(crate) mod callers;
pub(crate) mod channel;
pub(crate) mod connection;
pub(crate) mod connector;
pub(crate) mod dialer;
pub(crate) mod endpoint;
pub(crate) mod frame;
pub(crate) mod handshake;
pub(crate) mod incarnation;
pub(crate) mod introduction;
pub(crate) mod latency;
pub(crate) mod message;
pub(crate) mod node_info;
pub(crate) mod peers;
pub(crate) mod related_clusters;
pub(crate) mod server;
pub(crate) mod slots;
mod stream;
#[cfg(test)]
mod tests;
mod tls;

pub use handshake::claimed_caller;
pub use stream::{BoxedStream, NetworkFuture, PeerNetwork, PeerStream, TcpPeers};
pub use tls::server_name;
