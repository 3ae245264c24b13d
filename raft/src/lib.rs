//! Consensus for raft-namesrv: one Raft group over the log and the tables of `storage`.
//!
//! This is the only crate that depends on openraft, and its API hides it: [`Node`] is the handle to a running
//! node. It is not a general Raft library: its state machine is `storage::RouteInfo`, and its errors and
//! alerts mention brokers and `raft-namesrv` commands. It does not parse the RocketMQ protocol. It is internal to
//! raft-namesrv, and its items can change in any release.
//!
//! Each module depends only on those below it:
//!
//! | module | responsibility |
//! | --- | --- |
//! | [`node`] | the public handle; builds the components and starts their tasks |
//! | [`offline`] | reads a stopped node's state; writes the initial state of a restored cluster |
//! | [`rpc_handlers`] | requests from other nodes |
//! | [`health`] | status, disk watch, state check, truncated tail |
//! | [`membership`] | bootstrap, membership changes, leadership transfer |
//! | [`proposals`] | the write path, forwarding to the leader, read barriers |
//! | [`snapshots`] | snapshot scheduling and installation, log purging |
//! | [`monitor`] | the node's state: leader, lease, contact, catch-up and lag |
//! | [`consensus`] | the adapters between openraft and this project |
//! | [`peer`] | the peer protocol: streams, handshake, frames, messages, channels, the peer port |
//! | [`local`] | this node's identity, members, alerts, tasks |
//! | [`limits`] | limits on queues, connections and buffers |
//! | [`api`] | the public types |
//! | [`util`] | general utilities: a clock, offloading, task supervision, log limits |

#![forbid(unsafe_code)]

mod api;
mod consensus;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod health;
mod limits;
mod local;
mod membership;
mod monitor;
mod node;
mod offline;
mod peer;
mod proposals;
mod rpc_handlers;
mod snapshots;
pub mod util;

pub use api::*;
pub use monitor::state::{CONTACT_TIMEOUT, NodeState};
pub use node::{Node, Parts};
pub use offline::{NewCluster, StoredState};
pub use peer::introduction::{Introduction, ask_introduction};
pub use peer::{BoxedStream, NetworkFuture, PeerNetwork, PeerStream, TcpPeers, claimed_caller, server_name};
pub use util::{Histogram, SlowLog, WarnLimit, WarnLimits, background, niceness, set_niceness};
