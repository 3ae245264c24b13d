//! All nodes, across all of their restarts, apply the same entry at each index and have the same tables after
//! it.

use raft::{AppliedEntry, NodeId};
use std::collections::BTreeMap;
use storage::RouteInfo;
use storage::outcome::Event;

/// The feed and the history are most of a table, and a wrong record stays in them. So they are checked only at every
/// this many revisions.
const RECORDS_CHECKED_EVERY: u64 = 32;

#[derive(Default)]
pub(crate) struct OneHistory {
    entries: BTreeMap<u64, (NodeId, u64, Vec<Event>)>,
    hashes: BTreeMap<u64, (NodeId, u64, u128)>,
    /// The latest revision that was hashed, by node.
    hashed: BTreeMap<NodeId, u64>,
}

impl OneHistory {
    pub(crate) fn applied(&mut self, node: NodeId, entry: &AppliedEntry) -> Result<(), String> {
        let id = entry.id;
        let first = self.entries.entry(id.index).or_insert_with(|| (node, id.term, entry.events.clone()));
        if (first.1, &first.2) != (id.term, &entry.events) {
            return Err(format!(
                "at index {} node {} applied an entry of term {} with {:?}, node {node} one of term {} with {:?}",
                id.index, first.0, first.1, first.2, id.term, entry.events
            ));
        }
        Ok(())
    }

    pub(crate) fn table(&mut self, node: NodeId, table: &RouteInfo) -> Result<(), String> {
        let Some(id) = table.revision() else { return Ok(()) };
        if self.hashed.insert(node, id.index) == Some(id.index) {
            return Ok(());
        }
        let shortened = (!id.index.is_multiple_of(RECORDS_CHECKED_EVERY)).then(|| table.without_records());
        let table = shortened.as_ref().unwrap_or(table);
        table.check_invariants().map_err(|error| format!("tables of node {node} at {id}: {error}"))?;
        let hash = table.state_hash().total;
        let first = *self.hashes.entry(id.index).or_insert((node, id.term, hash));
        if (first.1, first.2) != (id.term, hash) {
            return Err(format!("the tables of nodes {} and {node} differ at {id}", first.0));
        }
        Ok(())
    }
}
