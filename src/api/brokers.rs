//! The brokers, their health, and the address views.

use crate::namesrv::health::{GroupHealth, LostTopics, Mark, MarkInfo, StrandedZone, TopicSample, Unlisted};
use crate::namesrv::operations::ViewSpec;
use serde::{Deserialize, Serialize};
use storage::command::Name;

/// `GET /api/v1/brokers`: a registered broker process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct BrokerView {
    /// The RocketMQ cluster.
    pub cluster: String,
    /// The broker name.
    pub broker: String,
    /// The broker ID; 0 for a master.
    pub id: i64,
    /// The registered `ip:port`.
    pub address: String,
    /// The address that slaves replicate from.
    pub ha_address: Option<String>,
    /// Milliseconds since the broker's last heartbeat to any node, if known.
    pub idle_ms: Option<u64>,
    /// Idle time in milliseconds after which the broker expires.
    pub timeout_ms: u64,
    /// Number of topics in the broker's group.
    pub topics: usize,
}

/// A broker process, and the name that it belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Broker"))]
pub(crate) struct MarkedBroker {
    #[serde(flatten)]
    pub(crate) process: BrokerView,
    /// The marks of the process and of its broker name, without those of the name's other processes.
    #[serde(default)]
    pub(crate) marks: Vec<Mark>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct FleetQuery {
    /// Selects only names that have a mark.
    pub(crate) marked: bool,
    /// Select only this broker name.
    pub(crate) broker: Option<String>,
    /// Select only the names that host this topic.
    pub(crate) topic: Option<String>,
}

impl FleetQuery {
    pub(crate) const MARKED: Self = Self { marked: true, broker: None, topic: None };
}

/// The health of brokers and topics. The query affects only `groups` and `unlisted`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Fleet"))]
pub(crate) struct FleetView {
    pub(crate) revision: Option<u64>,
    /// Whether no broker name is marked and all of the users' topics are writable, regardless of the query.
    pub(crate) healthy: bool,
    /// The number of broker names, including those without a process.
    pub(crate) broker_names: usize,
    /// The number of processes that no running node has heard; null if no leader says.
    #[serde(default)]
    pub(crate) unheard_brokers: Option<u64>,
    /// The broker names that the query selects.
    pub(crate) groups: Vec<GroupHealth>,
    /// The topics of class `user` that have no writable queue.
    pub(crate) unwritable_topics: TopicSample,
    #[serde(default)]
    pub(crate) lost_topics: LostTopics,
    /// The zones whose marked names leave clients in zone mode without a writable queue that other zones have.
    #[serde(default)]
    pub(crate) stranded_zones: Vec<StrandedZone>,
    /// The routed topics that their masters lack, of the broker name and the topic in the query.
    #[serde(default)]
    pub(crate) unlisted: Vec<Unlisted>,
    /// All marks, the most severe first.
    #[serde(default)]
    pub(crate) legend: Vec<MarkInfo>,
}

/// The broker addresses that the clients in some networks receive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AddressView"))]
pub(crate) struct NamedView {
    pub(crate) name: Name,
    #[serde(flatten)]
    pub(crate) view: ViewSpec,
}
