//! Request and response bodies of the JSON API. Field names are stable; new fields may be added.

mod alerts;
mod brokers;
mod cluster;
mod controller;
mod links;
mod members;
mod users;

pub use crate::node::status::{CountsView, MemberView, NodeAlert, Readiness, StatusView};
pub use alerts::{AcknowledgeRequest, AlertView};
pub use brokers::{BrokerView, brokers};
pub use cluster::{ClusterView, NodeView};
pub(crate) use controller::{
    ControllerView, ElectRequest, GroupResult, ImportRequest, MaintenanceAction, MaintenanceRequest,
};
pub use members::MemberChangeRequest;
pub use users::{UserChangeRequest, UserView};

use crate::remoting::protocol::{GetRoute, JsonStyle, body};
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
    body::route(table, &GetRoute { topic: Some(topic), style: JsonStyle::Standard, zone: None })
        .unwrap_or_default()
}

/// Parses a [`route_body`] for embedding in another document; null if there is no route.
pub(crate) fn route_json(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap_or_default()
}
