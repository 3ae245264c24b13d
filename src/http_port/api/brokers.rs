//! The registered brokers.

use serde::{Deserialize, Serialize};
use storage::RouteInfo;
use storage::route_info::BrokerKey;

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

/// Returns all registered brokers, sorted by cluster and address. `idle_ms` returns a broker's idle time.
#[must_use]
pub(crate) fn brokers(table: &RouteInfo, idle_ms: impl Fn(&BrokerKey) -> Option<u64>) -> Vec<BrokerView> {
    let view = |(key, live): (&BrokerKey, &storage::route_info::BrokerLiveInfo)| BrokerView {
        cluster: key.cluster.to_string(),
        broker: live.broker.to_string(),
        id: live.id,
        address: key.address.to_string(),
        ha_address: live.ha_address.as_ref().map(ToString::to_string),
        idle_ms: idle_ms(key),
        timeout_ms: live.timeout_ms,
        topics: table.topic_count(&live.broker),
    };
    table.live_brokers().map(view).collect()
}
