//! Cluster alerts and their acknowledgments.

use crate::controller::GROUP_ALERTS;
use crate::node::acknowledgments::cluster_key;
use crate::node::alert_key::ClusterKey;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;

/// A cluster-wide alert.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AlertView {
    /// Identifies the cause. Ends with a node id if it concerns one node.
    pub key: String,
    /// What is wrong, and what to do.
    pub text: String,
    /// Seconds until the acknowledgment expires, if an operator has acknowledged the alert.
    pub acknowledged_for_seconds: Option<u64>,
}

impl Serialize for AlertView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let ClusterKey { code, node } = ClusterKey::decode(&self.key);
        let mut object = serde_json::Map::new();
        object.insert("key".into(), json!(self.key));
        object.insert("code".into(), json!(code));
        object.insert("node".into(), json!(node));
        object.insert("text".into(), json!(self.text));
        if let Some(seconds) = self.acknowledged_for_seconds {
            object.insert("acknowledgedForSeconds".into(), json!(seconds));
        }
        object.serialize(serializer)
    }
}

/// `POST /api/v1/alerts`: acknowledges an alert.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AcknowledgeRequest {
    /// Key of the alert.
    pub key: String,
    /// Duration of the acknowledgment; 0 withdraws it.
    pub seconds: u64,
}

impl AlertView {
    /// The key of the alert raised when no reachable node has a leader.
    pub(crate) const NO_QUORUM: &str = "no-quorum";
    /// The start of the key for a leader that commits nothing.
    #[cfg(feature = "cli")]
    pub(crate) const COMMITS_STALLED: &str = "commits-stalled";

    pub(crate) fn new(key: impl Into<String>, text: String) -> Self {
        Self { key: key.into(), text, acknowledged_for_seconds: None }
    }

    /// Returns whether the alert concerns controlled broker groups rather than the nodes.
    pub(crate) fn is_about_groups(&self) -> bool {
        GROUP_ALERTS.iter().any(|key| cluster_key(key) == self.key)
    }
}
