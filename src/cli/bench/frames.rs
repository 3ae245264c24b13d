//! Benchmark requests. They are encoded up front so that the load generator uses less CPU than the server.

use super::fleet::Topic;
use crate::cli::identity;
use crate::remoting::wire::codes::request;
use crate::remoting::wire::{RemotingCommand, Serialization, encode_head};
use bytes::{Bytes, BytesMut};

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

fn broker_request(code: i32, broker: u16) -> RemotingCommand {
    RemotingCommand::request(code, 0)
        .with("clusterName", NAME)
        .with("brokerName", &format!("bench-{broker}"))
        .with("brokerAddr", &format!("127.0.0.1:{}", 50_000 + u32::from(broker)))
        .with("brokerId", "0")
}

pub(super) fn unregister(broker: u16) -> Frame {
    broker_request(request::UNREGISTER_BROKER, broker).into()
}

/// A registration body with every field that a Java broker sends.
pub(super) struct TopicTable {
    body: Bytes,
    crc32: String,
}

impl TopicTable {
    /// Each `version` has its own DataVersion and a different queue count for one topic.
    pub(super) fn new(topics: &[Topic], version: u32) -> Self {
        let config = |(index, Topic { number, queues }): (usize, &Topic)| {
            let name = topic(*number);
            let queues = if index == topics.len() / 2 { queues + version } else { *queues };
            format!(
                r#""{name}":{{"attributes":{{}},"order":false,"perm":6,"readQueueNums":{queues},"topicFilterType":"SINGLE_TAG","topicName":"{name}","topicSysFlag":0,"writeQueueNums":{queues}}}"#
            )
        };
        let table = topics.iter().enumerate().map(config).collect::<Vec<_>>().join(",");
        let body = format!(
            r#"{{"filterServerList":[],"topicConfigSerializeWrapper":{{"dataVersion":{{"counter":{version},"stateVersion":0,"timestamp":1}},"topicConfigTable":{{{table}}}}}}}"#
        );
        let crc32 = (crc32fast::hash(body.as_bytes()) & 0x7fff_ffff).to_string();
        Self { body: body.into(), crc32 }
    }

    pub(super) fn register(&self, broker: u16) -> Frame {
        broker_request(request::REGISTER_BROKER, broker)
            .with("haServerAddr", "127.0.0.1:10912")
            .with("compressed", "false")
            .with("bodyCrc32", &self.crc32)
            .with_body(self.body.clone())
            .into()
    }
}
