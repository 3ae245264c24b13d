//! raft-namesrv: a nameserver cluster for Apache RocketMQ. The nodes are one Raft group.
//!
//! # The API
//!
//! [`Node`] runs a node inside a tokio program, and [`LocalCluster`] runs several for a test. Those two and the other items
//! at the root of this crate are the API. The modules are public for the project's own tests; they stay compatible, but are
//! not meant for new code.
//!
//! ```
//! use raft_namesrv::Node;
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let data = tempfile::tempdir()?;
//! let node = Node::builder(1, data.path()).listen("127.0.0.1:0").start().await?;
//! node.ready().await?;
//! println!("brokers and clients connect to {}", node.address());
//! assert_eq!(node.route("orders").await?, None);
//! node.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! The library installs no allocator, signal handler or tracing subscriber, prints nothing, and never exits the process.
//! It logs through [`tracing`]. With `default-features = false`, the command line and its dependencies are left out.
//!
//! # Internals
//!
//! ```text
//! bytes → frame → RemotingCommand → Request ─┬─ read  → table of this node → Reply ──────────┐
//!                                            └─ write → Command → propose → Outcome → Reply ─┴→ bytes
//! ```
//!
//! From the bottom up, each module uses only those above it in this list:
//!
//! - [`counter`]: a counter for metrics. [`budget`]: the bytes
//!   that all client connections may hold together.
//! - `text`: files and values as people save and type them.
//! - `printable`: text of others as a log or a terminal may show it. `recent_log` and `logging`: the log of a node.
//! - `peer_messages`: which messages between nodes take which channel.
//! - [`wire`]: bytes ⇄ [`wire::RemotingCommand`].
//! - [`credentials`]: certificates, keys and tokens. [`access`]: who may send which request, and the audit log.
//! - [`protocol`]: [`wire::RemotingCommand`] ⇄ [`protocol::Request`] and [`protocol::Reply`], and their JSON bodies.
//! - [`route_cache`]: encoded routes. [`handlers`]: the rules of a nameserver, synchronous.
//! - [`liveness`]: which brokers are alive.
//! - [`event_log`]: the events of applied entries as log lines.
//! - [`min_broker_id`]: notices of a changed lowest broker id.
//! - [`service`]: carries requests out; the only way of a request to Raft.
//! - [`server`]: sockets, limits, drain.
//! - [`node`]: settings, ports and handles of a node. `data_directory`: opens its files.
//! - [`config`]: the settings of a node from flags, environment and file.
//! - [`admin`]: the HTTP port. `client`: requests to other nameservers. `run`: starts and stops a node.
//! - `embed`: the API above. `cli`: the command line.

#![forbid(unsafe_code)]
#![cfg_attr(
    not(feature = "cli"),
    allow(dead_code, unused_imports, reason = "some helpers serve only the commands")
)]

pub mod access;
pub mod admin;
pub mod budget;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod checks;
#[cfg(feature = "cli")]
pub mod cli;
mod client;
pub mod config;
pub mod counter;
pub mod credentials;
mod data_directory;
mod embed;
mod error_code;
pub mod event_log;
pub mod handlers;
pub mod liveness;
#[cfg(feature = "cli")]
mod logging;
pub mod min_broker_id;
pub mod node;
mod peer_messages;
mod printable;
pub mod protocol;
mod recent_log;
pub mod route_cache;
mod run;
pub mod server;
pub mod service;
mod text;
pub mod wire;

pub use admin::api::StatusView as Status;
pub use client::ClientCredentials;
pub use embed::{BrokerGroup, Changes, Error, Event, LocalCluster, Node, NodeBuilder, Queues, Route, Watch};
pub use node::{Listeners, NodeConfig, RunError, RunningNode};
pub use run::run;
