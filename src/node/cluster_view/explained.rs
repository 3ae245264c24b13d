//! Which alerts about lost contact only repeat another alert.
//!
//! `status` has every node's report, so it can see the cause, and leaves them out. A node's metric has only its own, so it
//! counts them until an operator acknowledges the absence that `status` shows in their place.

use super::links::fails;
use crate::api::StatusView;
use raft::{AlertCode, AlertKey, AlertSubject, ClusterKey, NodeId};

/// Returns whether `statuses` show the cause of an alert of `reporter`.
pub(super) fn by_statuses(
    key: &AlertKey,
    reporter: &StatusView,
    statuses: &[&StatusView],
    has_absentees: bool,
) -> bool {
    match key {
        AlertKey::NoLeader | AlertKey::Unreached => has_absentees,
        AlertKey::LinkTo { node, .. } => is_link_explained(statuses, reporter, *node),
        _ => false,
    }
}

/// Returns whether the cause of an alert of `reporter` is acknowledged. It cannot reach the nodes in `unreached`.
pub(crate) fn by_acknowledgments(
    key: &AlertKey,
    reporter: NodeId,
    unreached: &[NodeId],
    is_acknowledged: impl Fn(&ClusterKey) -> bool,
) -> bool {
    let is_excused = |node: &NodeId| {
        let mut absences = AlertCode::ALL.iter().filter(|code| code.subject() == AlertSubject::AbsentNode);
        absences.any(|code| is_acknowledged(&ClusterKey::new(code.clone(), *node)))
    };
    match key {
        AlertKey::NoLeader => is_excused(&reporter),
        AlertKey::Unreached => !unreached.is_empty() && unreached.iter().all(is_excused),
        AlertKey::LinkTo { node, .. } => is_excused(node) || is_excused(&reporter),
        _ => false,
    }
}

/// Returns whether another alert names the cause of a failing link: one end is down, refused, or cut off.
fn is_link_explained(statuses: &[&StatusView], from: &StatusView, to: NodeId) -> bool {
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
    matches!(key.code(), AlertCode::Identity | AlertCode::Peer | AlertCode::RefusedBy | AlertCode::VersionOf)
}
