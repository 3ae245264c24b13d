//! The cluster version: which kinds of commands may be in the log, and which records in snapshots.
//!
//! Each build knows all versions up to [`ClusterVersion::KNOWN`]. Each cluster has one version, as part of its tables; the
//! leader raises it when all members know a later one. It never goes down. What a version brings is used from that
//! version on, so no member meets anything that it cannot read. See `docs/design/formats.md`.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A version of the cluster. Also the format number of a log entry: that of the version which all its commands need.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterVersion(pub u8);

impl ClusterVersion {
    /// That of a new cluster, and of a node that announces none.
    pub const FIRST: Self = Self(1);
    /// Brings the published addresses of members, spent node ids, and acknowledged alerts.
    pub const SECOND: Self = Self(2);
    /// Brings users.
    pub const THIRD: Self = Self(3);
    /// Brings the body digests of registrations, and commands that are forwarded as they were encoded.
    pub const FOURTH: Self = Self(4);
    /// The newest that this build knows.
    pub const KNOWN: Self = Self::FOURTH;

    /// The version to raise a cluster to: the newest that all members know. `known`: of each member, learners too; `None`
    /// for one that is not reached, which keeps the version where it is.
    #[must_use]
    pub fn raised(self, known: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        // `None` is less than any version.
        known.into_iter().min().flatten().filter(|lowest| *lowest > self)
    }

    /// What a node needs that knows less than this.
    #[must_use]
    pub fn build_needed(self) -> String {
        format!("run a build of raft-namesrv that knows version {self}, or a later one")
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
    fn the_lowest_member_decides_and_one_that_is_not_reached_keeps_the_version() {
        let raised = |from, known: &[u8]| {
            let known = known.iter().map(|known| (*known > 0).then_some(ClusterVersion(*known)));
            ClusterVersion(from).raised(known).map(|to| to.0)
        };
        assert_eq!(raised(1, &[1, 1, 1]), None);
        assert_eq!(raised(1, &[2, 2, 1]), None);
        assert_eq!(raised(1, &[2, 3, 2]), Some(2));
        assert_eq!(raised(1, &[3, 0, 3]), None, "not reached");
        assert_eq!(raised(2, &[1, 1, 1]), None, "never down");
        assert_eq!(raised(1, &[]), None);
    }

    proptest! {
        #[test]
        fn a_cluster_is_raised_to_what_all_know_and_only_up(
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
