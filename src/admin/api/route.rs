//! The route of a topic as a client gets it.

use crate::remoting::protocol::{GetRoute, JsonStyle, body};
use bytes::Bytes;
use serde_json::Value;
use storage::RouteInfo;

/// The body of a look-up; empty when the topic has no route. Not through the route cache, which is for what clients ask.
pub(crate) fn route_body(table: &RouteInfo, topic: &str) -> Bytes {
    body::route(table, &GetRoute { topic: Some(topic), style: JsonStyle::Standard, zone: None })
        .unwrap_or_default()
}

/// Such a body as a part of another document; null for no route.
pub(crate) fn route_json(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap_or_default()
}
