//! Once the faults are over, every controlled group has a master that knows it and has id 0 in the routes, and
//! all replicas are in its SyncStateSet. If that master then dies, another replica is elected in time.

use crate::controlled::{Groups, State, View};
use crate::node::SimNode;
use std::time::Duration;

/// Time to notice a death, survey the nodes and apply the election, allowing for late packets.
const ELECTED_WITHIN: Duration = Duration::from_millis(2_500);
/// A running master would have reconnected by then.
pub(crate) const CLOSE_COUNTS_AFTER: Duration = Duration::from_millis(1_250);
/// The nodes wait this long for a member's settings.
pub(crate) const ANSWERED_WITHIN: Duration = Duration::from_secs(1);
/// A member that lacks confirmed messages has shown that this long after the master's last heartbeat.
pub(crate) const DROPPED_AFTER: Duration = Duration::from_millis(3_500);
/// A replica that may have been the master cannot win for this long after it has entered the set.
pub(crate) const HELD_BACK_FOR: Duration = Duration::from_secs(4);

/// The error describes the first condition that does not hold yet.
pub(crate) fn check_settled(groups: &Groups, nodes: &[SimNode]) -> Result<(), String> {
    for table in nodes.iter().filter_map(SimNode::node).map(|node| node.table()) {
        for name in &groups.names {
            let group = table.controlled_group(name);
            let master = group.master_address().ok_or_else(|| format!("{name} has no master: {group:?}"))?;
            if table.group(name).and_then(|routed| routed.master()) != Some(master) {
                return Err(format!("the master {master} of {name} does not have id 0"));
            }
            if group.notes.fence.is_some() {
                return Err(format!("the master of {name} is still fenced"));
            }
            for replica in groups.members(name) {
                let (state, address) = (replica.state(), &replica.shared.address);
                if !state.is_running() || state.master_epoch() != group.master_epoch {
                    return Err(format!("{address} has no role in the current epoch of {group:?}"));
                }
                if !state.id.is_some_and(|id| group.sync_state_set.contains(&id)) {
                    return Err(format!("{address} is not in the SyncStateSet of {group:?}"));
                }
            }
        }
    }
    Ok(())
}

/// Returns the time limit for replacing a master. `silence` is how long the nodes must wait to know that it is
/// dead.
pub(crate) fn limit(silence: Duration, extra_time: Duration) -> Duration {
    silence + ELECTED_WITHIN + extra_time
}

/// Whether the dead `master` of `before` still has to be replaced. Its last request may have shrunk the set. The nodes
/// may do that only in a group that asked to wait.
pub(crate) fn is_due(before: &View, current: &View, master: &State) -> bool {
    let may_shrink = master.asks_to_wait() || master.asked_to_be_alone_in >= Some(before.set_epoch);
    let set = if may_shrink { &current.set } else { &before.set };
    let has_successor = set.iter().any(|id| Some(*id) != before.master);
    has_successor && current.master.is_none_or(|master| Some(master) == before.master)
}
