//! Only an operator deposes a healthy master, whatever happens to the nodes.
//!
//! A replica is *healthy* while it runs, and either has no partition of its own or is connected to a majority
//! of running nodes. So nodes that die, pause, are slow, or are cut off from each other or from everything
//! are no excuse.
//!
//! The effects of a replica's own fault can be delayed for as long as the nodes have faults too. So it is
//! protected again only after it has been healthy for a while in an undisturbed cluster.

use crate::controlled::Replica;
use crate::host::Moment;
use crate::roster::Roster;
use raft::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::command::Name;
use storage::controller::{ControlledGroup, ElectionReason, GroupChange};

/// An undisturbed cluster hears a replica, and applies or drops all earlier decisions, within this time.
const CLEARED_WITHIN: Duration = Duration::from_millis(2_500);
/// A replica has a working connection again within this time after its partition heals.
const RECONNECTED_WITHIN: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct HealthyMaster {
    /// By address. A replica that is not healthy has no entry.
    replicas: BTreeMap<Name, Standing>,
    /// The groups and ids of replicas that are gone for good. A healthy one may have their address.
    pub(crate) replaced: BTreeSet<(Name, i64)>,
    /// Added to [`CLEARED_WITHIN`] to allow for slow disks and packet loss.
    pub(crate) extra_time: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    RecoveringSince(Moment),
    Protected,
}

impl HealthyMaster {
    pub(crate) fn failed(&mut self, address: &Name) {
        self.replicas.remove(address);
    }

    pub(crate) fn is_protected(&self, address: &Name) -> bool {
        self.replicas.get(address) == Some(&Standing::Protected)
    }

    /// `reaches` returns whether a node is running and linked to the replica. The cluster `is_undisturbed` if
    /// all nodes follow an established leader.
    pub(crate) fn sample(
        &mut self,
        now: Moment,
        replica: &Replica,
        roster: &Roster,
        reaches: impl Fn(NodeId) -> bool,
        is_undisturbed: bool,
    ) {
        let (state, address) = (replica.state(), &replica.shared.address);
        let is_cut = |node| replica.cut_until.get(&node).is_some_and(|end| now < *end + RECONNECTED_WITHIN);
        let is_heard = |node| !is_cut(node) && reaches(node) && state.is_connected_to(node);
        let has_majority = roster.is_majority(is_heard);
        if !state.is_running() || roster.nodes.iter().copied().any(is_cut) && !has_majority {
            return self.failed(address);
        }
        let standing = self.replicas.entry(address.clone()).or_insert(Standing::RecoveringSince(now));
        if let Standing::RecoveringSince(since) = *standing {
            if !is_undisturbed || !has_majority {
                *standing = Standing::RecoveringSince(now);
            } else if now >= since + CLEARED_WITHIN + self.extra_time {
                *standing = Standing::Protected;
            }
        }
    }

    /// Checks a change against the group's state before it.
    pub(crate) fn check(
        &self,
        group: &Name,
        before: &ControlledGroup,
        change: &GroupChange,
    ) -> Result<(), String> {
        let deposes = match change {
            GroupChange::MasterElected(election) => {
                !matches!(election.reason, ElectionReason::Designated | ElectionReason::Forced)
                    && Some(election.id) != before.master
            }
            GroupChange::MasterLost { .. } => true,
            _ => false,
        };
        let is_replaced = before.master.is_some_and(|id| self.replaced.contains(&(group.clone(), id)));
        match before.master_address() {
            Some(master) if deposes && !is_replaced && self.is_protected(master) => {
                Err(format!("the healthy master {master} of {group} was deposed: {change}"))
            }
            _ => Ok(()),
        }
    }
}
