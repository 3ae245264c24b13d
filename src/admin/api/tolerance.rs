//! How many voters can fail before the others can no longer elect a leader and commit.

use super::cluster::NodeView;
use raft::AlertKey;

impl NodeView {
    pub(super) fn has_alert(&self, key: &AlertKey) -> bool {
        let mut alerts = self.status.iter().flat_map(|status| &status.alerts);
        alerts.any(|alert| AlertKey::decode(&alert.key) == *key)
    }

    pub(super) fn why_not_following(&self) -> Option<&'static str> {
        let Some(status) = &self.status else { return Some("unreachable") };
        (status.leader.is_none() || status.behind).then_some("not following the leader")
    }
}

pub(super) fn failure_tolerance(nodes: &[NodeView]) -> usize {
    if nodes.iter().any(|node| node.has_alert(&AlertKey::CommitsStalled)) {
        return 0;
    }
    let voters = || nodes.iter().filter(|node| node.voter);
    // A drained voter still votes.
    let mut working: Vec<_> = voters()
        .filter(|node| node.why_not_following().is_none() && !node.has_alert(&AlertKey::Disk))
        .collect();
    take_badly_linked(&mut working);
    working.len().saturating_sub(voters().count() / 2 + 1)
}

/// Removes and returns nodes until the rest all reach each other. A path through a third node is not enough: only
/// the voter with the longest log can win an election, and that may be any of them.
pub(super) fn take_badly_linked<'a>(nodes: &mut Vec<&'a NodeView>) -> Vec<&'a NodeView> {
    let fails = |from: &NodeView, to: &NodeView| from.has_alert(&AlertKey::LinkTo(to.id));
    let mut taken = Vec::new();
    loop {
        let failing = |a: &&NodeView| nodes.iter().filter(|b| fails(a, b) || fails(b, a)).count();
        match nodes.iter().map(failing).enumerate().max_by_key(|(_, count)| *count) {
            Some((worst, 1..)) => taken.push(nodes.remove(worst)),
            _ => return taken,
        }
    }
}
