//! Cluster alerts and their acknowledgments.

use raft::{AlertCode, AlertSubject, ClusterKey, NodeId};
use serde::{Deserialize, Serialize};

/// An alert, merged from all nodes that report it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ClusterAlert"))]
pub(crate) struct AlertView {
    /// `code`, or `code-node`. Acknowledgments use it.
    pub key: String,
    /// A stable identifier of the cause.
    #[cfg_attr(test, schemars(with = "String"))]
    pub code: AlertCode,
    /// The node that it concerns, if only one.
    pub node: Option<NodeId>,
    /// What is wrong, and what to do.
    pub text: String,
    /// The time left, if the alert is acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged_for_seconds: Option<u64>,
}

/// `POST /api/v1/alerts`: acknowledges an alert.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct AcknowledgeRequest {
    /// A key from `/api/v1/cluster`, other than `no-quorum`.
    pub key: String,
    /// Duration of the acknowledgment; 0 withdraws it.
    #[cfg_attr(test, schemars(range(max = crate::limits::ACKNOWLEDGED_DAYS_MAX * 86_400)))]
    pub seconds: u64,
}

impl AlertView {
    pub(crate) fn new(key: impl Into<ClusterKey>, text: String) -> Self {
        let key = key.into();
        Self { key: key.to_string(), code: key.code, node: key.node, text, acknowledged_for_seconds: None }
    }

    /// Returns whether the alert concerns controlled broker groups rather than the nodes.
    pub(crate) fn is_about_groups(&self) -> bool {
        self.code.subject() == AlertSubject::Groups
    }
}
