//! Reads the history revision by revision, for the HTTP watch and the embedded one.

use storage::RouteInfo;
use storage::route_info::ChangeRecord;

/// An upper bound on the number of consecutive entries that leave no record in the history.
const RESTORE_GAP_MIN: u64 = 10_000_000;

pub(crate) struct Feed {
    /// The reader has everything up to this revision.
    pub(crate) revision: u64,
}

impl Feed {
    pub(crate) fn is_ahead_of(&self, table: &RouteInfo) -> bool {
        self.revision > table.applied_index()
    }

    pub(crate) fn is_at_end_of(&self, table: &RouteInfo) -> bool {
        self.revision >= table.applied_index()
    }

    /// Whether the reader may have seen changes that this cluster does not have, given an up-to-date table.
    /// `restore` and `recover` skip many revisions, which shows that a reader comes from before them.
    pub(crate) fn is_from_another_history(&self, table: &RouteInfo) -> bool {
        let next =
            table.changes_after(self.revision).next().map_or(table.applied_index(), |record| record.at.index);
        self.is_ahead_of(table) || !self.is_compacted(table) && next - self.revision > RESTORE_GAP_MIN
    }

    pub(crate) fn is_compacted(&self, table: &RouteInfo) -> bool {
        self.revision < table.history_complete_after()
    }

    /// Yields each later revision that has records, and advances past it. At the end, it advances to the
    /// table's revision. It stops before the gap of a restore, which [`Feed::is_from_another_history`] then reports.
    pub(crate) fn read<'t>(
        &mut self,
        table: &'t RouteInfo,
    ) -> impl Iterator<Item = (u64, Vec<&'t ChangeRecord>)> {
        let mut rest = table.changes_after(self.revision).peekable();
        std::iter::from_fn(move || {
            let next = rest.peek().map(|record| record.at.index);
            let reached = next.unwrap_or(self.revision.max(table.applied_index()));
            if reached - self.revision > RESTORE_GAP_MIN {
                return None;
            }
            self.revision = reached;
            let revision = next?;
            Some((
                revision,
                std::iter::from_fn(|| rest.next_if(|record| record.at.index == revision)).collect(),
            ))
        })
    }
}
