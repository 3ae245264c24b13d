//! What the nodes' alerts about their links mean for the cluster.

use crate::node::alert_key::ClusterKey;
use crate::node::status::StatusView;
use raft::{AlertKey, NodeId};

fn fails(from: &StatusView, to: NodeId) -> bool {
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

/// Returns whether another alert names the cause of a failing link: one end is down, refused, or cut off.
pub(super) fn is_explained(statuses: &[&StatusView], from: &StatusView, to: NodeId) -> bool {
    let Some(target) = statuses.iter().find(|status| status.node_id == to) else { return true };
    let is_refused = |reporter: &&StatusView| {
        let mut refusals = reporter.alert_keys().filter(is_refusal);
        refusals.any(|key| {
            [Some(from.node_id), Some(to)].contains(&ClusterKey::of_node_alert(&key, reporter.node_id).node)
        })
    };
    let is_cut_off = from.leader.is_some() != target.leader.is_some() && fails(target, from.node_id);
    is_cut_off || statuses.iter().any(is_refused)
}

fn is_refusal(key: &AlertKey) -> bool {
    use AlertKey::{DirectoryOf, Fenced, IncarnationOf, OwnDirectory, Peer, RefusedBy, VersionOf};
    matches!(
        key,
        DirectoryOf(_) | Fenced | IncarnationOf(_) | OwnDirectory | Peer(_) | RefusedBy(_) | VersionOf(_)
    )
}
