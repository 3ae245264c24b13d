//! The route of a topic.

use super::Error;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use storage::command::{PERM_READ, PERM_WRITE};

/// A topic's route. It is parsed from the response that a client receives, so the two cannot differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Route {
    /// The registered broker groups that host the topic.
    #[serde(rename = "brokerDatas")]
    pub brokers: Vec<BrokerGroup>,
    /// The topic's queues in each group.
    #[serde(rename = "queueDatas")]
    pub queues: Vec<Queues>,
    /// The topic's entry in the KV namespace `ORDER_TOPIC_CONFIG`, if `orderMessageEnable` is set.
    #[serde(rename = "orderTopicConf")]
    pub order_config: Option<String>,
    /// The addresses of the filter servers, by the address of their broker.
    #[serde(rename = "filterServerTable", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub filter_servers: BTreeMap<String, Vec<String>>,
    /// For a static topic, its logical queues by the name of the group that has them.
    #[serde(rename = "topicQueueMappingByBroker", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub static_mappings: BTreeMap<String, StaticMapping>,
}

/// The logical queues of a static topic that one broker group has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StaticMapping {
    /// The group's own queue id, by logical queue id.
    #[serde(rename = "currIdMap", default)]
    pub queue_ids: BTreeMap<i32, i32>,
    /// The number of logical queues in all groups together.
    #[serde(rename = "totalQueues")]
    pub total_queues: i32,
    /// Rises with each remapping. If two groups claim a logical queue, the higher epoch has it.
    pub epoch: i64,
    /// The scope that names the logical broker, usually `__global__`.
    pub scope: Option<String>,
    /// RocketMQ's flag `dirty`, as the broker sent it.
    pub dirty: bool,
}

/// A master and its slaves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BrokerGroup {
    /// The `brokerName` shared by the group's brokers.
    #[serde(rename = "brokerName")]
    pub name: String,
    /// The group's RocketMQ cluster.
    pub cluster: String,
    /// Broker addresses by broker id. Id 0 is the master.
    #[serde(rename = "brokerAddrs")]
    pub addresses: BTreeMap<i64, String>,
    /// The group's zone, if any.
    #[serde(rename = "zoneName")]
    pub zone: Option<String>,
    /// Whether a slave may act as the master while that is down.
    #[serde(rename = "enableActingMaster", default)]
    pub allows_acting_master: bool,
}

/// A topic's queues in one broker group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Queues {
    /// The group's name.
    #[serde(rename = "brokerName")]
    pub broker: String,
    /// The number of queues for consumers.
    #[serde(rename = "readQueueNums")]
    pub read: i32,
    /// The number of queues for producers.
    #[serde(rename = "writeQueueNums")]
    pub write: i32,
    /// RocketMQ's permission bits.
    pub perm: i32,
    /// RocketMQ's flags for unit topics.
    #[serde(rename = "topicSysFlag", default)]
    pub sys_flag: i32,
}

impl Route {
    pub(super) fn parse(body: &[u8]) -> Result<Self, Error> {
        serde_json::from_slice(body).map_err(|error| Error::Unavailable(format!("invalid route: {error}")))
    }
}

impl BrokerGroup {
    /// The master's address, if it is registered.
    #[must_use]
    pub fn master(&self) -> Option<&str> {
        self.addresses.get(&0).map(String::as_str)
    }
}

impl Queues {
    /// Whether consumers may read from these queues.
    #[must_use]
    pub fn is_readable(&self) -> bool {
        self.perm & PERM_READ != 0
    }

    /// Whether producers may write to these queues.
    #[must_use]
    pub fn is_writable(&self) -> bool {
        self.perm & PERM_WRITE != 0
    }
}
