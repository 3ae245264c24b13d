//! An operator's directives for a group: a pause, a replica that is never elected, and one that is about to stop.

use super::brokers;
use crate::controller::decisions::candidacy::{may_win, ranked, veto};
use crate::controller::decisions::objection::Waiter;
use crate::controller::decisions::observed::{Observed, Presence};
use crate::controller::{Brokers, Caller, Controller, Error};
use crate::util::phrases::first_of;
use raft::util::join_all;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use storage::command::Name;
use storage::controller::GroupPhase;
use storage::directives::{ALL_GROUPS, Directive, SetDirective};
use storage::{Change, Command, Outcome};
use tokio::time::Instant;

/// The number of broker names in a message.
const LISTED_MAX: usize = 10;

/// What an operator asks for.
#[derive(Debug, Clone)]
pub(crate) struct Order {
    pub(crate) directive: Directive,
    pub(crate) is_undo: bool,
    /// `None` keeps an earlier reason.
    pub(crate) reason: Option<Name>,
    /// For each replica that tells: how many must be in sync while it is the master.
    pub(crate) needed_in_sync: BTreeMap<i64, usize>,
    pub(crate) is_dry_run: bool,
}

impl Order {
    pub(crate) fn new(directive: Directive, is_undo: bool) -> Self {
        Self { directive, is_undo, reason: None, needed_in_sync: BTreeMap::new(), is_dry_run: false }
    }

    fn is_stop(&self) -> bool {
        matches!(self.directive, Directive::Stop(_)) && !self.is_undo
    }
}

/// After `prepareStop`, the replica may stop once `obstacle` and `successor` are both null.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MaintenanceResult"))]
pub(crate) struct Maintained {
    /// The broker name.
    pub(crate) broker: Name,
    /// What changed, in a sentence; null if nothing did.
    pub(crate) change: Option<String>,
    /// Why the group cannot spare the replica yet. Ask again.
    pub(crate) obstacle: Option<String>,
    /// The replica that must take over before the master stops.
    pub(crate) successor: Option<i64>,
    /// What the operator might wrongly conclude from a success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) warning: Option<String>,
}

/// Returns the result of an order, and the command for it if it changes anything.
pub(in crate::controller) fn plan(
    seen: &Observed<'_>,
    order: &Order,
) -> Result<(Maintained, Option<SetDirective>), String> {
    let (broker, directive) = (seen.broker.clone(), order.directive);
    check(seen, order).map_err(|why| format!("{why}; see `raft-namesrv controller status`"))?;
    let mut result = Maintained { broker: broker.clone(), ..Maintained::default() };
    if let (Directive::Stop(id), false) = (directive, order.is_undo)
        && !is_down(seen, id)
    {
        let master = match spare(seen, id, &order.needed_in_sync) {
            Ok(master) => master,
            Err(why) => return Ok((Maintained { obstacle: Some(why), ..result }, None)),
        };
        result.successor = (seen.group.master == Some(id)).then_some(master);
        result.warning = (!order.needed_in_sync.contains_key(&master)).then(|| {
            format!("replica {master} did not tell how many replicas it needs; check its minInSyncReplicas and inSyncReplicas")
        });
    }
    let before = seen.table.directive(&broker, directive).map(|given| &given.reason);
    if broker == ALL_GROUPS && order.is_undo {
        // Somebody else may rely on those pauses, so they stay.
        result.warning = named_pauses(seen);
        if let Some(why) = result.warning.take_if(|_| before.is_none()) {
            return Err(why);
        }
    }
    let reason = (!order.is_undo).then(|| order.reason.as_ref().or(before).cloned().unwrap_or_default());
    if reason.as_ref() == before {
        return Ok((result, None));
    }
    result.change = Some(directive.describe(reason.as_deref()));
    // The version keeps two replicas from each counting on the other.
    Ok((result, Some(SetDirective { broker, directive, reason, group_version: Some(seen.group.version) })))
}

fn named_pauses(seen: &Observed<'_>) -> Option<String> {
    let names = seen.table.controlled_groups().map(|(name, _)| name);
    let paused: Vec<_> =
        names.filter(|name| seen.table.directive(name, Directive::Pause).is_some()).collect();
    let listed = first_of(paused.chunks(LISTED_MAX).next()?, paused.len());
    Some(format!("still paused by name: {listed}. Run `raft-namesrv controller pause NAME --undo` for each"))
}

fn check(seen: &Observed<'_>, order: &Order) -> Result<(), String> {
    let (broker, group) = (seen.broker, &*seen.group);
    match order.directive {
        Directive::Pause if broker == ALL_GROUPS => Ok(()),
        _ if group.is_absent() => Err(format!("the controller has no group named {broker}")),
        Directive::Pause if order.is_undo && seen.table.directive(ALL_GROUPS, Directive::Pause).is_some() => {
            Err("all groups are paused, so undo that first, without a name".to_owned())
        }
        Directive::Exclude(id) | Directive::Stop(id) if group.address(id).is_none() => {
            Err(format!("{broker} has no replica {id}"))
        }
        Directive::Exclude(id) if !order.is_undo && group.master == Some(id) => {
            Err(format!("replica {id} is the master of {broker}, so elect another one first"))
        }
        _ => Ok(()),
    }
}

/// Returns whether a replica does no work, so that stopping it takes nothing from its group.
fn is_down(seen: &Observed<'_>, id: i64) -> bool {
    let (group, is_routed) = (&*seen.group, seen.registration(id).is_some());
    if seen.has_exited(id) {
        // A node that did not answer may still hear it.
        return !(seen.is_partial && is_routed);
    }
    // It may only be cut off from the nodes, or report to another controller. A master drops a slave that is down.
    let is_kept = group.sync_state_set.contains(&id) && seen.master_presence() == Some(Presence::Alive);
    !seen.is_alive(id) && seen.has_waited_for(id) && !is_routed && !is_kept
}

/// Checks that the group accepts messages without a replica. Returns the master that it would have.
fn spare(seen: &Observed<'_>, id: i64, needed_in_sync: &BTreeMap<i64, usize>) -> Result<i64, String> {
    let group = &*seen.group;
    let has_master =
        group.master.is_some_and(|master| seen.is_in_touch(master) && seen.has_taken_role(master));
    if !has_master || group.phase != GroupPhase::Active || seen.is_outdated() {
        return Err("the group has no working master".to_owned());
    }
    if group.notes.fence.is_some() {
        return Err("a switchover is in progress".to_owned());
    }
    if group.master.is_some_and(|master| master != id && seen.is_directed(Directive::Stop(master))) {
        return Err("the master is about to stop".to_owned());
    }
    let mut others = ranked(seen);
    others.retain(|c| {
        c.id != id && c.is_in_sync && !seen.has_restarted(c.id) && may_win(seen, c, None).is_ok()
    });
    let ids = || others.iter().map(|c| c.id);
    let is_awaited = |id: &i64| veto(seen, *id).is_err_and(|why| why.is_awaited_by(Waiter::PrepareStop));
    let successor = ids().find(|id| veto(seen, *id).is_ok()).or_else(|| ids().find(is_awaited));
    let master = group.master.filter(|master| *master != id).or(successor);
    let told = [master, group.master].into_iter().find_map(|id| needed_in_sync.get(&id?).copied());
    let needed = told.unwrap_or((group.replicas.len() - 1).min(2)).max(1);
    if others.len() < needed {
        return Err(format!(
            "the group needs {needed} in sync (minInSyncReplicas, inSyncReplicas), and would keep {}",
            others.len()
        ));
    }
    master.ok_or_else(|| "no other in-sync replica may be elected".to_owned())
}

impl Controller {
    /// Gives or withdraws a directive.
    pub(crate) async fn maintain(
        &self,
        brokers: &dyn Brokers,
        broker: &Name,
        mut order: Order,
        caller: &Caller<'_>,
    ) -> Result<Maintained, Error> {
        // A broker that hangs must not use up the caller's time.
        let time = caller.deadline.saturating_duration_since(Instant::now());
        if order.is_stop() {
            let group = &self.node.table().controlled_group(broker);
            let is_master = order.directive.replica() == group.master;
            let possible_masters =
                group.sync_state_set.iter().filter(|id| is_master || Some(**id) == group.master);
            let answers = join_all(possible_masters.map(|&id| async move {
                Some((id, brokers::settings(brokers, group.address(id)?).await?.needed_in_sync))
            }));
            order.needed_in_sync = answers.await.into_iter().flatten().collect();
        }
        self.direct(broker, &order, &caller.with_time(time)).await
    }

    /// Starts over if the group changes meanwhile.
    async fn direct(&self, broker: &Name, order: &Order, caller: &Caller<'_>) -> Result<Maintained, Error> {
        loop {
            let decide = |seen: &Observed<'_>| (plan(seen, order), None);
            let (result, set) =
                self.transact(broker, order.is_stop(), caller, decide).await?.map_err(Error::Refused)?;
            let Some(set) = set else { return Ok(result) };
            let change = Change::SetDirective(Box::new(set));
            self.node.table().check_version(&change).map_err(Error::Refused)?;
            if order.is_dry_run {
                return Ok(result);
            }
            let command = Command { origin: self.origin(caller.peer.clone()), change };
            if matches!(self.node.propose(command, caller.deadline).await?.outcome, Outcome::Done { .. }) {
                return Ok(result);
            }
        }
    }

    /// Withdraws the [`Directive::Stop`] of a replica that is starting again.
    pub(in crate::controller) async fn end_stop(
        &self,
        broker: &Name,
        id: i64,
        caller: &Caller<'_>,
    ) -> Result<(), Error> {
        if self.node.table().directive(broker, Directive::Stop(id)).is_some() {
            self.direct(broker, &Order::new(Directive::Stop(id), true), caller).await?;
        }
        Ok(())
    }
}
