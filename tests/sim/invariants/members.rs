//! A refused change of members changes nothing, and an acknowledged one reaches every node. The cluster version
//! never exceeds what a member's build knows, also while that member is down.

use crate::node::SimNode;
use crate::roster::Roster;
use raft::MemberChange;
use std::collections::BTreeMap;

/// Checks that all nodes have the roster's members and voters.
pub(crate) fn check_agreed(nodes: &[SimNode], roster: &Roster) -> Result<(), String> {
    let expected: BTreeMap<_, _> =
        roster.nodes.iter().map(|id| (*id, roster.newest_voters().contains(id))).collect();
    for node in nodes {
        let members = node.status().into_iter().flat_map(|status| status.members);
        let actual: BTreeMap<_, _> = members.map(|known| (known.member.id, known.voter)).collect();
        if actual != expected {
            return Err(format!("node {} has the members {actual:?} instead of {expected:?}", node.id));
        }
    }
    Ok(())
}

/// Whether a leader shows a part of this change.
pub(crate) fn has_begun(nodes: &[SimNode], change: &MemberChange) -> bool {
    nodes.iter().filter_map(SimNode::status).filter(|status| status.leadership.leading).any(|status| {
        let find = |id| status.members.iter().find(|known| known.member.id == id);
        match change {
            MemberChange::AddLearner(new) | MemberChange::Replace { new, .. } => find(new.id).is_some(),
            MemberChange::Promote(id) => find(*id).is_some_and(|known| known.voter),
            MemberChange::Remove(id) => find(*id).is_none(),
            MemberChange::UpdateAddress(moved) => find(moved.id).is_some_and(|known| known.member == *moved),
        }
    })
}

pub(crate) fn check_version(nodes: &[SimNode]) -> Result<(), String> {
    let version = nodes.iter().filter_map(SimNode::node).map(|node| node.table().cluster_version()).max();
    match nodes.iter().find(|node| Some(node.setup.known_version) < version) {
        Some(node) => Err(format!("the cluster version was raised before node {} was upgraded", node.id)),
        None => Ok(()),
    }
}
