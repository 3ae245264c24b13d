//! How nodes talk to each other.
//!
//! ```text
//! peers ─▶ channel ─▶ dialer ─▶ start_check ─▶ start_rules ─▶ authorize, start_exchange ─▶ handshake ─▶ node_info
//! server ───────────▶ callers ─▶ start_check ─▶ connector ─────────────────────────────────▶ handshake
//!     both ─▶ connection ─▶ message, frame
//! ```
//!
//! - [`stream`]: where connections come from: TCP, or a simulation.
//! - [`frame`]: a length, then that many bytes.
//! - [`node_info`]: what a node states of itself.
//! - [`handshake`]: which node is at the other end, proved by the shared secret.
//! - [`tls`]: encryption, and the names in certificates.
//! - [`start_exchange`]: the starts of both, after the handshake.
//! - [`start_rules`]: what follows when a process is not the node that it says it is, but runs on a copy.
//! - [`connector`]: connects to one address and shakes hands.
//! - [`start_check`]: the exchange at both ends; a new process is checked against those at the addresses of its node.
//! - [`authorize`]: whether to talk to a node that knows the secret.
//! - [`message`]: requests and replies, and their bytes.
//! - [`connection`]: an open connection: requests out, replies in.
//! - [`dialer`]: connects to a node, at one of its addresses.
//! - [`channel`]: one channel to one peer, connected again when it broke.
//! - [`peers`]: all peers, by id.
//! - [`callers`]: the handshake with a node that calls.
//! - [`places`]: connections to the peer port at one time.
//! - [`server`]: the peer port.
//!
//! This room knows no openraft: what nodes send are structs of this project.

pub(crate) mod authorize;
pub(crate) mod callers;
pub(crate) mod channel;
pub(crate) mod connection;
pub(crate) mod connector;
pub(crate) mod dialer;
pub(crate) mod frame;
pub(crate) mod handshake;
pub(crate) mod message;
pub(crate) mod node_info;
pub(crate) mod pace;
pub(crate) mod peers;
pub(crate) mod places;
pub(crate) mod server;
pub(crate) mod start_check;
pub(crate) mod start_exchange;
pub(crate) mod start_rules;
mod stream;
#[cfg(test)]
mod tests;
mod tls;

pub use stream::{BoxedStream, NetworkFuture, PeerNetwork, PeerStream, TcpPeers};
pub use tls::server_name;
