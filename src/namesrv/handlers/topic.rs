//! Topic requests: lists (206, 224, 304, 311, 312, 313), deletion (216) and registration (217).

use super::{Plan, ReplyShape};
use crate::remoting::protocol::{DeleteTopic, RegisterTopic, Reply, TopicFilter, body, remarks};
use std::collections::BTreeSet;
use storage::RouteInfo;
use storage::command::Change;
use storage::overrides::AddressView;

/// `topicSysFlag` bit: the topic belongs to a unit.
const UNIT: i32 = 1;
/// `topicSysFlag` bit: the topic has unit subscriptions.
const UNIT_SUBSCRIPTION: i32 = 1 << 1;

/// Handles GET_ALL_TOPIC_LIST_FROM_NAMESERVER and the three unit topic lists.
#[must_use]
pub(crate) fn list(filter: TopicFilter, table: &RouteInfo) -> Reply {
    let settings = table.settings();
    let enabled = match filter {
        TopicFilter::All => settings.enable_all_topic_list,
        _ => settings.enable_topic_list,
    };
    if !enabled {
        return Reply::error(remarks::DISABLED);
    }
    let is_wanted = |flag: i32| match filter {
        TopicFilter::All => true,
        TopicFilter::Unit => flag & UNIT != 0,
        TopicFilter::UnitSubscription => flag & UNIT_SUBSCRIPTION != 0,
        TopicFilter::UnitSubscriptionOnly => flag & UNIT_SUBSCRIPTION != 0 && flag & UNIT == 0,
    };
    // As in Java, one broker's flag represents the topic. We use the first broker in name order.
    let wanted = table.topic_rows().filter(|topic| {
        filter == TopicFilter::All
            || topic.queues().next().is_some_and(|(_, queues)| is_wanted(queues.sys_flag))
    });
    Reply::with_body(body::topic_list(wanted.map(|topic| &**topic.name), None))
}

/// Handles GET_TOPICS_BY_CLUSTER.
#[must_use]
pub(crate) fn list_of_cluster(cluster: Option<&str>, table: &RouteInfo) -> Reply {
    if !table.settings().enable_topic_list {
        return Reply::error(remarks::DISABLED);
    }
    let brokers = table.clusters().find(|(name, _)| cluster == Some(&***name)).map(|(_, brokers)| brokers);
    let topics = table.topics_of(brokers.into_iter().flatten()).into_iter().map(|topic| &**topic);
    Reply::with_body(body::topic_list(topics, None))
}

/// Handles GET_SYSTEM_TOPIC_LIST_FROM_NS. Returns the cluster and broker names, which are also topics, and
/// the address of a broker that hosts them.
pub(super) fn list_system(table: &RouteInfo, view: Option<&AddressView>) -> Reply {
    let clusters = table.clusters().map(|(name, _)| &**name);
    let names: BTreeSet<&str> = clusters.chain(table.groups().map(|(name, _)| &**name)).collect();
    let address = table.groups().find_map(|(broker, group)| {
        let fixed = view.and_then(|view| view.master(broker)).cloned();
        fixed.or_else(|| Some(body::address_in(view, &group.brokers.first()?.1)))
    });
    Reply::with_body(body::topic_list(names, address.as_deref()))
}

/// Handles REGISTER_TOPIC_IN_NAMESRV.
#[must_use]
pub(crate) fn register(ask: RegisterTopic<'_>) -> Plan<'static> {
    let Some(topic) = ask.topic.filter(|_| !ask.queues.is_empty()) else {
        return Plan::Reply(Reply::success());
    };
    let change = storage::command::RegisterTopic { topic: topic.into(), queues: ask.queues };
    Plan::Propose(Change::RegisterTopic(change), ReplyShape::Plain)
}

/// Handles DELETE_TOPIC_IN_NAMESRV.
#[must_use]
pub(crate) fn delete(ask: &DeleteTopic<'_>) -> Plan<'static> {
    let Some(topic) = ask.topic else { return Plan::Reply(Reply::success()) };
    let change = storage::command::DeleteTopic { topic: topic.into(), cluster: ask.cluster.map(Into::into) };
    Plan::Propose(Change::DeleteTopic(change), ReplyShape::Plain)
}
