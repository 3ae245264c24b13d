//! Operations on the nodes: changes of the members, transfers of leadership, and drains.

use raft::{Member, MemberChange, NodeId};
use serde::{Deserialize, Serialize};
use std::ops::Not;

/// One membership change. `address` is a peer address, and a new ID must never have been used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "change", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MemberChange"))]
pub enum MemberChangeRequest {
    /// Add a waiting node as a learner.
    Add {
        /// The new node's id, which must never have been used.
        id: u64,
        /// `host:port` of the new node's peer port.
        address: String,
    },
    /// Promote a caught-up learner to voter.
    Promote {
        /// The learner's id.
        id: u64,
    },
    /// Remove a member.
    Remove {
        /// The member's id.
        id: u64,
        /// Retire a working node although the cluster or a broker needs it.
        #[serde(default, skip_serializing_if = "Not::not")]
        force: bool,
        /// Only check the change.
        #[serde(default, skip_serializing_if = "Not::not")]
        dry_run: bool,
    },
    /// Change a member's address.
    Update {
        /// The member's id.
        id: u64,
        /// `host:port` of the member's peer port.
        address: String,
    },
    /// Add a node and remove a dead one.
    Replace {
        /// The dead node.
        old: u64,
        /// The successor's id, which must never have been used.
        id: u64,
        /// `host:port` of the successor's peer port.
        address: String,
        /// Retire a working node although the cluster or a broker needs it.
        #[serde(default, skip_serializing_if = "Not::not")]
        force: bool,
        /// Only check the change.
        #[serde(default, skip_serializing_if = "Not::not")]
        dry_run: bool,
    },
}

impl From<MemberChangeRequest> for MemberChange {
    fn from(request: MemberChangeRequest) -> Self {
        match request {
            MemberChangeRequest::Add { id, address } => Self::AddLearner(Member { id, address }),
            MemberChangeRequest::Promote { id } => Self::Promote(id),
            MemberChangeRequest::Remove { id, .. } => Self::Remove(id),
            MemberChangeRequest::Update { id, address } => Self::UpdateAddress(Member { id, address }),
            MemberChangeRequest::Replace { old, id, address, .. } => {
                Self::Replace { old, new: Member { id, address } }
            }
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct TransferRequest {
    /// The new leader's ID; by default, any voter.
    pub(crate) to: Option<NodeId>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct TransferResponse {
    /// The new leader's ID.
    pub(crate) leader: NodeId,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct DrainRequest {
    /// Drain even if no other node is ready.
    #[serde(default)]
    pub(crate) force: bool,
}
