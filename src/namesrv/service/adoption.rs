//! Tracks whether this node is still waiting for brokers to move over from the nameservers it replaces
//! (`adoptFrom`).

use crate::remoting::protocol::Request;
use arc_swap::ArcSwapOption;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

/// What a node knows of the old nameservers' brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdoptionStage {
    /// The node accepts registrations and other writes, but serves no routes, because they would be incomplete.
    Waiting,
    /// The wait is over, and an old nameserver still lists a broker that is missing. So the node denies no topic.
    Incomplete,
    /// No broker is known to be missing.
    Complete,
}

/// A node's [`AdoptionStage`], and its alert.
#[derive(Debug)]
pub struct Adoption {
    stage: AtomicU8,
    alert: ArcSwapOption<String>,
}

impl Adoption {
    pub(super) fn new(stage: AdoptionStage) -> Self {
        Self { stage: AtomicU8::new(stage as u8), alert: ArcSwapOption::empty() }
    }

    fn is(&self, stage: AdoptionStage) -> bool {
        self.stage.load(Ordering::Acquire) == stage as u8
    }

    /// Returns whether this node is still waiting. Lock-free.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.is(AdoptionStage::Waiting)
    }

    /// Returns whether a topic that the tables lack may be on a broker that has not moved over.
    pub(super) fn may_lack_topics(&self) -> bool {
        self.is(AdoptionStage::Incomplete)
    }

    /// Describes what is missing, for operators.
    #[must_use]
    pub fn alert(&self) -> Option<String> {
        self.alert.load().as_deref().cloned()
    }

    pub(crate) fn set(&self, stage: AdoptionStage, alert: Option<String>) {
        self.stage.store(stage as u8, Ordering::Release);
        self.alert.store(alert.map(Arc::new));
    }

    /// Returns whether a read must be refused. Brokers query their version before registering, and operators
    /// migrate settings and KV entries during the wait, so those reads are allowed.
    pub(super) fn refuses(&self, read: &Request<'_>) -> bool {
        self.is_waiting()
            && !matches!(
                read,
                Request::QueryDataVersion(_) | Request::GetConfig | Request::GetKv(_) | Request::ListKv(..)
            )
    }
}
