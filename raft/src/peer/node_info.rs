//! What a node states of itself in a handshake.

use crate::local::LocalNode;
use serde::{Deserialize, Serialize};
use storage::{ClusterVersion, LogId, Vote};

/// The node counts the starts of its data directory, and says more after the handshake
/// ([`super::start_exchange`]) to a node that does so too.
pub(crate) const COUNTS_STARTS: u64 = 1;
/// The node goes on with TLS after the handshake, with a node that does so too.
pub(crate) const ENCRYPTS: u64 = 2;
/// Bits 8 to 15 of [`NodeInfo::capabilities`] hold the newest cluster version that the node knows, 0 for the first: so a
/// node of a build that announces none knows that one. The other bits are what it can do beyond the protocol's base.
const KNOWN_VERSION_SHIFT: u32 = 8;

/// What a node states of itself in a handshake.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeInfo {
    /// Its cluster; `None` before the bootstrap.
    pub(crate) cluster_id: Option<u128>,
    /// Its id.
    pub(crate) node_id: u64,
    /// Its data directory.
    pub(crate) directory_id: u128,
    /// What it can do beyond the base; and what [`NodeInfo::known_version`] gives.
    pub(crate) capabilities: u64,
    /// Its vote.
    pub(crate) vote: Option<Vote>,
    /// Last entry of its log.
    pub(crate) last: Option<LogId>,
    /// Log id of its newest committed membership.
    pub(crate) members_at: Option<LogId>,
    /// Its log had an unsynced tail that was truncated at its start, and it has not caught up since.
    pub(crate) tail_truncated: bool,
}

impl NodeInfo {
    /// This node's, as of now.
    pub(crate) fn of(local: &LocalNode) -> Self {
        let log = local.log.state();
        Self {
            cluster_id: local.directory.cluster_id(),
            node_id: local.id(),
            directory_id: local.directory_id,
            capabilities: capabilities(local.options.known_version) | counts_starts(local) | encrypts(local),
            vote: log.vote,
            last: log.last,
            members_at: local.members.load().committed.at,
            tail_truncated: local.directory.truncated_tail().is_some(),
        }
    }

    /// The newest cluster version that the node knows.
    pub(crate) fn known_version(&self) -> ClusterVersion {
        let [_, version, ..] = self.capabilities.to_le_bytes();
        ClusterVersion(version).max(ClusterVersion::FIRST)
    }
}

fn counts_starts(local: &LocalNode) -> u64 {
    if local.starts.own().is_some() { COUNTS_STARTS } else { 0 }
}

fn encrypts(local: &LocalNode) -> u64 {
    local.options.credentials.load().tls_after_proof().map_or(0, |_| ENCRYPTS)
}

fn capabilities(known: ClusterVersion) -> u64 {
    let version = if known > ClusterVersion::FIRST { known.0 } else { 0 };
    u64::from(version) << KNOWN_VERSION_SHIFT
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::handshake::fuzzing::info;

    #[test]
    fn a_node_that_announces_no_version_knows_the_first() {
        let of = |capabilities| NodeInfo { capabilities, ..info(1) }.known_version().0;
        assert_eq!([of(0), of(0xff), of(1 << 16), of(0x0301)], [1, 1, 1, 3]);
        for known in 1..=u8::MAX {
            assert_eq!(of(capabilities(ClusterVersion(known)) | 1), known);
        }
        assert_eq!(capabilities(ClusterVersion::FIRST), 0, "as builds before it announce");
    }
}
