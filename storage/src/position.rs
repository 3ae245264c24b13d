//! Positions of commands in the log.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The position of a command: the index of its log entry and its number within that entry.
///
/// Positions are totally ordered by the log. The position of the command that created or last changed a
/// broker's registration is that broker's *incarnation*.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// Index of the log entry; the first entry of a cluster has index 0.
    pub index: u64,
    /// Zero-based number of the command within its entry.
    pub number: u32,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.index, self.number)
    }
}

/// The position of the command being applied, together with the term of its entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct At {
    /// Term of the leader that wrote the entry.
    pub term: u64,
    /// Index of the entry.
    pub index: u64,
    /// Number of the command within the entry.
    pub number: u32,
}

impl At {
    /// Returns the position without the term.
    #[must_use]
    pub fn position(self) -> Position {
        Position { index: self.index, number: self.number }
    }
}
