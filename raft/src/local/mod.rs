//! Node state that all other modules share: identity, members, alerts and tasks. It depends on neither the
//! network nor openraft.

mod alerts;
mod clock;
mod incarnations;
mod leader_changes;
mod members;
mod node;
mod vote_latency;

pub(crate) use alerts::Alerts;
pub(crate) use clock::AgreedClock;
pub(crate) use incarnations::{Incarnation, IncarnationRefusal, Incarnations, ProcessClaim};
pub(crate) use leader_changes::LeaderChanges;
pub(crate) use members::{Contact, MemberSet, MemberView, Members};
pub(crate) use node::{Lifecycle, LocalNode};
pub(crate) use vote_latency::{VOTE_TIMEOUT, VoteLatency};
