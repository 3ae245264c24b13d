//! The information that a node sends about itself in a handshake.

use crate::api::PeerCredentials;
use crate::local::LocalNode;
use serde::{Deserialize, Serialize};
use std::sync::atomic::Ordering;
use storage::access::AccessPolicy;
use storage::{ClusterVersion, LogId, Vote};

/// The id of a caller that has none yet, and only wants an [introduction](super::introduction). No member has it.
pub(super) const NAMELESS: u64 = 0;
/// Capability: the node switches to TLS after the handshake.
pub(crate) const ENCRYPTS: u64 = 2;
/// State: the node has no leader. A vote alone does not show that, because it outlasts the leader's majority.
const LEADERLESS: u64 = 16;
/// The bits of [`NodeInfo::capabilities`] that have the hash.
const ACCESS_BITS: u64 = u64::MAX << 24;

/// A node's identity, capabilities and Raft state at the time of a handshake.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeInfo {
    /// `None` before bootstrap.
    pub(crate) cluster_id: Option<u128>,
    pub(crate) node_id: u64,
    pub(crate) directory_id: u128,
    /// From the lowest byte up: the flags, the [`NodeInfo::offered_version`], the [`NodeInfo::known_version`], and five
    /// bytes of a hash of the node's access settings. The flags 1, 4 and 8 are spent: nodes of 0.2.0 always set them.
    pub(crate) capabilities: u64,
    pub(crate) vote: Option<Vote>,
    /// The last entry in the node's log.
    pub(crate) last: Option<LogId>,
    /// The log ID of the node's latest committed membership.
    pub(crate) members_at: Option<LogId>,
    /// The node truncated an unsynced log tail at startup, and has not caught up since.
    pub(crate) tail_truncated: bool,
}

impl NodeInfo {
    /// Returns this node's current info.
    pub(crate) fn of(local: &LocalNode) -> Self {
        let log = local.log.state();
        let leaderless = if local.has_leader.load(Ordering::Relaxed) { 0 } else { LEADERLESS };
        Self {
            cluster_id: local.directory.cluster_id(),
            node_id: local.id(),
            directory_id: local.directory_id,
            capabilities: capabilities(local.options.offered_version(), local.options.known_version)
                | access_hash(&local.options.upgrade.access)
                | encrypts(&local.options.credentials.load())
                | leaderless,
            vote: log.vote,
            last: log.last,
            members_at: local.members.load().committed.at,
            tail_truncated: local.directory.truncated_tail().is_some(),
        }
    }

    /// Returns the info of a [`NAMELESS`] caller.
    pub(super) fn nameless(credentials: &PeerCredentials) -> Self {
        Self {
            cluster_id: None,
            node_id: NAMELESS,
            directory_id: 0,
            capabilities: capabilities(ClusterVersion::KNOWN, ClusterVersion::KNOWN)
                | encrypts(credentials)
                | LEADERLESS,
            vote: None,
            last: None,
            members_at: None,
            tail_truncated: false,
        }
    }

    /// The highest version to which the node lets the cluster rise.
    pub(crate) fn offered_version(&self) -> ClusterVersion {
        let [_, offered, ..] = self.capabilities.to_le_bytes();
        ClusterVersion(offered)
    }

    /// The highest cluster version that the node supports. A node that [is too old](Self::is_too_old) sends only what it
    /// offers.
    pub(crate) fn known_version(&self) -> ClusterVersion {
        let [_, offered, known, ..] = self.capabilities.to_le_bytes();
        ClusterVersion(offered.max(known))
    }

    /// Whether the node has these access settings of its own.
    pub(crate) fn has_access(&self, access: &AccessPolicy) -> bool {
        self.capabilities & ACCESS_BITS == access_hash(access)
    }

    /// The leader that the node follows or is, if that has a majority.
    pub(crate) fn leader(&self) -> Option<u64> {
        self.vote.filter(|vote| vote.committed && self.capabilities & LEADERLESS == 0).map(|vote| vote.node)
    }

    /// Whether the node's build is too old to run beside this one.
    pub(crate) fn is_too_old(&self) -> bool {
        self.known_version() < ClusterVersion::OLDEST_PEER
    }
}

fn access_hash(access: &AccessPolicy) -> u64 {
    let text = access.properties().map(|(_, value)| value).join(" ");
    twox_hash::XxHash3_64::oneshot(text.as_bytes()) & ACCESS_BITS
}

fn encrypts(credentials: &PeerCredentials) -> u64 {
    credentials.tls_after_proof().map_or(0, |_| ENCRYPTS)
}

fn capabilities(offered: ClusterVersion, known: ClusterVersion) -> u64 {
    u32::from_le_bytes([0, offered.0, known.0, 0]).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::handshake::fuzzing::info;

    #[test]
    fn capabilities_keep_their_bits() {
        let capabilities = capabilities(ClusterVersion::NINTH, ClusterVersion::TENTH) | ENCRYPTS;
        assert_eq!(capabilities, 0x0a_0902);
        let versions = |capabilities| {
            let info = NodeInfo { capabilities, ..info(1) };
            (info.offered_version().0, info.known_version().0)
        };
        assert_eq!([versions(capabilities), versions(0x090f)], [(9, 10), (9, 9)]);
        let is_too_old = |capabilities| NodeInfo { capabilities, ..info(1) }.is_too_old();
        assert_eq!([capabilities, 0x090f].map(is_too_old), [false, true]);
    }
}
