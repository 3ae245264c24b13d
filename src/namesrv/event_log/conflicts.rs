//! Counts and describes conflicts, in which two brokers claim the same identity.

use crate::util::counter::Counter;
use storage::outcome::ConflictKind;

/// Conflicts applied by this process, for metrics.
#[derive(Debug, Default)]
pub(crate) struct ConflictCounters {
    /// Two live addresses with the same broker name and id.
    pub(crate) address: Counter,
    /// One broker group in two clusters.
    pub(crate) cluster: Counter,
}

impl ConflictCounters {
    pub(super) fn count(&self, kind: ConflictKind) {
        match kind {
            ConflictKind::Address => self.address.add_one(),
            ConflictKind::Cluster => self.cluster.add_one(),
            // Counted in the registration metrics of the node that received the request.
            ConflictKind::StateVersion => {}
        }
    }
}

pub(crate) fn describe_conflict(kind: ConflictKind) -> &'static str {
    match kind {
        ConflictKind::Address => "two addresses claim one broker name and id",
        ConflictKind::Cluster => "one broker name in two clusters",
        ConflictKind::StateVersion => "a registration lost to a higher stateVersion",
    }
}
