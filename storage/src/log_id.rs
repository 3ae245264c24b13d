//! Log ids and votes, the Raft state that must survive a crash.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Identifies a log entry. Ordered by term, then index.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogId {
    /// Term of the leader that wrote the entry.
    pub term: u64,
    /// Zero-based index of the entry.
    pub index: u64,
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.term, self.index)
    }
}

/// This node's most recent vote.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The term of the vote.
    pub term: u64,
    /// The node voted for.
    pub node: u64,
    /// Whether a quorum granted the vote, making `node` the leader of the term.
    pub committed: bool,
}
