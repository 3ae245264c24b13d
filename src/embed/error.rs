//! Errors returned by the embedding API.

use crate::client::{CallError, Fate};
use crate::node::RunError;

/// Why an embedded node failed to start, stopped, or cannot serve a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The settings, the credentials, the data directory or an argument are invalid.
    #[error("{0}")]
    Invalid(String),
    /// A port cannot be used.
    #[error("cannot listen: {0}")]
    Listen(String),
    /// The disk or consensus failed, and the node has stopped. Start it again.
    #[error("{0}")]
    Failed(String),
    /// The node cannot serve the request right now. Retry, or try another node.
    #[error("the node cannot answer: {0}")]
    Unavailable(String),
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
    /// A watch cannot continue without a gap, because the history was compacted or the cluster was restored
    /// or replaced.
    #[error(
        "the changes after revision {0} are not available; read the state again, and watch from its revision"
    )]
    Compacted(u64),
    /// The request was refused, and nothing has changed.
    #[error("refused: {0}")]
    Refused(String),
    /// The change may have been applied, or may be applied later.
    #[error("{0}; the change may have been applied, so check before you repeat it")]
    OutcomeUnknown(String),
    /// What was awaited has not happened in time.
    #[error("{0}")]
    #[non_exhaustive]
    TimedOut(String),
    /// The node is no longer a member, and never will be again. For a client, that holds for all of its nodes.
    #[error("the node was removed from the cluster; use another member")]
    Removed,
}

impl From<RunError> for Error {
    fn from(error: RunError) -> Self {
        match error {
            RunError::Refused(why) => Self::Invalid(why),
            RunError::Listen(why) => Self::Listen(why),
            RunError::Failed(why) | RunError::NeedsNewId(why) => Self::Failed(why),
        }
    }
}

impl From<CallError> for Error {
    fn from(error: CallError) -> Self {
        match error.fate {
            Fate::NotSent | Fate::Unavailable => Self::Unavailable(error.message),
            Fate::Refused => Self::Refused(error.message),
            Fate::OutcomeUnknown => Self::OutcomeUnknown(error.message),
        }
    }
}
