//! A topic's route as clients receive it.

use crate::namesrv::handlers::route::route;
use crate::remoting::protocol::{GetRoute, JsonStyle};
use bytes::Bytes;
use serde_json::Value;
use storage::RouteInfo;

/// Encodes a topic's route as clients receive it; empty if there is none. Bypasses the route cache, which is
/// reserved for client lookups.
pub(super) fn route_body(table: &RouteInfo, topic: &str) -> Bytes {
    route(table, &GetRoute { topic: Some(topic), style: JsonStyle::Standard, zone: None }, None)
        .unwrap_or_default()
}

/// Parses a [`route_body`] for embedding in another document; null if there is no route.
pub(super) fn route_json(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap_or_default()
}
