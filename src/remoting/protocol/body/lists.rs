//! Response bodies for topic lists, KV tables and data versions.

use super::writer::Writer;
use crate::remoting::protocol::JsonStyle;
use bytes::Bytes;
use storage::command::{DataVersion, Name};

/// Encodes a topic list in the given order. Only the system topic list has a `broker_address`.
pub fn topic_list<'a>(topics: impl IntoIterator<Item = &'a str>, broker_address: Option<&str>) -> Bytes {
    let mut writer = Writer::new(JsonStyle::Old, 1024);
    writer.object(|w| {
        if let Some(address) = broker_address {
            w.key("brokerAddr").text(address);
        }
        w.key("topicList").list(topics, Writer::text);
    });
    writer.finish()
}

/// Encodes the entries of a KV namespace, omitting null values. Used in the responses to
/// GET_KVLIST_BY_NAMESPACE and REGISTER_BROKER.
pub fn kv_table<'a>(entries: impl IntoIterator<Item = (&'a Name, &'a Option<Name>)>) -> Bytes {
    let mut writer = Writer::new(JsonStyle::Old, 256);
    writer.object(|w| {
        w.key("table").object(|w| {
            for (key, value) in entries {
                if let Some(value) = value {
                    w.text_key(key).text(value);
                }
            }
        });
    });
    writer.finish()
}

/// Encodes the response body for QUERY_DATA_VERSION.
#[must_use]
pub fn data_version(version: DataVersion) -> Bytes {
    let mut writer = Writer::new(JsonStyle::Old, 96);
    writer.object(|w| {
        w.key("counter").int(version.counter);
        w.key("stateVersion").int(version.state_version);
        w.key("timestamp").int(version.timestamp);
    });
    writer.finish()
}
