//! Adapters between openraft and this project. Other modules call openraft through [`raft::Raft`].
//!
//! - [`types`], [`config`], [`runtime`]: openraft's types, configuration and async runtime.
//! - [`conversions`], [`membership_codec`]: convert entries, messages and memberships.
//! - [`log_store`]: openraft's log storage over `storage`'s log.
//! - [`state_machine`]: openraft's state machine over the tables; [`applied_state`] publishes the result, and
//!   [`verified`] spares the leader a second decoding.
//! - [`snapshot`]: builds and loads snapshots.
//! - [`network`]: openraft's network over the peer channels; [`pipeline`] pipelines its appends, and
//!   [`quorum_loss`] pauses its heartbeats.

pub(crate) mod applied_state;
pub(crate) mod config;
pub(crate) mod conversions;
pub(crate) mod log_store;
pub(crate) mod membership_codec;
pub(crate) mod network;
mod pipeline;
pub(crate) mod quorum_loss;
pub(crate) mod raft;
pub(crate) mod runtime;
pub(crate) mod snapshot;
pub(crate) mod state_machine;
pub(crate) mod types;
pub(crate) mod verified;
