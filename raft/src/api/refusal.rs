//! Typed failures of requests that only the leader can execute.

use super::{MemberChange, NodeId, ProposeError};

/// Why a request was not executed. Only [`Refusal::NotCaughtUp`] keeps its type between nodes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The learner is too far behind to be promoted. A later attempt may succeed.
    #[error("node {0} {text}: try again later", text = MemberChange::NOT_CAUGHT_UP)]
    NotCaughtUp(NodeId),
    /// This node is shutting down.
    #[error("the node is stopping")]
    Stopping,
    /// Any other cause, for display only.
    #[error("{0}")]
    Other(String),
}

/// A [`ProposeError`] that keeps the cause of a refusal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestError {
    /// The request was not executed and never will be.
    Refused(Refusal),
    /// The request may have been executed, or may be executed later.
    Unknown(String),
}

impl From<RequestError> for ProposeError {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Refused(refusal) => Self::Refused(refusal.to_string()),
            RequestError::Unknown(reason) => Self::Unknown(reason),
        }
    }
}
