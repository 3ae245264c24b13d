//! Encodes the controller's replies and notices as Java's controller does.

use super::fence::{ABSENT_MEMBER, told_set};
use super::observed::Observed;
use super::step_down;
use crate::controller::request::SyncStateSet;
use crate::remoting::protocol::Reply;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use bytes::Bytes;
use raft::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use storage::command::Name;
use storage::controller::ControlledGroup;

/// The body of the reply to code 1006. Fields are in Java's order.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SyncStateData {
    pub(crate) replicas_info_table: BTreeMap<Name, ReplicasInfo>,
}

/// One group in the reply to code 1006.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct ReplicasInfo {
    pub(crate) in_sync_replicas: Vec<ReplicaIdentity>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) master_address: Option<Name>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) master_broker_id: Option<i64>,
    pub(crate) master_epoch: i32,
    pub(crate) not_in_sync_replicas: Vec<ReplicaIdentity>,
    pub(crate) sync_state_set_epoch: i32,
}

/// A replica in the reply to request code 1006.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ImportedReplica"))]
pub(crate) struct ReplicaIdentity {
    #[serde(default)]
    pub(crate) alive: bool,
    pub(crate) broker_address: Name,
    pub(crate) broker_id: i64,
    #[serde(default)]
    pub(crate) broker_name: Name,
}

fn encode(body: &impl Serialize) -> Bytes {
    // These types have only string and integer keys, so encoding cannot fail.
    serde_json::to_vec(body).unwrap_or_default().into()
}

/// Returns a successful reply whose body is the group's SyncStateSet.
pub(super) fn with_set(group: &ControlledGroup) -> Reply {
    Reply::with_body(encode(&SyncStateSet { members: told_set(group), epoch: group.set_epoch }))
}

/// Adds the fields that name the master, if there is one.
pub(super) fn with_master(reply: Reply, group: &ControlledGroup) -> Reply {
    let (Some(id), Some(address)) = (group.master, group.master_address()) else { return reply };
    naming(reply, group, id, address)
}

fn naming(reply: Reply, group: &ControlledGroup, master: i64, address: &str) -> Reply {
    reply
        .with("masterBrokerId", &master.to_string())
        .with("masterAddress", address)
        .with("masterEpoch", &group.master_epoch.to_string())
        .with("syncStateSetEpoch", &group.set_epoch.to_string())
}

/// Builds the reply to code 1004.
pub(super) fn replica_info(group: &ControlledGroup) -> Reply {
    let reply = with_set(group).with("masterEpoch", &group.master_epoch.to_string());
    let (Some(id), Some(address)) = (group.master, group.master_address()) else { return reply };
    reply.with("masterBrokerId", &id.to_string()).with("masterAddress", address)
}

/// Builds the reply to a successful election. Unlike Java, it quotes the ids, which `mqadmin` 5.5.0 requires.
pub(in crate::controller) fn elected(broker: &str, group: &ControlledGroup) -> Reply {
    let addresses: BTreeMap<_, _> = group.replicas.iter().map(|(id, r)| (id, &r.address)).collect();
    let members = json!({ "brokerAddrs": addresses, "brokerName": broker, "cluster": group.cluster });
    let body = json!({ "brokerMemberGroup": members, "syncStateSet": group.sync_state_set });
    with_master(Reply::with_body(encode(&body)), group)
}

pub(in crate::controller) fn election_failed(remark: String) -> Reply {
    Reply::refused(result::CONTROLLER_ELECT_MASTER_FAILED, remark).with_ext()
}

/// Builds the reply to an election that the current master wins.
pub(super) fn master_stays(broker: &str, group: &ControlledGroup) -> Reply {
    let id = group.master.unwrap_or_default();
    let remark =
        format!("The old master {id} is still alive, not need to elect new master for broker {broker}");
    let body = encode(&json!({ "syncStateSet": told_set(group) }));
    with_master(Reply { body, ..Reply::refused(result::CONTROLLER_MASTER_STILL_EXIST, remark) }, group)
}

/// Builds the reply to code 1006.
pub(in crate::controller) fn sync_state_data<'a>(groups: impl Iterator<Item = Observed<'a>>) -> Reply {
    let info = |seen: &Observed<'_>| {
        let group = &seen.group;
        let identities = group.replicas.iter().map(|(id, replica)| ReplicaIdentity {
            alive: seen.is_alive(*id),
            broker_address: replica.address.clone(),
            broker_id: *id,
            broker_name: seen.broker.clone(),
        });
        let (in_sync_replicas, not_in_sync_replicas) =
            identities.partition(|replica| group.sync_state_set.contains(&replica.broker_id));
        ReplicasInfo {
            in_sync_replicas,
            master_address: group.master_address().cloned(),
            master_broker_id: group.master,
            master_epoch: group.master_epoch,
            not_in_sync_replicas,
            sync_state_set_epoch: group.set_epoch,
        }
    };
    let replicas_info_table = groups.map(|seen| (seen.broker.clone(), info(&seen))).collect();
    Reply::with_body(encode(&SyncStateData { replicas_info_table }))
}

/// Builds the reply to code 1005. `contact` is the node that brokers should send their requests to.
pub(in crate::controller) fn metadata(
    contact: Option<(NodeId, &str)>,
    is_leader: bool,
    peers: &[(NodeId, Name)],
) -> Reply {
    let peers: String = peers.iter().map(|(id, address)| format!("n{id}:{address};")).collect();
    let reply = Reply::success().with("group", "raft-namesrv").with("peers", &peers);
    let reply = reply.with("isLeader", &is_leader.to_string());
    let Some((id, address)) = contact else { return reply };
    reply.with("controllerLeaderId", &format!("n{id}")).with("controllerLeaderAddress", address)
}

/// Builds the oneway notice (code 1008) that tells a broker who its master is.
pub(super) fn role_notice(group: &ControlledGroup) -> RemotingCommand {
    let Reply { ext, body, .. } = match step_down::leaver(group).and_then(|id| group.address(id)) {
        // During a step-down, name the absent member as the master, at the former master's own address. That is
        // harmless, since a slave dials the address in the reply to its registration instead.
        Some(own) => naming(with_set(group), group, ABSENT_MEMBER, own),
        None => with_master(with_set(group), group),
    };
    RemotingCommand { ext, body, ..RemotingCommand::request(request::NOTIFY_BROKER_ROLE_CHANGED, 0).oneway() }
}
