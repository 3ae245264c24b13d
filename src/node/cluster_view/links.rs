//! What the nodes' alerts about their links mean for the cluster.

use crate::api::StatusView;
use raft::{AlertKey, NodeId};

pub(super) fn fails(from: &StatusView, to: NodeId) -> bool {
    from.alert_keys().any(|key| matches!(key, AlertKey::LinkTo { node, .. } if node == to))
}

/// Removes nodes until the rest all reach each other, and returns their IDs. A path through a third node is not
/// enough: only the voter with the longest log can win an election, and that may be any of them.
pub(super) fn remove_badly_linked(nodes: &mut Vec<&StatusView>) -> Vec<NodeId> {
    let mut removed = Vec::new();
    loop {
        let failing =
            |a: &&StatusView| nodes.iter().filter(|b| fails(a, b.node_id) || fails(b, a.node_id)).count();
        match nodes.iter().map(failing).enumerate().max_by_key(|(_, count)| *count) {
            Some((worst, 1..)) => removed.push(nodes.remove(worst).node_id),
            _ => return removed,
        }
    }
}
