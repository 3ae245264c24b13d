//! A node's readiness as the HTTP port reports it.

use crate::namesrv::service::{NotReady, Ready};
use crate::node::RunningNode;

/// Whether a node is ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Readiness {
    /// Whether clients should use this node.
    pub ready: bool,
    /// Why not, for people; empty if it is ready.
    pub reason: String,
    /// It serves without a leader, so responses may be stale.
    pub stale: bool,
}

impl Readiness {
    pub(crate) fn of(running: &RunningNode) -> Self {
        Self::new(running, &running.readiness())
    }

    pub(super) fn new(running: &RunningNode, verdict: &Result<(), NotReady>) -> Self {
        Self {
            ready: verdict.is_ok(),
            reason: verdict.as_ref().err().map(NotReady::to_string).unwrap_or_default(),
            stale: *running.service.ready().borrow() == Ready::Stale,
        }
    }
}
