//! raft-namesrv: a nameserver cluster for Apache RocketMQ. The nodes form a single Raft group.
//!
//! # The API
//!
//! [`Node`] runs a node inside a tokio program, and [`LocalCluster`] runs several for a test. Those two and the other items
//! at the root of this crate are the API.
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
//! The library installs no allocator, panic hook, signal handler or tracing subscriber, prints nothing, and never exits the process.
//! It logs through [`tracing`]. With `default-features = false`, the command line and its dependencies are left out.
//!
//! # Internals
//!
//! ```text
//! bytes → frame → RemotingCommand → Request ─┬─ read  → table of this node → Reply ──────────┐
//!                                            └─ write → Command → propose → Outcome → Reply ─┴→ bytes
//! ```
//!
//! Each module depends only on those above it:
//!
//! | module | responsibility |
//! | --- | --- |
//! | `util`, `limits` | counters, memory budgets, reading text; fixed limits |
//! | `remoting` | frames, headers, requests, replies and their JSON bodies |
//! | `security` | access control, the audit log, credentials |
//! | `liveness` | which brokers are alive |
//! | `controller` | elects the masters of brokers in controller mode |
//! | `namesrv` | the nameserver's rules, request execution, readiness |
//! | `api` | the routes of the HTTP port, and the types of their requests and responses |
//! | `rocketmq_port` | connections, back-pressure, drain |
//! | `node` | data directory, logging, status, the handles of a running node |
//! | `config` | settings from flags, the environment and files |
//! | `http_port` | the API's handlers, metrics, web page |
//! | `client` | clients of both ports, and of other nameservers |
//! | `run`, `embed` | startup and shutdown; the API above |
//! | `cli` | the operator's commands |
//! | `tools` | `dev`, `play`, `bench` and `chaos` |
//! | `program` | `main`, the table of subcommands, `serve` |

#![forbid(unsafe_code)]
#![cfg_attr(
    not(feature = "cli"),
    allow(dead_code, unused_imports, reason = "some helpers serve only the commands")
)]

mod api;
#[cfg(feature = "cli")]
mod cli;
mod client;
mod config;
mod controller;
mod embed;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod fuzzing;
mod http_port;
mod limits;
mod liveness;
mod namesrv;
mod node;
mod peer_messages;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod program;
mod remoting;
mod rocketmq_port;
mod run;
mod security;
#[doc(hidden)]
pub mod test_kit;
#[cfg(feature = "cli")]
mod tools;
mod util;

pub use api::StatusView as Status;
pub use client::ClientCredentials;
pub use embed::{
    Answer, BrokerGroup, Changes, Client, Error, Event, LocalCluster, Node, NodeBuilder, Queues, Route,
    SimulatedBroker, SimulatedBrokerBuilder, StaticMapping, Watch,
};
