//! What an operator must know while it lasts.

/// An alert of this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alert {
    /// The same as long as the cause is. It ends with a node's id when the alert is about another node.
    pub key: String,
    /// What is wrong, and what to do.
    pub text: String,
}

impl Alert {
    /// Key: this node has no leader with a majority.
    pub const NO_LEADER: &str = "no leader";
    /// Key: this node leads, and members do not answer it.
    pub const UNREACHED: &str = "unreached";
    /// Key: the tables near their limit.
    pub const STATE_LIMIT: &str = "state limit";
    /// Key: a change of voters is half done.
    pub const JOINT: &str = "joint configuration";
    /// Key: this node's data directory is not the one that the membership names.
    pub const OWN_DIRECTORY: &str = "directory";
    /// Key: this node's data directory may not take part in Raft any more.
    pub const OUTDATED: &str = "outdated directory";
    /// Key, before an id: a process has another data directory than the member that it says it is.
    pub const DIRECTORY_OF: &str = "directory of node";
    /// Key, before an id: a process runs on a copy of a member's data directory.
    pub const START_OF: &str = "start of node";
    /// Key, before an id: the tables of that node differ from those of this one.
    pub const STATE_OF: &str = "state of";

    pub(crate) fn new(key: &str, text: String) -> Self {
        Self { key: key.to_owned(), text }
    }
}
