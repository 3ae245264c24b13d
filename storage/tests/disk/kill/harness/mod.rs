//! A writer that prints the history of its calls, and a checker that compares the disk with that history.
//!
//! The writer prints each operation before calling the log (`try`), and each acknowledgment (`ok`). After a
//! crash, the disk must reflect a prefix of the attempted operations that includes all acknowledged ones. The
//! last operation may be partially applied only if it is an append.

pub mod check;
mod content;
pub mod history;
pub mod model;
pub mod write;

/// The stores to write to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stores {
    pub snapshots: bool,
    /// The log, including the vote.
    pub log: bool,
}

impl Default for Stores {
    fn default() -> Self {
        Self { snapshots: true, log: true }
    }
}

impl Stores {
    /// Selects a single store by name.
    #[must_use]
    pub fn only(name: &str) -> Option<Self> {
        match name {
            "snapshots" => Some(Self { snapshots: true, log: false }),
            "log" => Some(Self { snapshots: false, log: true }),
            _ => None,
        }
    }
}
