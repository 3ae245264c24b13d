//! The rules of the requests about one group, as pure functions. Remarks that Java also has are worded as in
//! Java, and its checks are made in the same order.

use super::candidacy::{Target, false_newcomers};
use super::election::{self, Update};
use super::observed::{Observed, Presence};
use super::winner::{NoElection, Occasion};
use super::{fence, recovery, replies, restarts, set};
use crate::controller::request::{GroupRequest, SyncStateSet};
use crate::remoting::protocol::Reply;
use crate::remoting::wire::codes::result;
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::command::Name;
use storage::controller::{ControlledGroup, GroupChange, GroupNotes, GroupPhase, Replica, id_list};
use storage::deliberate_bug::Bug;

const UNKNOWN_GROUP: &str = "Broker metadata is not existed";
const OUTDATED: &str = "the brokers of this group may know of elections that this controller lacks; \
    see `raft-namesrv controller status`";
const OLD_PROTOCOL: &str = "this broker speaks the controller protocol of RocketMQ 5.0.0 to 5.1.0, which is not \
    supported; upgrade it to 5.1.3 or later";

/// The result of a request. The reply is sent once the update, if any, is committed.
#[derive(Debug)]
pub(in crate::controller) struct Decision {
    pub(in crate::controller) reply: Reply,
    pub(in crate::controller) update: Option<Update>,
    /// Set if the broker will keep being refused until an operator acts.
    pub(in crate::controller) refusal: Option<Refusal>,
}

/// Why a broker cannot join.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::controller) enum Refusal {
    /// It has an id or an epoch from another controller.
    UnknownIdentity,
    OldProtocol,
    /// See [`Observed::is_stranger`].
    OtherCluster,
}

impl From<Reply> for Decision {
    fn from(reply: Reply) -> Self {
        Self { reply, update: None, refusal: None }
    }
}

impl Decision {
    fn updating(reply: Reply, group: ControlledGroup, change: GroupChange) -> Self {
        Self { update: Some(Update { group, change }), ..reply.into() }
    }

    fn refusing(reply: Reply, refusal: Refusal) -> Self {
        Self { refusal: Some(refusal), ..reply.into() }
    }
}

/// Decides the reply to a request, and the update that goes with it. For `target`, see [`Occasion::Designated`].
pub(in crate::controller) fn decide(
    seen: &Observed<'_>,
    request: &GroupRequest,
    target: Option<Target>,
) -> Decision {
    let named = |decision: Decision, cluster: &str| Decision {
        reply: decision.reply.with("clusterName", cluster).with("brokerName", seen.broker),
        ..decision
    };
    match request {
        GroupRequest::NextId { cluster } => {
            let next = seen.group.last_id.saturating_add(1);
            named(Reply::success().with("nextBrokerId", &next.to_string()).into(), cluster)
        }
        GroupRequest::ApplyId { cluster, id, check_code } => {
            named(apply_id(seen, cluster, *id, check_code), cluster)
        }
        GroupRequest::Register { cluster, id, address } => {
            named(register(seen, cluster, *id, address), cluster)
        }
        GroupRequest::ReplicaInfo => replica_info(seen).into(),
        GroupRequest::Elect(id) => election_result(seen, election::hold(seen, Occasion::Requested(*id))),
        GroupRequest::Designate(id) => {
            election_result(seen, election::hold(seen, Occasion::Designated { wanted: Some(*id), target }))
        }
        GroupRequest::AlterSet { master, master_epoch, set } if seen.group.notes.fence.is_some() => {
            let is_from_master =
                (seen.group.master, seen.group.master_epoch) == (Some(*master), *master_epoch);
            let reply = Reply::refused(result::CONTROLLER_ALTER_FAILED, "a switchover is in progress")
                .with("newSyncStateSetEpoch", "0");
            Decision { update: fence::proposed(&seen.group, set).filter(|_| is_from_master), ..reply.into() }
        }
        GroupRequest::AlterSet { master, master_epoch, set } => {
            match check_set(seen, *master, *master_epoch, set) {
                Ok(()) => admit(&recovery::with_missed_replicas(seen, &set.members), set, target),
                Err(reply) => Decision {
                    update: recovery::correct_adopted_epoch(&seen.group, *master, *master_epoch),
                    ..reply.with("newSyncStateSetEpoch", "0").into()
                },
            }
        }
        GroupRequest::Clean { ids, even_if_alive } => clean(seen, ids, *even_if_alive),
    }
}

fn refuse_stranger(seen: &Observed<'_>, cluster: &Name, code: i32) -> Decision {
    let remark = format!(
        "{} belongs to cluster {}, not {cluster}; correct this broker's brokerClusterName, brokerName or \
         controllerAddr",
        seen.broker, seen.group.cluster
    );
    Decision::refusing(Reply::refused(code, remark), Refusal::OtherCluster)
}

fn apply_id(seen: &Observed<'_>, cluster: &Name, id: i64, check_code: &Name) -> Decision {
    let address = Name::from(check_code.split(';').next().unwrap_or_default());
    if seen.is_stranger(cluster, &address) {
        return refuse_stranger(seen, cluster, result::CONTROLLER_BROKER_ID_INVALID);
    }
    let broker = seen.broker;
    let invalid = |remark: String| Reply::refused(result::CONTROLLER_BROKER_ID_INVALID, remark);
    let taken = || invalid(format!("Fail to apply brokerId: {id} in broker-set: {broker}")).into();
    if let Some(holder) = seen.group.replicas.get(&id) {
        // An id that is already assigned is granted again only for the same check code. An empty code never matches:
        // imported replicas have one, so anybody could take their ids.
        let is_repeat = holder.check_code == *check_code && !check_code.is_empty();
        return if is_repeat { Reply::success().into() } else { taken() };
    }
    if seen.group.is_absent() && id != 1 {
        let remark = format!(
            "Broker-set: {broker} hasn't been registered in controller, but broker try to apply brokerId: {id}"
        );
        return invalid(remark).into();
    }
    if id < 1 {
        return taken();
    }
    // An outdated group assigns no ids, since a broker may already have this one from another controller.
    if seen.is_outdated() {
        return Decision::refusing(invalid(OUTDATED.to_owned()), Refusal::UnknownIdentity);
    }
    let mut group = (*seen.group).clone();
    if group.is_absent() {
        group.cluster = cluster.clone();
    }
    group.replicas.insert(id, Replica { address: address.clone(), check_code: check_code.clone() });
    group.notes.plain_master = seen.with_group(Arc::new(group.clone())).plain_master().cloned();
    group.last_id = group.last_id.max(id);
    Decision::updating(Reply::success(), group, GroupChange::IdAssigned { id, address })
}

fn register(seen: &Observed<'_>, cluster: &Name, id: Option<i64>, address: &Name) -> Decision {
    let Some(id) = id else {
        let reply = Reply::refused(result::CONTROLLER_INVALID_REQUEST, OLD_PROTOCOL);
        return Decision::refusing(reply, Refusal::OldProtocol);
    };
    if seen.is_stranger(cluster, address) {
        return refuse_stranger(seen, cluster, result::CONTROLLER_INVALID_REQUEST);
    }
    let broker = seen.broker;
    let mut group = (*seen.group).clone();
    let change = match group.replicas.get_mut(&id) {
        Some(replica) if replica.address == *address => None,
        // A living replica keeps its address. The request is a delayed one of an earlier process, or comes from a copy
        // of the store, which could become a second master.
        Some(replica) if seen.is_alive(id) => {
            let remark = format!(
                "replica {id} of {broker} is running at {}; if this broker's store is a copy, delete its file \
                 brokerIdentity",
                replica.address
            );
            return Reply::refused(result::CONTROLLER_INVALID_REQUEST, remark).into();
        }
        Some(replica) => {
            replica.address = address.clone();
            Some(GroupChange::AddressChanged { id, address: address.clone() })
        }
        // A restored group accepts an unknown replica, which may have joined after the backup, and may be the only one
        // with all messages.
        None if id >= 1 && matches!(group.phase, GroupPhase::Restored { .. }) => {
            group.replicas.insert(id, Replica { address: address.clone(), check_code: Name::default() });
            group.last_id = group.last_id.max(id);
            Some(GroupChange::IdAssigned { id, address: address.clone() })
        }
        None => {
            let remark = if seen.group.is_absent() {
                format!("Broker-set: {broker} hasn't been registered in controller")
            } else {
                format!("BrokerId: {id} hasn't been registered in broker-set: {broker}")
            };
            let reply = Reply::refused(result::CONTROLLER_NEED_TO_BE_REGISTERED, remark);
            return Decision::refusing(reply, Refusal::UnknownIdentity);
        }
    };
    let mut restart = election::record_restart(&seen.with_group(Arc::new(group.clone())), id);
    // Record the address change in the history, since it implies the restart.
    if let (Some(Update { change: shown @ GroupChange::Restarted { .. }, .. }), Some(moved)) =
        (&mut restart, &change)
    {
        shown.clone_from(moved);
    }
    let update = restart.or_else(|| change.map(|change| Update { group, change }));
    let after = update
        .as_ref()
        .map_or_else(|| seen.clone(), |update| seen.with_group(Arc::new(update.group.clone())));
    Decision { update, ..role_of_starter(&after, id).into() }
}

/// Builds the reply to a starting broker, which accepts whatever role it is told. So the reply names the master only if
/// that is safe. A broker that is told of no master asks for an election.
fn role_of_starter(seen: &Observed<'_>, id: i64) -> Reply {
    let reply = replies::with_set(&seen.group);
    let needs_new_epoch = seen.group.master == Some(id) && !seen.may_resume_epoch(id);
    if seen.master_presence() == Some(Presence::Alive)
        && !seen.is_outdated()
        && !needs_new_epoch
        && restarts::may_follow(seen, id)
    {
        return replies::with_master(reply, &seen.group);
    }
    reply
}

fn replica_info(seen: &Observed<'_>) -> Reply {
    if seen.group.is_absent() {
        Reply::refused(result::CONTROLLER_METADATA_NOT_EXIST, UNKNOWN_GROUP).with_ext()
    } else if matches!(seen.group.phase, GroupPhase::Restored { .. }) {
        Reply::error(OUTDATED)
    } else {
        replies::replica_info(&seen.group)
    }
}

fn election_result(seen: &Observed<'_>, result: Result<Update, NoElection>) -> Decision {
    let failed = |remark: &str| replies::election_failed(remark.to_owned());
    match result {
        Ok(Update { group, change }) => {
            Decision::updating(replies::elected(seen.broker, &group), group, change)
        }
        Err(NoElection::MasterStays) => replies::master_stays(seen.broker, &seen.group).into(),
        Err(NoElection::NoCandidate) => failed("Failed to elect a new master").into(),
        Err(NoElection::Unfit(id, why)) => failed(&why.explain(seen.broker, id)).into(),
        Err(NoElection::Outdated) => Decision::refusing(failed(OUTDATED), Refusal::UnknownIdentity),
        Err(NoElection::UnknownGroup) => {
            Reply::refused(result::CONTROLLER_NEED_TO_BE_REGISTERED, "Broker hasn't been registered")
                .with_ext()
                .into()
        }
    }
}

/// Checks a master's proposed set against the group's state. A refusal here does not raise the set epoch, so something
/// else must end the master's wait for its proposal. `docs/design/elections.md` lists what does.
fn check_set(seen: &Observed<'_>, master: i64, master_epoch: i32, set: &SyncStateSet) -> Result<(), Reply> {
    let group = &*seen.group;
    let failed = |remark: &'static str| Err(Reply::refused(result::CONTROLLER_ALTER_FAILED, remark));
    let reject = |code: i32, why: String| Err(rejection(code, &why));
    if group.is_absent() {
        return failed(UNKNOWN_GROUP);
    }
    if matches!(group.phase, GroupPhase::Restored { .. }) {
        return failed(OUTDATED);
    }
    // Accept the current master's proposal if its set epoch is ahead of ours, even with the same members. The master
    // has seen changes that we lack, so our set may name a replica that has fallen behind.
    let is_ahead = (group.master, group.master_epoch) == (Some(master), master_epoch)
        && set.epoch > group.set_epoch
        && set.epoch < i32::MAX;
    if set.members == group.sync_state_set && !is_ahead {
        return failed("The newSyncStateSet is equal with oldSyncStateSet, no needed to update syncStateSet");
    }
    if group.master != Some(master) {
        let current = group.master.map_or_else(|| "null".to_owned(), |id| id.to_string());
        let why = format!("the current leader is:{{{current}}}, not {{{master}}}");
        return reject(result::CONTROLLER_INVALID_MASTER, why);
    }
    if group.master_epoch != master_epoch {
        let why = format!("the current master epoch is:{{{}}}, not {{{master_epoch}}}", group.master_epoch);
        return reject(result::CONTROLLER_FENCED_MASTER_EPOCH, why);
    }
    if group.set_epoch != set.epoch && !is_ahead {
        let why = format!("the current syncStateSet epoch is:{{{}}}, not {{{}}}", group.set_epoch, set.epoch);
        return reject(result::CONTROLLER_FENCED_SET_EPOCH, why);
    }
    if !set.members.contains(&master) {
        let why = format!("the newSyncStateSet don't contains origin leader {{{master}}}");
        return reject(result::CONTROLLER_ALTER_FAILED, why);
    }
    Ok(())
}

/// Accepts the proposed set without its unfit members. The set epoch rises even if some are refused. Otherwise the
/// master would keep waiting for those replicas, and would stop acknowledging when one dies.
fn admit(seen: &Observed<'_>, set: &SyncStateSet, target: Option<Target>) -> Decision {
    let group = &*seen.group;
    let unknown: BTreeSet<i64> =
        set.members.iter().copied().filter(|id| !group.replicas.contains_key(id)).collect();
    // Refuse a dead newcomer only if the master has our set epoch. If its set is newer, a replica that our set lacks
    // may be a member already.
    let is_dead = |id: &i64| set.epoch == group.set_epoch && !seen.is_alive(*id);
    let dead: BTreeSet<i64> =
        set.members.difference(&group.sync_state_set).copied().filter(is_dead).collect();
    let lacking = false_newcomers(seen, &set.members, target);
    let members = &set.members - &(&(&unknown | &dead) | &lacking);
    let decision = alter_set(group, &SyncStateSet { members, epoch: set.epoch });
    let refusal = if let Some(id) = unknown.first() {
        rejection(result::CONTROLLER_INVALID_REPLICAS, &format!("the replicas {{{id}}} don't exist"))
    } else if let Some(id) = dead.first() {
        rejection(result::CONTROLLER_BROKER_NOT_ALIVE, &format!("the replicas {{{id}}} don't alive"))
    } else if !lacking.is_empty() {
        let ids = id_list(&lacking);
        let remark =
            format!("the replicas {{{ids}}} lack the master's log; see `raft-namesrv controller status`");
        Reply::refused(result::CONTROLLER_INVALID_REPLICAS, remark)
    } else {
        return decision;
    };
    let update = decision.update.filter(|_| !Bug::DeadNewcomerIsAwaited.is_on());
    Decision { update, ..refusal.with("newSyncStateSetEpoch", "0").into() }
}

fn rejection(code: i32, why: &str) -> Reply {
    Reply::refused(code, format!("Rejecting alter syncStateSet request because {why}"))
}

fn alter_set(group: &ControlledGroup, set: &SyncStateSet) -> Decision {
    // Count on from the master's set epoch, which may be ahead of ours.
    let group = set::change(ControlledGroup { set_epoch: set.epoch, ..group.clone() }, set.members.clone());
    let set_epoch = group.set_epoch;
    let reply = replies::with_set(&group).with("newSyncStateSetEpoch", &set_epoch.to_string());
    Decision::updating(reply, group, GroupChange::SetChanged { members: set.members.clone(), set_epoch })
}

fn clean(seen: &Observed<'_>, named: &BTreeSet<i64>, even_if_alive: bool) -> Decision {
    let (broker, before) = (seen.broker, &*seen.group);
    let invalid = |remark: String| Reply::refused(result::CONTROLLER_INVALID_CLEAN, remark).into();
    if before.is_absent() {
        return invalid(format!("Broker {broker} is not existed,clean broker data failure."));
    }
    let ids: BTreeSet<i64> =
        before.replicas.keys().copied().filter(|id| named.is_empty() || named.contains(id)).collect();
    let is_in_use = |id: &&i64| {
        seen.is_alive(**id) || before.master == Some(**id) && seen.master_presence() == Some(Presence::Alive)
    };
    match ids.iter().find(is_in_use).filter(|_| !even_if_alive) {
        Some(_) if named.is_empty() => {
            return invalid(format!("Broker {broker} is still alive, clean up failure"));
        }
        Some(id) => return invalid(format!("Broker [{broker},  {id}] is still alive, clean up failure")),
        None if ids.is_empty() => return Reply::success().into(),
        None => {}
    }
    let group = if ids.len() == before.replicas.len() {
        // The epochs stay, because a group of this name must never reuse one.
        let ControlledGroup { master_epoch, set_epoch, version, .. } = *before;
        let notes = GroupNotes { adopted_epoch: before.notes.adopted_epoch, ..GroupNotes::default() };
        ControlledGroup { master_epoch, set_epoch, version, notes, ..ControlledGroup::default() }
    } else {
        let loses_master = before.master.is_some_and(|master| ids.contains(&master));
        let mut group = if loses_master { election::without_master(before) } else { before.clone() };
        group.replicas.retain(|id, _| !ids.contains(id));
        let members = &before.sync_state_set - &ids;
        if members == before.sync_state_set { group } else { set::change(group, members) }
    };
    Decision::updating(Reply::success(), group, GroupChange::Cleaned { ids })
}
