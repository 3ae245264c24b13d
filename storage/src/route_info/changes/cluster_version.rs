//! Reading and raising the replicated cluster version.

use crate::command::{Change, ClusterEvent};
use crate::outcome::{Event, Outcome};
use crate::route_info::RouteInfo;
use crate::{ClusterVersion, Position};

impl RouteInfo {
    /// Returns the current cluster version.
    #[must_use]
    pub fn cluster_version(&self) -> ClusterVersion {
        self.cluster_version
    }

    /// Checks that the cluster version allows this change.
    ///
    /// # Errors
    /// Returns a message for the operator if the change requires a newer version.
    pub fn check_version(&self, change: &Change) -> Result<(), String> {
        let needed = match change {
            // An older cluster would ignore the newer settings.
            Change::UpdateSettings(update) => self.settings.updated(&update.properties).0.needs_version(),
            _ => change.needs_version(),
        };
        let current = self.cluster_version;
        if needed <= current {
            return Ok(());
        }
        Err(format!(
            "this change needs cluster version {needed}, and the cluster has version {current}: \
             upgrade all members to a build that supports version {needed} (`raft-namesrv status` shows \
             the version that each supports)"
        ))
    }

    /// Applies `RaiseClusterVersion`. The version never decreases.
    pub(in crate::route_info) fn raise_cluster_version(
        &mut self,
        at: Position,
        to: ClusterVersion,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let from = self.cluster_version;
        let reaches = |version: ClusterVersion| from < version && version <= to;
        self.cluster_version = from.max(to);
        if reaches(ClusterVersion::SIXTH) {
            self.begin_history();
        }
        if reaches(ClusterVersion::EIGHTH) {
            self.store_recalled_facts();
            self.clear_stale_entries(at, events);
        }
        if reaches(ClusterVersion::NINTH) && !self.live.is_empty() {
            // Voids all digests, or no node would look at an unchanged registration again.
            self.settings_version = at;
        }
        if to > from && to >= ClusterVersion::TENTH {
            events.push(Event::Cluster(Box::new(ClusterEvent::VersionRaised(to))));
        }
        Outcome::Done { changed: to > from }
    }
}
