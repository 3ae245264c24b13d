//! Tracks the topics changed by each broker group's recent registrations.
//!
//! A node that compared a registration at an earlier group version only has to compare these topics again.
//! This is derived state and is not stored, so after loading a snapshot the node compares all topics.

use crate::Position;
use crate::command::Name;
use std::sync::Arc;

/// Maximum number of changes remembered per broker group.
const CHANGES_MAX: usize = 8;
/// Maximum number of topic names across those changes.
const NAMES_MAX: usize = 64;

/// A step between group versions, made by a registration that changed only the queues of `topics`.
#[derive(Debug, Clone)]
struct TopicChange {
    from: Position,
    to: Position,
    topics: Arc<[Name]>,
}

/// A broker group's recent changes. Each starts at the version where the previous one ended.
#[derive(Debug, Clone, Default)]
pub(in crate::route_info) struct TopicChanges(Arc<[TopicChange]>);

impl TopicChanges {
    /// Returns these changes with one more appended, dropping the oldest to stay within the limits.
    pub(in crate::route_info) fn appended(
        &self,
        from: Position,
        to: Position,
        topics: impl Iterator<Item = Name>,
    ) -> Self {
        // One name over the limit is enough to detect overflow.
        let change = TopicChange { from, to, topics: topics.take(NAMES_MAX + 1).collect() };
        let is_contiguous = self.0.last().is_some_and(|last| last.to == from);
        let former = if is_contiguous { &*self.0 } else { &[] };
        let mut capacity = NAMES_MAX;
        let mut kept = 0;
        for change in std::iter::once(&change).chain(former.iter().rev()).take(CHANGES_MAX) {
            let Some(left) = capacity.checked_sub(change.topics.len()) else { break };
            capacity = left;
            kept += 1;
        }
        if kept == 0 {
            return Self::default();
        }
        let (_, former) = former.split_at(former.len() + 1 - kept);
        Self(former.iter().cloned().chain([change]).collect())
    }

    /// Returns the topics that changed between two versions, or `None` if that is unknown.
    pub(in crate::route_info) fn between(&self, from: Position, to: Position) -> Option<Vec<Name>> {
        let first = self.0.iter().position(|change| change.from == from)?;
        let changes = self.0.get(first..)?;
        if changes.last()?.to != to {
            return None;
        }
        Some(changes.iter().flat_map(|change| change.topics.iter().cloned()).collect())
    }
}
