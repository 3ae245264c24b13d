//! All members and their alerts.

use super::{AlertView, StatusView};
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct ClusterQuery {
    /// Add `stateHash`, which is slow to compute.
    #[serde(default)]
    pub(crate) hash: bool,
    /// How long to wait for the other members. Values above 30,000 count as 30,000.
    #[cfg_attr(test, schemars(extend("default" = ClusterQuery::TIMEOUT_MS)))]
    pub(crate) timeout_ms: Option<u64>,
}

impl ClusterQuery {
    pub(crate) const TIMEOUT_MS: u64 = 1_500;
}

/// All members and their alerts.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Cluster"))]
pub(crate) struct ClusterView {
    /// Whether all alerts are acknowledged. For brokers, see `/api/v1/fleet`.
    pub healthy: bool,
    /// How many more voters can fail without losing the quorum.
    pub failure_tolerance: usize,
    /// One alert per cause.
    pub alerts: Vec<AlertView>,
    /// Sorted by id.
    pub nodes: Vec<NodeView>,
}

/// A member, with either `status` or `error`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ClusterNode"))]
pub(crate) struct NodeView {
    /// The node's ID.
    pub id: u64,
    /// Whether the node is a voter.
    pub voter: bool,
    /// The RocketMQ address, once published.
    pub client_address: Option<String>,
    /// The HTTP address, once published.
    pub http_address: Option<String>,
    /// Null if the node is not a member.
    pub peer_address: Option<String>,
    /// Why the status is unavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The status that the node reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<StatusView>,
}

/// One member's part of a response. It has either `answer`, or `code` and `error`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct MemberAnswer<T> {
    /// The node's ID.
    pub(crate) id: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) answer: Option<T>,
    /// `unsupported` if the member responded without a result, as an older or a stopping node does. `refused` if it
    /// has later users or access settings, which do not admit the caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<String>,
    /// Why the member did not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}
