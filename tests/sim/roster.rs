//! Which nodes the cluster has, and which of them vote.

use crate::dice::Dice;
use raft::{MemberChange, NodeId};
use std::collections::BTreeSet;

#[derive(Debug, Clone, Default)]
pub(crate) struct Roster {
    /// Every node that the operator runs, which is also the address list of brokers and clients.
    pub(crate) nodes: Vec<NodeId>,
    /// The sets of voters that a node may go by, oldest first. There are several only during a change.
    pub(crate) voters: Vec<BTreeSet<NodeId>>,
    /// The nodes that are being added or removed, and so may not be members.
    pub(crate) in_transit: BTreeSet<NodeId>,
}

impl Roster {
    /// Returns the voters that a run starts with.
    pub(crate) fn founding(seed: u64) -> Self {
        let count = Dice::of(seed, "voters", 0).pick(&[1, 3, 3, 3, 3, 5]).unwrap();
        Self::of((1..=count).collect())
    }

    pub(crate) fn of(nodes: Vec<NodeId>) -> Self {
        Self { voters: vec![nodes.iter().copied().collect()], nodes, in_transit: BTreeSet::new() }
    }

    pub(crate) fn newest_voters(&self) -> &BTreeSet<NodeId> {
        self.voters.last().unwrap()
    }

    /// Idempotent, since the operator repeats commands.
    pub(crate) fn begin_change(&mut self, change: &MemberChange) {
        let (joins, leaves) = match change {
            MemberChange::Promote(id) => (Some(*id), None),
            MemberChange::Remove(id) => (None, Some(*id)),
            MemberChange::Replace { old, new } => (Some(new.id), Some(*old)),
            MemberChange::AddLearner(_) | MemberChange::UpdateAddress(_) => return,
        };
        let mut voters = self.newest_voters().clone();
        if joins.is_some_and(|id| voters.insert(id)) {
            self.voters.push(voters.clone());
        }
        if leaves.is_some_and(|id| voters.remove(&id)) {
            self.voters.push(voters);
        }
        self.in_transit.extend(leaves);
    }

    pub(crate) fn end_change(&mut self) {
        self.voters = vec![self.newest_voters().clone()];
        self.in_transit.clear();
    }

    pub(crate) fn is_majority(&self, includes: impl Fn(NodeId) -> bool) -> bool {
        self.voters.iter().all(|voters| is_majority_of(voters, &includes))
    }

    pub(crate) fn may_be_majority(&self, includes: impl Fn(NodeId) -> bool) -> bool {
        self.voters.iter().any(|voters| is_majority_of(voters, &includes))
    }
}

fn is_majority_of(voters: &BTreeSet<NodeId>, includes: impl Fn(NodeId) -> bool) -> bool {
    voters.iter().filter(|voter| includes(**voter)).count() * 2 > voters.len()
}
