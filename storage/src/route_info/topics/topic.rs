//! A topic in expanded form. The tables store topics compactly, and lend them out as [`crate::route_info::TopicRow`].

use crate::Position;
use crate::command::{Name, QueueConfig};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Queues per broker group, sorted by name, without duplicates.
pub type QueueList = Arc<[(Name, QueueConfig)]>;

/// An owned copy of a topic's queues, as snapshots store them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Topic {
    /// Position of the last command that changed these queues or this topic's static mappings.
    pub version: Position,
    /// Queues per broker group.
    pub queues: QueueList,
}

impl Topic {
    /// Returns the queues on one broker group.
    #[must_use]
    pub fn queue(&self, broker: &str) -> Option<QueueConfig> {
        let found = self.queues.binary_search_by(|(name, _)| (**name).cmp(broker)).ok()?;
        self.queues.get(found).map(|(_, queue)| *queue)
    }
}
