//! Applies the commands that are a [`ClusterEvent`].

use crate::At;
use crate::command::{ClusterEvent, Origin};
use crate::outcome::{Event, Outcome};
use crate::route_info::{RouteInfo, Section};

impl RouteInfo {
    /// Returns whether this event would change anything. Any leader may report the current term and members, so
    /// repeated reports are dropped.
    #[must_use]
    pub fn is_new_cluster_event(&self, event: &ClusterEvent) -> bool {
        match event {
            ClusterEvent::LeaderElected { term, .. } => !matches!(
                self.last_of_its_kind(event),
                Some(ClusterEvent::LeaderElected { term: last, .. }) if term <= last
            ),
            ClusterEvent::MembersChanged { .. } => self.last_of_its_kind(event) != Some(event),
            ClusterEvent::NodeDrained { .. }
            | ClusterEvent::MemberChangeAsked { .. }
            | ClusterEvent::Restored { .. } => true,
            // Only the raise itself records it.
            ClusterEvent::VersionRaised(_) => false,
            ClusterEvent::Suspension(asked) => self.suspension_changes(asked),
            ClusterEvent::MappingsDropped(asked) => self.has_unlisted_mappings(asked),
        }
    }

    fn last_of_its_kind(&self, event: &ClusterEvent) -> Option<&ClusterEvent> {
        self.history_section(Section::Cluster).rev().find_map(|record| match &record.event {
            Event::Cluster(last) if std::mem::discriminant(&**last) == std::mem::discriminant(event) => {
                Some(&**last)
            }
            _ => None,
        })
    }

    pub(in crate::route_info) fn apply_cluster_event(
        &mut self,
        at: At,
        event: &ClusterEvent,
        origin: &Origin,
        events: &mut Vec<Event>,
    ) -> Outcome {
        if !self.is_new_cluster_event(event) {
            return Outcome::Done { changed: false };
        }
        if let ClusterEvent::Suspension(asked) = event {
            if asked.decided_in_term.is_some_and(|term| term != at.term) {
                return Outcome::Done { changed: false };
            }
            self.change_suspension(at.position(), asked, origin);
        }
        if let ClusterEvent::MappingsDropped(asked) = event {
            self.drop_unlisted_mappings(at.position(), asked);
        }
        events.push(Event::Cluster(Box::new(event.clone())));
        Outcome::Done { changed: true }
    }
}
