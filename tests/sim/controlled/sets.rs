//! A master's versions of its SyncStateSet.

use std::collections::{BTreeSet, VecDeque};

/// A real queue has no limit, but more copies of one proposal add no behavior.
const COPIES_MAX: usize = 2;

#[derive(Default)]
pub(super) struct Sets {
    /// The controller's set, as far as the master knows.
    pub(super) agreed: BTreeSet<i64>,
    pub(super) epoch: i32,
    /// The working copy.
    pub(super) local: BTreeSet<i64>,
    /// Only the latest proposal.
    pub(super) proposed: BTreeSet<i64>,
    pub(super) queue: VecDeque<BTreeSet<i64>>,
    /// For the invariants: the members of all proposals that were sent in this set epoch.
    sent: BTreeSet<i64>,
}

impl Sets {
    pub(super) fn take(&mut self, set: &BTreeSet<i64>, epoch: i32) {
        if epoch > self.epoch {
            let queue = std::mem::take(&mut self.queue);
            *self = Self { agreed: set.clone(), epoch, local: set.clone(), queue, ..Self::default() };
        }
    }

    pub(super) fn propose(&mut self, set: BTreeSet<i64>) {
        if self.queue.iter().filter(|queued| **queued == set).count() < COPIES_MAX {
            self.queue.push_back(set.clone());
        }
        self.proposed = set;
    }

    /// Returns the oldest queued proposal, which is sent with the current epochs.
    pub(super) fn send_next(&mut self) -> Option<BTreeSet<i64>> {
        self.queue.pop_front().inspect(|set| self.sent.extend(set))
    }

    /// The replicas that a message waits for.
    pub(super) fn awaited(&self) -> BTreeSet<i64> {
        &self.local | &self.proposed
    }

    /// Whether a proposal that may still be committed has a member that no message waits for.
    pub(super) fn overlooks_a_proposal(&self) -> bool {
        let awaited = self.awaited();
        self.queue.iter().chain([&self.sent]).any(|set| !set.is_subset(&awaited))
    }
}
