//! What every other room knows of this node: its identity, the members, its alerts, its tasks. Knows no network and no
//! openraft.

mod alerts;
mod disk_state;
mod lifecycle;
mod members;
mod node;
mod starts;
mod vote_latency;

pub(crate) use alerts::Alerts;
pub(crate) use disk_state::DiskState;
pub(crate) use lifecycle::Lifecycle;
pub(crate) use members::{Contact, MemberSet, MemberView, Members};
pub(crate) use node::LocalNode;
pub(crate) use starts::{Start, StartRefusal, Starts, StatedStart};
pub(crate) use vote_latency::{VOTE_TIMEOUT, VoteLatency};
