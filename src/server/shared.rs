//! What the listener and all connections of a server share.

use super::admission::Admission;
use super::counters::Counters;
use super::options::ServerOptions;
use super::registry::Registry;
use crate::namesrv::service::Service;
use crate::security::access::KnownWriters;
use raft::WarnLimit;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::watch;

/// Shared by the listener and all connections.
pub(super) struct Shared {
    pub(super) service: Arc<Service>,
    pub(super) options: ServerOptions,
    pub(super) counters: Arc<Counters>,
    pub(super) admission: Admission,
    pub(super) registry: Registry,
    pub(super) writers: KnownWriters,
    /// Number of the next session.
    pub(super) next_session: AtomicU64,
    pub(super) warnings: Warnings,
    pub(super) listening: watch::Sender<Listening>,
    /// Whether the port stays closed although the node could serve.
    pub(super) drained: watch::Sender<bool>,
}

/// Whether the RocketMQ port takes connections.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Listening {
    /// It refuses them.
    #[default]
    No,
    /// It takes them.
    Yes,
    /// It should take them, and cannot be opened; why.
    Failed(String),
}

/// Limits of the warnings that peers can cause.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    pub(super) broken_frame: WarnLimit,
    pub(super) proxy: WarnLimit,
    pub(super) tls: WarnLimit,
    pub(super) refused: WarnLimit,
    pub(super) busy: WarnLimit,
    pub(super) slow_reader: WarnLimit,
    pub(super) slow_frame: WarnLimit,
    pub(super) accept: WarnLimit,
    pub(super) listen: WarnLimit,
}
