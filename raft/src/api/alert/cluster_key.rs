//! The keys that alerts have in the cluster.

use super::{AlertCode, AlertKey, AlertSubject};
use crate::api::NodeId;
use std::fmt;

/// The key of a cluster alert, encoded as `code` or `code-node`. Reports of the same cause from different
/// nodes map to the same key. Acknowledgments store the encoding, so it never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterKey {
    /// The cause.
    pub code: AlertCode,
    /// The node that the alert concerns, if only one.
    pub node: Option<NodeId>,
}

impl ClusterKey {
    /// Returns the key of an alert that `node` has or detects.
    #[must_use]
    pub fn new(code: AlertCode, node: NodeId) -> Self {
        let node = matches!(code.subject(), AlertSubject::Node | AlertSubject::AbsentNode).then_some(node);
        Self { code, node }
    }

    /// Returns the key of an alert that `reporter` raises.
    #[must_use]
    pub fn of_node_alert(key: &AlertKey, reporter: NodeId) -> Self {
        match key.code() {
            AlertCode::Unknown(encoded) => {
                let Self { code, node } = Self::decode(&encoded);
                Self::new(code, node.unwrap_or(reporter))
            }
            code => Self::new(code, key.node().unwrap_or(reporter)),
        }
    }

    /// Decodes a key as operators write it.
    #[must_use]
    pub fn decode(key: &str) -> Self {
        let parts = key.rsplit_once('-').and_then(|(code, node)| Some((code, Some(node.parse().ok()?))));
        let (code, node) = parts.unwrap_or((key, None));
        Self { code: code.to_owned().into(), node }
    }
}

impl From<AlertCode> for ClusterKey {
    fn from(code: AlertCode) -> Self {
        Self { code, node: None }
    }
}

impl fmt::Display for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node {
            Some(node) => write!(f, "{}-{node}", self.code),
            None => self.code.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_round_trips() {
        let raised = AlertKey::all(7, "peer secret").into_iter().chain([AlertKey::decode("moon phase 3")]);
        let raised = raised.map(|key| ClusterKey::of_node_alert(&key, 1));
        for key in raised.chain(AlertCode::ALL.iter().map(|code| ClusterKey::new(code.clone(), 1))) {
            assert_eq!(ClusterKey::decode(&key.to_string()), key);
        }
    }

    /// A node of an earlier release derives the code of a key that it does not know.
    #[test]
    fn code_is_the_key_with_hyphens_unless_it_merges_reports() {
        for key in AlertKey::all(7, "peer secret") {
            if ![AlertCode::Identity, AlertCode::StateMismatch].contains(&key.code()) {
                let derived = ClusterKey::of_node_alert(&AlertKey::Unknown(key.to_string()), 1);
                assert_eq!(derived, ClusterKey::of_node_alert(&key, 1));
            }
        }
    }
}
