//! Benchmark requests. They are encoded up front so that the load generator uses less CPU than the server.

use super::fleet::Topic;
use crate::cli::identity;
use crate::remoting::broker_requests::{self, BrokerHeader};
use crate::remoting::wire::codes::request;
use crate::remoting::wire::{RemotingCommand, Serialization, encode_head};
use bytes::{Bytes, BytesMut};
use storage::command::DataVersion;

/// The cluster name of the benchmark's brokers, and the namespace of its KV entries.
const NAME: &str = "bench";

/// An encoded request. Bodies are shared between brokers.
#[derive(Debug, Clone)]
pub(super) struct Frame {
    pub(super) head: Bytes,
    pub(super) body: Bytes,
}

impl From<RemotingCommand> for Frame {
    fn from(command: RemotingCommand) -> Self {
        let command = identity::get().sign(&command);
        let mut head = BytesMut::new();
        encode_head(&command.head(), command.body.len(), Serialization::Json, &mut head);
        Self { head: head.freeze(), body: command.body.clone() }
    }
}

fn topic(number: u32) -> String {
    format!("bench-topic-{number:05}")
}

pub(super) fn lookup(number: u32) -> Frame {
    RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC, 0).with("topic", &topic(number)).into()
}

fn kv_request(code: i32, key: u16) -> RemotingCommand {
    RemotingCommand::request(code, 0).with("namespace", NAME).with("key", &key.to_string())
}

pub(super) fn put(key: u16, value: &str) -> Frame {
    kv_request(request::PUT_KV_CONFIG, key).with("value", value).into()
}

pub(super) fn delete(key: u16) -> Frame {
    kv_request(request::DELETE_KV_CONFIG, key).into()
}

fn header(broker: u16) -> BrokerHeader {
    // No connection comes from this address, so nodes do not probe these made-up ports.
    let address = format!("127.0.0.2:{}", 50_000 + u32::from(broker));
    BrokerHeader { cluster: NAME.to_owned(), name: format!("bench-{broker}"), address, id: 0 }
}

pub(super) fn unregister(broker: u16) -> Frame {
    header(broker).unregister().into()
}

/// A registration body.
pub(super) struct TopicTable(broker_requests::TopicTable);

impl TopicTable {
    /// Each `version` has its own DataVersion and a different queue count for one topic.
    pub(super) fn new(topics: &[Topic], version: u32) -> Self {
        let configs = topics.iter().enumerate().map(|(index, Topic { number, queues })| {
            (topic(*number), u64::from(if index == topics.len() / 2 { queues + version } else { *queues }))
        });
        let version = DataVersion { counter: version.into(), state_version: 0, timestamp: 1 };
        Self(broker_requests::TopicTable::new(version, configs))
    }

    pub(super) fn register(&self, broker: u16) -> Frame {
        header(broker).register("127.0.0.1:10912", &self.0).into()
    }
}
