//! All members and their alerts.

use super::{AlertView, StatusView};
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterQuery {
    #[serde(default)]
    pub(crate) hash: bool,
    pub(crate) timeout_ms: Option<u64>,
}

/// `GET /api/v1/cluster`, and `status --json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterView {
    /// Whether there are no unacknowledged alerts.
    pub healthy: bool,
    /// How many more voters can fail without losing the quorum.
    pub failure_tolerance: usize,
    /// One alert per cause.
    pub alerts: Vec<AlertView>,
    /// Sorted by id.
    pub nodes: Vec<NodeView>,
}

/// A node with its status, or the reason the status is unavailable.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeView {
    /// Node id.
    pub id: u64,
    /// Whether the node is a voter.
    pub voter: bool,
    /// The client address, once published.
    pub client_address: Option<String>,
    /// The HTTP address, once published.
    pub http_address: Option<String>,
    /// The peer address; `None` if the node is not a member.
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
pub(crate) struct MemberAnswer<T> {
    pub(crate) id: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) answer: Option<T>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}
