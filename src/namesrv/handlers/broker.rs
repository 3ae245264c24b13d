//! Broker requests: the registration reply (103), unregistration (104), data versions (322), broker groups
//! (901) and write permission (205, 327).

use super::{Plan, ReadContext, ReplyShape};
use crate::remoting::protocol::{GetMemberGroup, QueryDataVersion, Reply, UnregisterBroker, body, remarks};
use raft::WarnLimit;
use storage::RouteInfo;
use storage::command::{Cause, Change, Name, Removal, RemoveBrokers, SetWritePermission};
use storage::limits::KV_REPLY_BYTES_MAX;
use storage::route_info::{BrokerData, BrokerKey};

const MASTER_ID: i64 = 0;

/// Builds the reply to an accepted registration. Every broker receives the order-topic configuration, and a
/// slave also receives its master's addresses.
#[must_use]
pub(crate) fn registered(table: &RouteInfo, broker: &BrokerKey) -> Reply {
    let mut reply = registered_without_master(table);
    let Some(live) = table.live(broker).filter(|live| live.id != MASTER_ID) else { return reply };
    let master = table.group(&live.broker).and_then(BrokerData::master);
    let Some(address) = master.cloned() else { return reply };
    let key = BrokerKey { cluster: Name::clone(&broker.cluster), address };
    if let Some(master) = table.live(&key) {
        if let Some(ha_address) = &master.ha_address {
            reply = reply.with("haServerAddr", ha_address);
        }
        reply = reply.with("masterAddr", &key.address);
    }
    reply
}

/// Builds a success without the master's addresses, as for a registration that lost to a higher stateVersion.
#[must_use]
pub(crate) fn registered_without_master(table: &RouteInfo) -> Reply {
    let mut reply = Reply::success().with_ext();
    if table.settings().return_order_topic_config_to_broker
        && let Some(namespace) = table.kv_namespace(body::ORDER_TOPIC_NAMESPACE)
    {
        let bytes = table.kv_namespace_bytes(body::ORDER_TOPIC_NAMESPACE);
        if bytes <= KV_REPLY_BYTES_MAX {
            reply.body = body::kv_table(namespace);
        } else {
            warn_order_config_omitted(bytes);
        }
    }
    reply
}

/// Data in directory format 1 has no size limits and may not fit in a frame. The registration still succeeds.
fn warn_order_config_omitted(bytes: usize) {
    static OMITTED: WarnLimit = WarnLimit::new();
    if let Some(held_back) = OMITTED.allow() {
        let namespace = body::ORDER_TOPIC_NAMESPACE;
        tracing::warn!(
            bytes,
            held_back,
            "KV namespace {namespace} is too large for a frame and is omitted from registration replies; \
             delete some keys"
        );
    }
}

/// Handles UNREGISTER_BROKER. A request that does not specify a broker succeeds without removing anything.
#[must_use]
pub(crate) fn unregister(ask: &UnregisterBroker<'_>) -> Plan<'static> {
    let (Some(broker), Some(address)) = (ask.broker, ask.address) else {
        return Plan::Reply(Reply::success());
    };
    let removal = Removal {
        cluster: ask.cluster.unwrap_or_default().into(),
        broker: broker.into(),
        address: address.into(),
        incarnation: None,
        cause: Cause::Asked,
    };
    let change = Change::RemoveBrokers(RemoveBrokers { brokers: vec![removal], decided_in_term: None });
    Plan::Propose(change, ReplyShape::Plain)
}

/// Handles QUERY_DATA_VERSION. A "changed" reply makes the broker register, so it is also sent if the leader
/// reported the broker as not registered, if the broker is registered under another name or id, or if it may be parked.
#[must_use]
pub(crate) fn query_data_version(ask: &QueryDataVersion<'_>, context: ReadContext<'_>) -> Reply {
    let key = BrokerKey { cluster: ask.cluster.into(), address: ask.address.into() };
    let Some(live) = context.table.live(&key) else {
        return Reply::success().with("changed", "true");
    };
    let same = ask.data_version == Some(live.data_version)
        && ask.broker.is_none_or(|name| *name == *live.broker)
        && ask.id.is_none_or(|id| id == live.id)
        && !context.broker_not_registered
        && !may_be_parked(context.table, &live.broker, &key.address);
    let changed = if same { "false" } else { "true" };
    Reply { body: body::data_version(live.data_version), ..Reply::success().with("changed", changed) }
}

/// Returns whether a controlled slave has not joined its master's set. It may lack the replication address, which only
/// the reply to a registration carries.
fn may_be_parked(table: &RouteInfo, broker: &str, address: &Name) -> bool {
    let group = table.controlled_group(broker);
    // A replica whose disk was replaced has two ids.
    let mut ids = group.replicas.keys().filter(|id| group.address(**id) == Some(address)).peekable();
    table.is_controller()
        && group.master.is_some()
        && ids.peek().is_some()
        && ids.all(|id| !group.sync_state_set.contains(id))
}

/// Handles GET_BROKER_MEMBER_GROUP.
#[must_use]
pub(crate) fn member_group(ask: &GetMemberGroup<'_>, table: &RouteInfo) -> Reply {
    let body = body::member_group(table, ask.cluster, ask.broker);
    Reply { remark: Some(remarks::NO_RESPONSE_CODE.into()), ..Reply::with_body(body) }
}

/// Handles WIPE_WRITE_PERM_OF_BROKER and ADD_WRITE_PERM_OF_BROKER.
#[must_use]
pub(crate) fn set_write_permission(broker: Option<&str>, writable: bool) -> Plan<'static> {
    let field = if writable { "addTopicCount" } else { "wipeTopicCount" };
    let Some(broker) = broker else { return Plan::Reply(Reply::success().with(field, "0")) };
    let change = Change::SetWritePermission(SetWritePermission { broker: broker.into(), writable });
    Plan::Propose(change, ReplyShape::TopicCount(field))
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::command::{Origin, PutKv, Registration};
    use storage::{Command, LogId};

    /// Data in directory format 1 may hold values of any size.
    #[test]
    fn registration_succeeds_when_order_config_exceeds_the_frame_limit() {
        let mut table = RouteInfo::default();
        let mut index = 0;
        let mut apply = |table: &mut RouteInfo, change| {
            index += 1;
            table.apply_entry(LogId { term: 1, index }, &[Command { origin: Origin::default(), change }]);
        };
        let key = BrokerKey { cluster: "c".into(), address: "a:1".into() };
        let master = Registration::of_master("c".into(), "b".into(), "a:1".into());
        apply(&mut table, Change::RegisterBroker(Box::new(master)));
        let put = |key: &str, bytes: usize| {
            let value = Some("v".repeat(bytes).into());
            Change::PutKv(PutKv { namespace: body::ORDER_TOPIC_NAMESPACE.into(), key: key.into(), value })
        };
        apply(&mut table, put("k1", 9 << 20));
        assert!(registered(&table, &key).body.len() > 9 << 20);
        apply(&mut table, put("k2", 9 << 20));
        let reply = registered(&table, &key);
        assert_eq!((reply.code, reply.body.len()), (0, 0), "expected success without the oversized body");
        let list = crate::namesrv::handlers::kv::list(Some(body::ORDER_TOPIC_NAMESPACE), &table);
        assert_eq!((list.code, list.body.len()), (1, 0), "{:?}", list.remark);
        apply(&mut table, put("k2", 1));
        assert!(registered(&table, &key).body.len() > 9 << 20);
    }
}
