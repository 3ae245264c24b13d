//! The nameserver's rules, as pure functions without Raft, sockets or clocks. A read handler takes the tables
//! and returns a reply. A write handler returns the change to propose and the shape of its reply.
//!
//! [`plan()`] and [`read`] dispatch to one module per request family: [`route`], [`broker`], [`topic`],
//! [`kv`] and [`settings`].

pub(crate) mod broker;
mod cluster_info;
pub(crate) mod kv;
pub(crate) mod replies;
mod reply_bytes;
pub(crate) mod route;
pub(crate) mod settings;
pub(crate) mod topic;

pub(crate) use crate::remoting::request_kinds::CODES;
pub(crate) use cluster_info::ClusterInfoCache;
pub(crate) use replies::ReplyShape;
pub(crate) use reply_bytes::route_bytes;
pub(crate) use reply_bytes::{reads_whole_table, reply_bytes_max};
pub(crate) use settings::JAVA_PATHS;
pub use settings::NodeSettings;

use crate::namesrv::route_cache::RouteCache;
use crate::remoting::protocol::registration::RegistrationHeader;
use crate::remoting::protocol::{Reply, Request, remarks};
use crate::remoting::request_kinds::RequestKind;
use crate::remoting::wire::codes::result;
use route::SYNC_MEMBERS_PREFIX;
use storage::RouteInfo;
use storage::command::Change;
use storage::overrides::AddressView;

/// Returns whether only brokers send this request. After the first such request, the server monitors the
/// connection for a dead peer.
#[must_use]
pub(crate) fn is_from_broker(request_code: i32) -> bool {
    RequestKind::of(request_code).is_heartbeat
}

/// How a request is executed.
#[derive(Debug)]
pub(crate) enum Plan<'a> {
    /// Send this reply immediately.
    Reply(Reply),
    /// Call [`read`] with this node's tables.
    Read(Request<'a>),
    /// Propose the change, and report its outcome in a reply of the given shape.
    Propose(Change, ReplyShape),
    /// Run the registration pipeline.
    Register(RegistrationHeader),
}

/// Everything that a read depends on besides the request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadContext<'a> {
    /// The tables to read from.
    pub table: &'a RouteInfo,
    /// The cache of encoded routes.
    pub routes: &'a RouteCache,
    pub cluster_info: &'a ClusterInfoCache,
    /// This node's local settings.
    pub node: &'a NodeSettings,
    /// For QUERY_DATA_VERSION: the leader reported that the broker is not registered.
    pub broker_not_registered: bool,
}

/// An address view, as it is served.
#[derive(Debug, Clone, Copy)]
pub(crate) struct View<'a> {
    /// Identifies the view for as long as [`RouteInfo::brokers_version`] stays the same.
    pub(crate) number: u16,
    pub(crate) addresses: &'a AddressView,
}

/// Decides how to execute a request, without consulting the tables.
#[must_use]
pub(crate) fn plan<'a>(request: Request<'a>, node: &NodeSettings) -> Plan<'a> {
    match request {
        Request::GetRoute(_)
        | Request::GetKv(_)
        | Request::ListKv(..)
        | Request::QueryDataVersion(_)
        | Request::GetMemberGroup(_)
        | Request::GetClusterInfo
        | Request::ListTopics(_)
        | Request::ListClusterTopics(_)
        | Request::ListSystemTopics
        | Request::GetConfig => Plan::Read(request),
        Request::RegisterBroker(header) => Plan::Register(header),
        Request::BrokerHeartbeat(_) => Plan::Reply(Reply::success()),
        Request::UnregisterBroker(ask) => broker::unregister(&ask),
        Request::WipeWritePermission(name) => broker::set_write_permission(name, false),
        Request::AddWritePermission(name) => broker::set_write_permission(name, true),
        Request::RegisterTopic(ask) => topic::register(ask),
        Request::DeleteTopic(ask) => topic::delete(&ask),
        Request::PutKv(ask) => kv::put(&ask),
        Request::DeleteKv(ask) => kv::delete(&ask),
        Request::UpdateConfig(properties) => settings::update(properties, node),
        Request::Unsupported(code) => {
            Plan::Reply(Reply::refused(result::REQUEST_CODE_NOT_SUPPORTED, remarks::not_supported(code)))
        }
    }
}

/// Executes a read. Any other request gets "not supported", although [`plan()`] never returns one as a read.
pub(crate) fn read(request: &Request<'_>, context: ReadContext<'_>, view: Option<View<'_>>) -> Reply {
    let addresses = view.map(|view| view.addresses);
    match request {
        Request::GetRoute(ask) => route::get(ask, context, view),
        Request::GetKv(ask) => kv::get(ask, context.table),
        Request::ListKv(Some(namespace), Some(key)) => kv::like(namespace, key, context.table),
        Request::ListKv(namespace, _) => kv::list(*namespace, context.table),
        Request::QueryDataVersion(ask) => broker::query_data_version(ask, context),
        Request::GetMemberGroup(ask) => broker::member_group(ask, context.table),
        Request::GetClusterInfo => Reply::with_body(context.cluster_info.get(context.table, view)),
        Request::ListTopics(filter) => topic::list(*filter, context.table),
        Request::ListClusterTopics(cluster) => topic::list_of_cluster(*cluster, context.table),
        Request::ListSystemTopics => topic::list_system(context.table, addresses),
        Request::GetConfig => settings::get(context.table, context.node),
        _ => Reply::refused(result::REQUEST_CODE_NOT_SUPPORTED, remarks::not_supported(-1)),
    }
}

/// Returns whether the reply to a read claims that the requested item does not exist.
#[must_use]
pub(crate) fn denies(request: &Request<'_>, reply: &Reply, table: &RouteInfo) -> bool {
    match (request, member_query(request)) {
        // The only member may be the requesting broker, which would conclude that it is alone.
        (_, Some(broker)) => {
            table.group(broker).is_none_or(|group| group.brokers.len() < 2) || is_miss(reply)
        }
        (Request::ListClusterTopics(Some(cluster)), _) => table.clusters().all(|(name, _)| name != cluster),
        _ => is_miss(reply),
    }
}

fn is_miss(reply: &Reply) -> bool {
    matches!(reply.code, result::TOPIC_NOT_EXIST | result::QUERY_NOT_FOUND)
}

/// Returns the broker name if this is one of the two requests that brokers use to discover their group.
pub(crate) fn member_query<'a>(request: &Request<'a>) -> Option<&'a str> {
    match request {
        Request::GetMemberGroup(ask) => Some(ask.broker.unwrap_or_default()),
        Request::GetRoute(ask) => ask.topic?.strip_prefix(SYNC_MEMBERS_PREFIX),
        _ => None,
    }
}
