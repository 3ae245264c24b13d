//! The alerts of a cluster: each cause once, however many nodes report it. `docs/runbooks/alerts.md` has the keys.

use super::node::NodeView;
use super::status::{ADOPTION, EVICTION_GUARD, NO_USERS, StatusView};
use raft::Alert;
use serde::{Deserialize, Serialize};

const STATE_MISMATCH: &str = "state-mismatch";

/// An alert of the cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AlertView {
    /// Names the cause; ends with a node's id if it concerns one node.
    pub key: String,
    /// What is wrong, and what to do.
    pub text: String,
    /// While an operator has acknowledged it: the seconds that are left of that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged_for_seconds: Option<u64>,
}

/// `POST /api/v1/alerts`: acknowledges an alert.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AcknowledgeRequest {
    /// Key of the alert.
    pub key: String,
    /// For how long; 0 takes an acknowledgement back.
    pub seconds: u64,
}

impl AlertView {
    /// Key: no node that answers has a leader.
    pub(crate) const NO_QUORUM: &str = "no-quorum";

    pub(crate) fn new(key: impl Into<String>, text: String) -> Self {
        Self { key: key.into(), text, acknowledged_for_seconds: None }
    }
}

/// All alerts, the gravest first. A key may come several times.
pub(super) fn find(nodes: &[NodeView]) -> Vec<AlertView> {
    let statuses = || nodes.iter().filter_map(|node| node.status.as_ref());
    let has_leader = statuses().any(|status| status.leader.is_some());
    let mut alerts = Vec::new();
    // A node that waits for its cluster has never had a leader, and a removed one cannot know.
    if !has_leader && statuses().any(|status| matches!(&*status.role, "voter" | "learner")) {
        let text = "no node knows a leader, so writes are refused: a majority of the voters must run and reach each \
                    other (`raft-namesrv docs lost-quorum`)";
        alerts.push(AlertView::new(AlertView::NO_QUORUM, text.to_owned()));
    }
    alerts.extend(nodes.iter().filter_map(|node| of_condition(node, has_leader)));
    // What the nodes say of lost contact only repeats those.
    let is_explained = !alerts.is_empty();
    for status in statuses() {
        let id = status.node_id;
        let said = |key, text: &str| AlertView::new(key, format!("node {id} reports: {text}"));
        let repeats = |key: &str| is_explained && [Alert::NO_LEADER, Alert::UNREACHED].contains(&key);
        let own = status.alerts.iter().filter(|alert| !repeats(&alert.key));
        alerts.extend(own.map(|alert| said(cluster_key(&alert.key, id), &alert.text)));
        // Builds of the first cluster version give one text, without keys.
        if status.known_version == 1 && status.alerts.is_empty() && !status.alert.is_empty() {
            alerts.push(said(format!("node-{id}"), &status.alert));
        }
    }
    for (number, a) in statuses().enumerate() {
        alerts.extend(
            statuses().skip(number + 1).flat_map(|b| [other_state(a, b), same_address(a, b)]).flatten(),
        );
    }
    alerts
}

/// The alert about a node that does not serve as it should.
fn of_condition(node: &NodeView, has_leader: bool) -> Option<AlertView> {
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
            format!("node {id} does not hear the leader, so its answers may be old: check the network"),
        ),
        Some(_) => return None,
    };
    Some(AlertView::new(format!("{key}-{id}"), text))
}

/// The key of a node's alert in the cluster: the same for all nodes that report one cause.
fn cluster_key(key: &str, reporter: u64) -> String {
    let about_another = key.rsplit_once(' ').and_then(|(kind, id)| Some((kind, id.parse().ok()?)));
    let key = match about_another.unwrap_or((key, reporter)) {
        (Alert::STATE_LIMIT | Alert::JOINT | Alert::UNREACHED | EVICTION_GUARD | ADOPTION | NO_USERS, _) => {
            key.to_owned()
        }
        (Alert::STATE_OF, _) => STATE_MISMATCH.to_owned(),
        (Alert::OWN_DIRECTORY | Alert::OUTDATED | Alert::DIRECTORY_OF | Alert::START_OF, id) => {
            format!("identity {id}")
        }
        (kind, id) => format!("{kind} {id}"),
    };
    key.replace(' ', "-")
}

fn other_state(a: &StatusView, b: &StatusView) -> Option<AlertView> {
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
