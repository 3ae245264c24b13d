//! The brokers, their health, and the address views.

use crate::namesrv::health::{GroupHealth, LostTopics, Mark, MarkInfo, StrandedZone, TopicSample, Unlisted};
use crate::namesrv::operations::ViewSpec;
use serde::{Deserialize, Serialize};
use storage::command::Name;

/// `GET /api/v1/brokers`: a registered broker process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BrokerView {
    /// Cluster.
    pub cluster: String,
    /// Broker name.
    pub broker: String,
    /// Broker id.
    pub id: i64,
    /// `ip:port`.
    pub address: String,
    /// HA address.
    pub ha_address: Option<String>,
    /// Milliseconds since the broker's last heartbeat to any node, if known.
    pub idle_ms: Option<u64>,
    /// Idle time in milliseconds after which the broker expires.
    pub timeout_ms: u64,
    /// Number of topics in the broker's group.
    pub topics: usize,
}

/// An element of `GET /api/v1/brokers`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MarkedBroker {
    #[serde(flatten)]
    pub(crate) process: BrokerView,
    /// The marks of the process and of its broker name, without those of the name's other processes.
    #[serde(default)]
    pub(crate) marks: Vec<Mark>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FleetQuery {
    /// Selects only names that have a mark.
    pub(crate) marked: bool,
    pub(crate) broker: Option<String>,
    /// Selects the names that host this topic.
    pub(crate) topic: Option<String>,
}

impl FleetQuery {
    pub(crate) const MARKED: Self = Self { marked: true, broker: None, topic: None };
}

/// `GET /api/v1/fleet`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FleetView {
    pub(crate) revision: Option<u64>,
    /// Whether no broker name is marked and all of the users' topics are writable, regardless of the query.
    pub(crate) healthy: bool,
    /// The number of broker names, regardless of the query.
    pub(crate) broker_names: usize,
    /// The number of processes that no running node has heard, if the leader says.
    #[serde(default)]
    pub(crate) unheard_brokers: Option<u64>,
    /// The broker names that the query selects.
    pub(crate) groups: Vec<GroupHealth>,
    pub(crate) unwritable_topics: TopicSample,
    #[serde(default)]
    pub(crate) lost_topics: LostTopics,
    #[serde(default)]
    pub(crate) stranded_zones: Vec<StrandedZone>,
    /// The routed topics that their masters lack, of the broker name and the topic in the query.
    #[serde(default)]
    pub(crate) unlisted: Vec<Unlisted>,
    /// All marks, the most severe first.
    #[serde(default)]
    pub(crate) legend: Vec<MarkInfo>,
}

/// An element of `GET /api/v1/views`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NamedView {
    pub(crate) name: Name,
    #[serde(flatten)]
    pub(crate) view: ViewSpec,
}
