//! Cluster alerts, deduplicated across the nodes that report them. `docs/runbooks/alerts.md` lists the keys.

use super::cluster::NodeView;
use super::status::StatusView;
use raft::{AlertKey, NodeId};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;
use std::fmt;

const STATE_MISMATCH: &str = "state-mismatch";

/// An alert of the cluster.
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

/// The key of a cluster alert, encoded as `code` or `code-node`. All nodes that report one cause have the same key.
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
            | AlertKey::NoUsers => (key.name().to_owned(), None),
            AlertKey::StateOf(_) => (STATE_MISMATCH.to_owned(), None),
            AlertKey::OwnDirectory
            | AlertKey::Fenced
            | AlertKey::DirectoryOf(_)
            | AlertKey::IncarnationOf(_) => ("identity".to_owned(), node),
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
    /// The key of the alert that no reachable node has a leader.
    pub(crate) const NO_QUORUM: &str = "no-quorum";

    pub(crate) fn new(key: impl Into<String>, text: String) -> Self {
        Self { key: key.into(), text, acknowledged_for_seconds: None }
    }
}

/// Returns all alerts, most severe first. Keys may repeat.
pub(super) fn find(nodes: &[NodeView]) -> Vec<AlertView> {
    let statuses = || nodes.iter().filter_map(|node| node.status.as_ref());
    let has_leader = statuses().any(|status| status.leader.is_some());
    let mut alerts = Vec::new();
    // A waiting node has never had a leader, and a removed node cannot know.
    if !has_leader && statuses().any(|status| matches!(&*status.role, "voter" | "learner")) {
        let text = "no node knows a leader, so writes are refused: a majority of the voters must run and reach each \
                    other (`raft-namesrv docs lost-quorum`)";
        alerts.push(AlertView::new(AlertView::NO_QUORUM, text.to_owned()));
    }
    alerts.extend(nodes.iter().filter_map(|node| health_alert(node, has_leader)));
    // The nodes' own alerts about lost contact would only repeat the ones above.
    let is_explained = !alerts.is_empty();
    for status in statuses() {
        let id = status.node_id;
        let said = |key, text: &str| AlertView::new(key, format!("node {id} reports: {text}"));
        for alert in &status.alerts {
            let key = AlertKey::decode(&alert.key);
            if !(is_explained && matches!(key, AlertKey::NoLeader | AlertKey::Unreached)) {
                alerts.push(said(ClusterKey::of_node_alert(&key, id).to_string(), &alert.text));
            }
        }
        // Builds that know only cluster version 1 report a single text without keys.
        if status.known_version == 1 && status.alerts.is_empty() && !status.alert.is_empty() {
            alerts.push(said(format!("node-{id}"), &status.alert));
        }
    }
    for (number, a) in statuses().enumerate() {
        alerts.extend(
            statuses().skip(number + 1).flat_map(|b| [state_mismatch(a, b), same_address(a, b)]).flatten(),
        );
    }
    alerts
}

/// The alert for a node that is unreachable, not ready or stale.
fn health_alert(node: &NodeView, has_leader: bool) -> Option<AlertView> {
    let id = node.id;
    let (key, text) = match &node.status {
        None => {
            let why = node.error.as_deref().unwrap_or("its address is unknown");
            (
                "unreachable",
                format!("node {id} is unreachable ({why}). Start it, or replace it if it is lost"),
            )
        }
        Some(status) if !status.ready && status.drained => {
            let http = status.http_address.as_deref().unwrap_or("HOST:PORT");
            (
                "drained",
                format!("node {id} is drained or stopping. To undo: raft-namesrv drain --undo --http {http}"),
            )
        }
        Some(status) if !status.ready => {
            ("not-ready", format!("node {id} is not ready: {}", status.not_ready_because))
        }
        Some(status) if status.stale && has_leader => (
            "stale",
            format!(
                "node {id} has lost contact with the leader, so its responses may be stale: check the network"
            ),
        ),
        Some(_) => return None,
    };
    Some(AlertView::new(format!("{key}-{id}"), text))
}

fn state_mismatch(a: &StatusView, b: &StatusView) -> Option<AlertView> {
    let revision = a.revision.filter(|_| a.revision == b.revision)?;
    let text = format!(
        "the tables of nodes {} and {} differ at revision {revision}: keep both data directories, and replace the node \
         that disagrees with the majority",
        a.node_id, b.node_id
    );
    (a.state_hash.as_ref()? != b.state_hash.as_ref()?).then(|| AlertView::new(STATE_MISMATCH, text))
}

fn same_address(a: &StatusView, b: &StatusView) -> Option<AlertView> {
    let address = a.client_address.as_ref().filter(|_| a.client_address == b.client_address)?;
    let text = format!(
        "nodes {} and {} both publish {address} for clients: give each its own advertiseAddress",
        a.node_id, b.node_id
    );
    Some(AlertView::new("same-address", text))
}
