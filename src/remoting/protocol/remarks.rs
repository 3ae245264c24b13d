//! The messages that accompany result codes. Where Java has one, it is copied exactly, because tools and
//! people search for it.

use std::fmt::Display;

/// REGISTER_BROKER: the body does not match the checksum in the header.
pub const CRC32_NOT_MATCH: &str = "crc32 not match";
/// REGISTER_BROKER: rejected by the tables (a first registration with exactly one topic).
pub const REGISTER_BROKER_FAILED: &str = "register broker failed";
/// PUT_KV_CONFIG: the namespace or key is missing.
pub const NAMESPACE_OR_KEY_IS_NULL: &str = "namespace or key is null";
/// The requested list is disabled by a setting.
pub const DISABLED: &str = "disable";
/// Lookups: this node is not ready.
pub const NOT_READY: &str = "name server not ready";
/// Lookups: this node may be stale, so it cannot claim that the item does not exist.
pub const NOT_IN_THIS_TABLE: &str = "not found on this name server, which may lack the latest changes \
                                     because it has lost contact with the leader or is lagging. \
                                     Try another node";
/// For a miss at a node that lacks brokers of the nameservers that it replaces.
pub const NOT_ADOPTED: &str = "not found on this name server, which lacks brokers that the old name servers have. \
                               See `raft-namesrv status`";
/// UPDATE_NAMESRV_CONFIG: the body is not in properties format.
pub const BAD_PROPERTIES: &str = "string2Properties error";
/// UPDATE_NAMESRV_CONFIG: the request includes a blacklisted key.
pub const BLACK_LISTED: &str = "Can not update config in black list.";
/// The node is overloaded.
pub const BUSY: &str = "[OVERLOAD]system busy, start flow control for a while";
/// GET_BROKER_MEMBER_GROUP: Java does not clear this text, so it accompanies code 0.
pub const NO_RESPONSE_CODE: &str = "not set any response code";

/// The request code is not supported.
#[must_use]
pub fn not_supported(code: i32) -> String {
    format!(" request type {code} not supported")
}

/// GET_ROUTEINFO_BY_TOPIC: the topic has no route. A missing topic name prints as `null`.
#[must_use]
pub fn no_route(topic: Option<&str>) -> String {
    // Misses are frequent, and `format!` would grow its buffer.
    let advice = "\nSee https://rocketmq.apache.org/docs/bestPractice/06FAQ for further details.";
    ["No topic route info in name server for the topic: ", or_null(topic), advice].concat()
}

/// GET_KV_CONFIG: the key does not exist.
#[must_use]
pub fn no_kv(namespace: Option<&str>, key: Option<&str>) -> String {
    format!("No config item, Namespace: {} Key: {}", or_null(namespace), or_null(key))
}

/// GET_KVLIST_BY_NAMESPACE: the namespace does not exist.
#[must_use]
pub fn no_kv_namespace(namespace: Option<&str>) -> String {
    format!("No config item, Namespace: {}", or_null(namespace))
}

/// A required header field is missing or invalid.
#[must_use]
pub fn missing_field(field: &str) -> String {
    format!("the header field {field} is missing or invalid")
}

/// The body cannot be parsed.
#[must_use]
pub fn bad_body(what: &str, why: impl Display) -> String {
    format!("the body is not a valid {what}: {why}")
}

/// A name or value exceeds its length limit. The remark quotes the start of `text`.
#[must_use]
pub fn too_long(what: &str, text: &str, bytes_max: usize) -> String {
    let prefix = text.get(..text.floor_char_boundary(PREFIX_BYTES)).unwrap_or_default();
    format!("{what} {prefix:?}… has {} bytes; the limit is {bytes_max}", text.len())
}

/// How much of an overlong string is quoted.
const PREFIX_BYTES: usize = 40;

/// A group of fields or a body exceeds its size limit.
#[must_use]
pub fn too_many_bytes(what: &str, bytes: usize, bytes_max: usize) -> String {
    format!("{what} have {bytes} bytes; the limit is {bytes_max}")
}

/// A registration exceeds its size limit after decompression.
#[must_use]
pub fn too_many_inflated_bytes(bytes_max: u64) -> String {
    format!(
        "the registration exceeds the limit of {bytes_max} bytes when decompressed (registrationBytesMax)"
    )
}

/// PUT_KV_CONFIG: the namespace or key could not be passed to any tool.
#[must_use]
pub fn bad_kv_name(what: &str) -> String {
    format!("{what} is empty or has a NUL character")
}

/// GET_KVLIST_BY_NAMESPACE: the namespace does not fit in a frame (directory format 1 has no size limits).
#[must_use]
pub fn kv_namespace_too_large(namespace: &str, bytes: usize, bytes_max: usize) -> String {
    format!(
        "namespace {namespace} has {bytes} bytes, but a reply holds at most {bytes_max}; \
         get or delete its keys individually"
    )
}

fn or_null(text: Option<&str>) -> &str {
    text.unwrap_or("null")
}
