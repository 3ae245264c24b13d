//! What an acknowledgment covers.
//!
//! An alert about broker groups has one key for all of them. So that it does not hide a group that fails later, its
//! acknowledgment is stored with an entry `KEY/NAME` for each group that it covers. Without such entries it covers all.

use std::collections::{BTreeMap, BTreeSet};
use storage::RouteInfo;
use storage::command::Name;
use storage::limits::NAME_BYTES_MAX;

/// The most groups that one acknowledgment can name. Each takes an entry, and the entries of all alerts
/// about groups must fit in [`storage::limits::ACKNOWLEDGED_MAX`].
pub(crate) const COVERED_GROUPS_MAX: usize = 20;

/// The acknowledgments that have not expired, each with the seconds left.
pub(crate) struct Acknowledgments<'t>(BTreeMap<&'t str, u64>);

impl<'t> Acknowledgments<'t> {
    pub(crate) fn at(table: &'t RouteInfo, unix_ms: u64) -> Self {
        let all = table.acknowledged_alerts();
        Self(all.filter_map(|(key, until)| Some((&**key, until.checked_sub(unix_ms)? / 1000))).collect())
    }

    /// Returns the entries for the groups that the acknowledgment of `key` covers.
    pub(crate) fn entries_of(&self, key: &str) -> impl Iterator<Item = &'t str> {
        let prefix = entry(key, "");
        self.0.keys().copied().filter(move |stored| stored.starts_with(&*prefix))
    }

    /// Returns whether the alert is acknowledged, but not for this group.
    pub(crate) fn leave_out(&self, key: &str, broker: &str) -> bool {
        self.entries_of(key).next().is_some() && !self.0.contains_key(&*entry(key, broker))
    }

    /// Returns the acknowledged alerts, each with the seconds left. Omits an alert if it is now about a group
    /// that its acknowledgment does not cover.
    pub(crate) fn in_force(&self, troubled: &TroubledGroups) -> BTreeMap<String, u64> {
        let is_complete =
            |key: &str| !troubled.get(key).into_iter().flatten().any(|g| self.leave_out(key, g));
        let keys = self.0.iter().filter(|(key, _)| !key.contains('/') && is_complete(key));
        keys.map(|(key, seconds)| ((*key).to_owned(), *seconds)).collect()
    }
}

/// The broker names that each alert is about, by its key in the cluster.
pub(crate) type TroubledGroups = BTreeMap<String, BTreeSet<Name>>;

/// Returns the stored key that adds a group to the acknowledgment of `key`.
pub(crate) fn entry(key: &str, broker: &str) -> Name {
    let entry = format!("{key}/{broker}");
    entry.split_at(entry.floor_char_boundary(NAME_BYTES_MAX)).0.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::Summary;
    use raft::{AlertCode, AlertSubject};

    fn codes_about_groups() -> BTreeSet<String> {
        let codes = AlertCode::ALL.iter().filter(|code| code.subject() == AlertSubject::Groups);
        codes.map(AlertCode::to_string).collect()
    }

    /// A full table drops an entry, and an acknowledgment without entries covers every group.
    #[test]
    fn all_alerts_about_groups_can_be_acknowledged_at_once() {
        let entries = codes_about_groups().len() * (1 + COVERED_GROUPS_MAX);
        assert!(entries <= storage::limits::ACKNOWLEDGED_MAX, "{entries} entries; lower COVERED_GROUPS_MAX");
    }

    /// Otherwise the alert's acknowledgment would name no group, and so hide one that fails later.
    #[test]
    fn controller_lists_the_groups_of_exactly_the_alerts_about_groups() {
        let listed: BTreeSet<_> =
            Summary::default().troubled().map(|(key, _)| key.code().to_string()).collect();
        assert_eq!(listed, codes_about_groups());
    }
}
