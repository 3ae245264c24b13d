//! The members of the Raft group.

use raft::{Member, MemberChange, MemberStatus};
use serde::{Deserialize, Serialize};

/// A member of the Raft group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberView {
    /// Node id.
    pub id: u64,
    /// Peer address.
    pub address: String,
    /// The member's data directory id, in hex.
    #[serde(default)]
    pub directory_id: String,
    /// Whether the member is a voter.
    pub voter: bool,
    /// Whether this node has a working connection to the member.
    pub reachable: bool,
    /// The newest cluster version that the member supports. Set only on the leader, while the member is
    /// reachable.
    #[serde(default)]
    pub known_version: Option<u8>,
    /// Index of the last entry known to be replicated to the member. Set only on the leader.
    pub matched_index: Option<u64>,
}

/// `POST /api/v1/members`: one membership change. Responds with the members once the change is complete.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "change", deny_unknown_fields)]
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
    },
}

impl From<MemberChangeRequest> for MemberChange {
    fn from(request: MemberChangeRequest) -> Self {
        match request {
            MemberChangeRequest::Add { id, address } => Self::AddLearner(Member { id, address }),
            MemberChangeRequest::Promote { id } => Self::Promote(id),
            MemberChangeRequest::Remove { id } => Self::Remove(id),
            MemberChangeRequest::Update { id, address } => Self::UpdateAddress(Member { id, address }),
            MemberChangeRequest::Replace { old, id, address } => {
                Self::Replace { old, new: Member { id, address } }
            }
        }
    }
}

impl MemberView {
    /// Builds the view of a member.
    #[must_use]
    pub fn new(member: &MemberStatus) -> Self {
        Self {
            id: member.member.id,
            address: member.member.address.clone(),
            directory_id: format!("{:032x}", member.directory_id),
            voter: member.voter,
            reachable: member.reachable,
            known_version: member.known_version.map(|version| version.0),
            matched_index: member.matched.map(|id| id.index),
        }
    }
}
