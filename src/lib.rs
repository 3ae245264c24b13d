//! raft-namesrv: a nameserver cluster for Apache RocketMQ. The nodes are one Raft group.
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
//! - `printable`: text of others as a log or a terminal may show it. `logging`: the log of a node.
//! - `peer_channels`: which messages between nodes take which channel.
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
//! - [`admin`]: the HTTP port. `run`: starts and stops a node.
//! - [`config`]: the settings of a node from flags, environment and file; [`cli`]: the command line.

#![forbid(unsafe_code)]

pub mod access;
pub mod admin;
pub mod budget;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod checks;
pub mod cli;
pub mod config;
pub mod counter;
pub mod credentials;
mod data_directory;
pub mod event_log;
pub mod handlers;
pub mod liveness;
mod logging;
pub mod min_broker_id;
pub mod node;
mod peer_channels;
mod printable;
pub mod protocol;
pub mod route_cache;
mod run;
pub mod server;
pub mod service;
mod text;
pub mod wire;

pub use node::{Listeners, NodeConfig, RunError, RunningNode};
pub use run::run;
