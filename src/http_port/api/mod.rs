//! Request and response bodies of the JSON API. Field names are stable; new fields may be added.

mod alerts;
mod brokers;
mod cluster;
mod controller;
pub(crate) mod explained;
mod links;
mod members;
mod users;

pub use crate::node::status::StatusView;
pub(crate) use crate::node::status::{CountsView, MemberView, Readiness};
pub(crate) use alerts::{AcknowledgeRequest, AlertView};
pub(crate) use brokers::{BrokerView, brokers};
pub(crate) use cluster::{ClusterView, NodeView};
pub(crate) use controller::{
    ControllerView, ElectRequest, GroupResult, ImportRequest, MaintenanceAction, MaintenanceRequest,
};
pub(crate) use members::MemberChangeRequest;
pub(crate) use users::{UserChangeRequest, UserView};

use crate::namesrv::handlers::route::route;
use crate::remoting::protocol::{GetRoute, JsonStyle};
use bytes::Bytes;
use serde_json::Value;
use storage::RouteInfo;

/// Formats milliseconds as seconds with one decimal.
pub(crate) fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1000, ms % 1000 / 100)
}

/// Encodes a topic's route as clients receive it; empty if there is none. Bypasses the route cache, which is
/// reserved for client lookups.
pub(crate) fn route_body(table: &RouteInfo, topic: &str) -> Bytes {
    route(table, &GetRoute { topic: Some(topic), style: JsonStyle::Standard, zone: None }).unwrap_or_default()
}

/// Parses a [`route_body`] for embedding in another document; null if there is no route.
pub(crate) fn route_json(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap_or_default()
}
