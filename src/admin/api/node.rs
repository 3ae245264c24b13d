//! One node in the view of the cluster.

use super::members::MemberView;
use super::status::StatusView;
use serde::{Deserialize, Serialize};

/// A node with its status, or with the reason why there is none.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeView {
    /// Node id.
    pub id: u64,
    /// Whether the membership has it as a voter.
    pub voter: bool,
    /// Where clients reach it, once it has published that.
    pub client_address: Option<String>,
    /// Where operators reach it, once it has published that.
    pub http_address: Option<String>,
    /// Where the other nodes reach it; `None` for a node that is no member.
    pub peer_address: Option<String>,
    /// Why it gave no status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// What it says of itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<StatusView>,
}

impl NodeView {
    /// The node that gave this status and all members that it knows, by id. The others have no status yet.
    pub(crate) fn all_known_to(status: StatusView) -> Vec<Self> {
        let view = |member: &MemberView| Self {
            id: member.id,
            voter: member.voter,
            peer_address: Some(member.address.clone()),
            ..Self::default()
        };
        let mut nodes: Vec<Self> = status.members.iter().map(view).collect();
        Self::add(&mut nodes, status);
        nodes
    }

    /// Gives a status to its node, unless that has one; adds the node if it is not among these.
    pub(crate) fn add(nodes: &mut Vec<Self>, status: StatusView) {
        if nodes.iter().all(|node| node.id != status.node_id) {
            nodes.push(Self { id: status.node_id, ..Self::default() });
        }
        nodes.sort_by_key(|node| node.id);
        if let Some(node) = nodes.iter_mut().find(|node| node.id == status.node_id && node.status.is_none()) {
            node.answered(status);
        }
    }

    /// Takes the node's answer. Its own addresses are newer than those that it has published.
    pub(crate) fn answered(&mut self, status: StatusView) {
        self.client_address = status.client_address.clone().or(self.client_address.take());
        self.http_address = status.http_address.clone().or(self.http_address.take());
        (self.error, self.status) = (None, Some(status));
    }
}
