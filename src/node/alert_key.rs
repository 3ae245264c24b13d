//! The keys that a node's alerts have in the cluster. `docs/runbooks/alerts.md` lists them.

use raft::{AlertKey, NodeId};
use std::fmt;

// The codes that come from comparing the nodes' statuses.
pub(crate) const UNREACHABLE: &str = "unreachable";
pub(crate) const DRAINED: &str = "drained";
pub(crate) const NOT_READY: &str = "not-ready";
pub(crate) const STALE: &str = "stale";
pub(crate) const STATE_MISMATCH: &str = "state-mismatch";
pub(crate) const SAME_ADDRESS: &str = "same-address";

/// The key of a cluster alert, encoded as `code` or `code-node`. Reports of the same cause from different
/// nodes map to the same key.
#[derive(Debug, PartialEq)]
pub(crate) struct ClusterKey {
    pub(crate) code: String,
    pub(crate) node: Option<NodeId>,
}

impl ClusterKey {
    pub(crate) fn of_node_alert(key: &AlertKey, reporter: NodeId) -> Self {
        let node = (!key.is_of_cluster()).then(|| key.node().unwrap_or(reporter));
        let (code, node) = match key {
            AlertKey::StateOf(_) => (STATE_MISMATCH.to_owned(), node),
            AlertKey::OwnDirectory
            | AlertKey::Fenced
            | AlertKey::DirectoryOf(_)
            | AlertKey::IncarnationOf(_) => ("identity".to_owned(), node),
            AlertKey::Unknown(key) if key == SAME_ADDRESS => (key.clone(), None),
            AlertKey::Unknown(key) => {
                let Self { code, node: named } = Self::decode(&key.replace(' ', "-"));
                (code, named.or(node))
            }
            AlertKey::Credentials(_) => (key.to_string(), node),
            _ => (key.name().to_owned(), node),
        };
        Self { code: code.replace(' ', "-"), node }
    }

    pub(crate) fn decode(key: &str) -> Self {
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
