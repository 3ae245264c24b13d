//! In an undisturbed cluster, a group with a running master and enough replicas in sync acknowledges messages within a
//! bound, even if its other replicas stay dead. A fence interrupts that, and must itself end (`failover.rs`).

use crate::controlled::{State, View};
use crate::failures::missed_bound;
use crate::host::Moment;
use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::time::Duration;
use storage::command::Name;

/// For a replica's timeout, the leader's grace, the master's search for a node, and its poll.
pub(crate) const ACKNOWLEDGES_WITHIN: Duration = Duration::from_secs(18);

#[derive(Default)]
pub(crate) struct Writable {
    /// By group: the last time at which it acknowledged a message, or could not be expected to.
    excused_at: BTreeMap<Name, Moment>,
}

impl Writable {
    pub(crate) fn acknowledged(&mut self, group: &Name, now: Moment) {
        self.excused_at.insert(group.clone(), now);
    }

    /// Returns whether a group has owed an acknowledgment ever since `since`.
    pub(crate) fn is_owed(&self, group: &Name, since: Moment) -> bool {
        self.excused_at.get(group).is_some_and(|at| *at <= since)
    }

    pub(crate) fn check(
        &mut self,
        group: &Name,
        now: Moment,
        can_work: bool,
        extra_time: Duration,
    ) -> Result<(), String> {
        let excused_at = self.excused_at.entry(group.clone()).or_insert(now);
        if !can_work {
            *excused_at = now;
        } else if now > *excused_at + ACKNOWLEDGES_WITHIN + extra_time {
            return Err(missed_bound(format!(
                "{group} could work, but has acknowledged nothing since {excused_at:?}"
            )));
        }
        Ok(())
    }
}

/// A replica whose store does not fit the master's needs an operator.
pub(crate) fn has_enough_replicas(view: &View, replicas: &[MutexGuard<'_, State>]) -> bool {
    let mut members = replicas.iter().filter(|state| {
        state.is_running()
            && state.master_epoch() == view.master_epoch
            && state.id.is_some_and(|id| view.set.contains(&id))
    });
    let count = members.clone().count();
    members.any(|state| state.is_master() && count >= state.needed_in_sync())
        && !replicas.iter().any(|state| state.is_stuck())
}
