//! The cluster version, which determines the commands allowed in the log and the records allowed in
//! snapshots.
//!
//! A build supports every version up to [`ClusterVersion::KNOWN`]. The cluster's version is part of the
//! tables. The leader raises it once all members support a newer one, and it never decreases. A feature is
//! used only after the cluster reaches its version, so no member receives data that it cannot read. See
//! `docs/design/storage.md`.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A cluster version. Also serves as a log entry's format number: the highest version that any of the entry's
/// commands requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterVersion(pub u8);

impl ClusterVersion {
    /// The version of empty tables.
    pub const FIRST: Self = Self(1);
    /// Adds published member addresses, retired node ids and alert acknowledgments.
    pub const SECOND: Self = Self(2);
    /// Adds users.
    pub const THIRD: Self = Self(3);
    /// Adds registration body digests and the forwarding of already encoded commands.
    pub const FOURTH: Self = Self(4);
    /// Adds the controller.
    pub const FIFTH: Self = Self(5);
    /// Adds drains, address views, evictions and the history's sections.
    pub const SIXTH: Self = Self(6);
    /// Adds the removal of topics that a master no longer lists, and conflicts for more delayed registrations.
    pub const SEVENTH: Self = Self(7);
    /// Adds the suspension of frozen masters, the removal of stale clusters and static mappings, and tables for what
    /// rules looked up in the history.
    pub const EIGHTH: Self = Self(8);
    /// Adds the setting `divertFromFrozenMasters`, and the removal of brokers whose ports refuse connections and of
    /// static mappings that a master no longer lists.
    pub const NINTH: Self = Self(9);
    /// Adds the access settings, what each member's settings say, the role `operator`, and each rise to the history.
    pub const TENTH: Self = Self(10);
    /// Adds the caller to the queries that a node relays, the edits of settings that each member has missed, and
    /// conditional changes of a user.
    pub const ELEVENTH: Self = Self(11);
    /// The highest version that this build supports.
    pub const KNOWN: Self = Self::ELEVENTH;
    /// The lowest version at which this build serves. It reads the data of all earlier ones, and raises their version
    /// first. It refuses peers that know less, so that raise needs no member's consent.
    pub const OLDEST_SERVED: Self = Self::NINTH;
    /// The lowest version that a peer must know: that of the previous release.
    pub const OLDEST_PEER: Self = Self::TENTH;

    /// Returns whether a cluster of this version has the feature.
    #[must_use]
    pub fn has(self, feature: Feature) -> bool {
        self >= feature.since()
    }

    /// Returns the highest version that all members support, if it is above `self`.
    ///
    /// `known` has one item per member, including learners. An unreachable member is `None` and blocks the
    /// upgrade.
    #[must_use]
    pub fn raised(self, known: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        // `None` is less than any version.
        known.into_iter().min().flatten().filter(|lowest| *lowest > self)
    }

    /// Returns advice for an operator whose node does not support this version.
    #[must_use]
    pub fn build_needed(self) -> String {
        format!("run a build of raft-namesrv that knows version {self}, or a later one")
    }
}

/// Something that a cluster does, or stores, from a certain version on. Those up to [`ClusterVersion::OLDEST_SERVED`]
/// matter only for replaying old entries, and for the snapshots and hashes of their tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// The controller's groups, events and two settings.
    Controller,
    /// The history's sections, and cluster events.
    History,
    /// The topics that a registration's difference lists as absent are always removed.
    UnlistedTopics,
    /// A single topic, or a registration under an unknown name, conflicts with later changes.
    DelayConflicts,
    /// Snapshots store each value of queue data once, and topics refer to it.
    CompactTopics,
    /// Stale clusters and static mappings are removed, also when this version is reached.
    StaleEntries,
    /// When each master took its role, and the operators' permission commands since then. Reaching this
    /// version copies those commands from the history.
    Tenures,
    /// The winner's offset at each group's last election. Reaching this version copies it from the history.
    ElectionOffsets,
    /// A topic's deletion is remembered after the topic is created again.
    RecreatedTopics,
    /// The origin of each broker's registration, removals for refused connections, and findings on brokers without a
    /// session. Reaching this version makes each broker's next registration a log entry, which brings its origin.
    ClosedPorts,
    /// The static mappings that a master no longer lists are dropped.
    UnlistedMappings,
    /// The tables have the access settings, and decide what an edit of a member's settings changes.
    OnePolicy,
    /// The history's record of a drain has its reason.
    DrainReasons,
    /// A query that a node relays to the other members says whom it is for.
    RelayedCallers,
    /// The tables remember the edits of settings that each member has missed, so that none comes back with it.
    MissedEdits,
    /// A part of a user can be changed, on the condition that the rest is unchanged.
    UserReplacements,
}

impl Feature {
    fn since(self) -> ClusterVersion {
        match self {
            Self::Controller => ClusterVersion::FIFTH,
            Self::History => ClusterVersion::SIXTH,
            Self::UnlistedTopics | Self::DelayConflicts | Self::CompactTopics => ClusterVersion::SEVENTH,
            Self::StaleEntries | Self::Tenures | Self::ElectionOffsets | Self::RecreatedTopics => {
                ClusterVersion::EIGHTH
            }
            Self::ClosedPorts | Self::UnlistedMappings => ClusterVersion::NINTH,
            Self::OnePolicy | Self::DrainReasons => ClusterVersion::TENTH,
            Self::RelayedCallers | Self::MissedEdits | Self::UserReplacements => ClusterVersion::ELEVENTH,
        }
    }
}

impl Default for ClusterVersion {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn oldest_or_unreachable_member_holds_back_the_version() {
        let raised = |from, known: &[u8]| {
            let known = known.iter().map(|known| (*known > 0).then_some(ClusterVersion(*known)));
            ClusterVersion(from).raised(known).map(|to| to.0)
        };
        assert_eq!(raised(1, &[1, 1, 1]), None);
        assert_eq!(raised(1, &[2, 2, 1]), None);
        assert_eq!(raised(1, &[2, 3, 2]), Some(2));
        assert_eq!(raised(1, &[3, 0, 3]), None, "one member is unreachable");
        assert_eq!(raised(2, &[1, 1, 1]), None, "never decreases");
        assert_eq!(raised(1, &[]), None);
    }

    proptest! {
        #[test]
        fn version_only_rises_to_the_highest_common_one(
            from in 1u8..5,
            known in prop::collection::vec(prop::option::weighted(0.9, 1u8..6), 0..7),
        ) {
            let from = ClusterVersion(from);
            let raised = from.raised(known.iter().map(|known| known.map(ClusterVersion)));
            let all_know = |version| known.iter().all(|known| known.is_some_and(|known| known >= version));
            match raised {
                Some(to) => prop_assert!(to > from && all_know(to.0) && !all_know(to.0 + 1)),
                None => prop_assert!(known.is_empty() || !all_know(from.0 + 1)),
            }
        }
    }
}
