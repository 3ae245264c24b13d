//! Positions in the log's files, and the record of a truncated torn tail.

use crate::LogId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A byte position in the log's files. Ordered by segment, then offset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogPlace {
    /// Segment number, starting at 1.
    pub segment: u64,
    /// Byte offset in the segment file.
    pub offset: u64,
}

impl fmt::Display for LogPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "segment {} offset {}", self.segment, self.offset)
    }
}

/// A torn tail that was truncated when the log was opened. A torn tail is left when a power loss or a kill
/// interrupts a write. None of it was acknowledged, unless the disk lied about a sync.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TruncatedTail {
    /// Where the log was truncated.
    pub place: LogPlace,
    /// Number of bytes removed.
    pub bytes: u64,
    /// The last entry that was kept.
    pub last: Option<LogId>,
    /// Name of the file in the log directory that holds a copy of the removed bytes.
    pub copy: String,
}
