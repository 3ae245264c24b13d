//! Cluster alerts and their keys. `docs/runbooks/alerts.md` lists the keys.

use crate::controller::GROUP_ALERTS;
use crate::node::acknowledgments::cluster_key;
use raft::{AlertKey, NodeId};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;
use std::fmt;

pub(super) const STATE_MISMATCH: &str = "state-mismatch";

/// A cluster-wide alert.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AlertView {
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

/// The key of a cluster alert, encoded as `code` or `code-node`. Reports of the same cause from different
/// nodes map to the same key.
#[derive(Debug, PartialEq)]
pub(super) struct ClusterKey {
    pub(super) code: String,
    node: Option<NodeId>,
}

impl ClusterKey {
    pub(super) fn of_node_alert(key: &AlertKey, reporter: NodeId) -> Self {
        let node = Some(key.node().unwrap_or(reporter));
        let (code, node) = match key {
            AlertKey::StateLimit
            | AlertKey::Joint
            | AlertKey::Unreached
            | AlertKey::EvictionGuard
            | AlertKey::Adoption
            | AlertKey::NoMaster
            | AlertKey::SingleCopy
            | AlertKey::UncleanElection
            | AlertKey::FailoverSuspended
            | AlertKey::RefusedBrokers
            | AlertKey::NoUsers => (key.name().to_owned(), None),
            AlertKey::StateOf(_) => (STATE_MISMATCH.to_owned(), None),
            AlertKey::OwnDirectory
            | AlertKey::Fenced
            | AlertKey::DirectoryOf(_)
            | AlertKey::IncarnationOf(_) => ("identity".to_owned(), node),
            AlertKey::Unknown(key) => {
                let Self { code, node: named } = Self::decode(&key.replace(' ', "-"));
                (code, named.or(node))
            }
            AlertKey::Credentials(_) => (key.to_string(), node),
            _ => (key.name().to_owned(), node),
        };
        Self { code: code.replace(' ', "-"), node }
    }

    fn decode(key: &str) -> Self {
        match key.rsplit_once('-').and_then(|(code, node)| Some((code, node.parse().ok()?))) {
            Some((code, node)) => Self { code: code.to_owned(), node: Some(node) },
            None => Self { code: key.to_owned(), node: None },
        }
    }
}

impl fmt::Display for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node {
            Some(node) => write!(f, "{}-{node}", self.code),
            None => f.write_str(&self.code),
        }
    }
}

/// `POST /api/v1/alerts`: acknowledges an alert.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AcknowledgeRequest {
    /// Key of the alert.
    pub key: String,
    /// Duration of the acknowledgment; 0 withdraws it.
    pub seconds: u64,
}

impl AlertView {
    /// The key of the alert raised when no reachable node has a leader.
    pub(crate) const NO_QUORUM: &str = "no-quorum";

    pub(crate) fn new(key: impl Into<String>, text: String) -> Self {
        Self { key: key.into(), text, acknowledged_for_seconds: None }
    }

    /// Returns whether the alert concerns controlled broker groups rather than the nodes.
    pub(crate) fn is_about_groups(&self) -> bool {
        GROUP_ALERTS.iter().any(|key| cluster_key(key) == self.key)
    }
}
