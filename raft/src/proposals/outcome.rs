//! The result of a request that only the leader can execute.

use crate::api::{Refusal, RequestError};

/// The result of a command, membership change, leadership transfer or read barrier. Failures carry a reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ProposalOutcome<T> {
    /// The request was executed.
    Done(T),
    /// The request was not executed and never will be.
    Refused(Refusal),
    /// The request was not executed because the node is not the leader or is unreachable. Safe to retry.
    NotLeader(String),
    /// The request may have been executed, or may be executed later.
    Unknown(String),
}

impl<T> ProposalOutcome<T> {
    /// Creates a refusal whose cause no caller needs to tell apart.
    pub(crate) fn refused(reason: impl Into<String>) -> Self {
        Self::Refused(Refusal::Other(reason.into()))
    }

    /// Maps the value of `Done`.
    pub(crate) fn map<U>(self, convert: impl FnOnce(T) -> U) -> ProposalOutcome<U> {
        match self {
            Self::Done(value) => ProposalOutcome::Done(convert(value)),
            Self::Refused(reason) => ProposalOutcome::Refused(reason),
            Self::NotLeader(reason) => ProposalOutcome::NotLeader(reason),
            Self::Unknown(reason) => ProposalOutcome::Unknown(reason),
        }
    }

    /// Converts to a result. A missing leader is reported as a refusal.
    pub(crate) fn into_result(self) -> Result<T, RequestError> {
        match self {
            Self::Done(value) => Ok(value),
            Self::Refused(refusal) => Err(RequestError::Refused(refusal)),
            Self::NotLeader(reason) => Err(RequestError::Refused(Refusal::NoLeader(reason))),
            Self::Unknown(reason) => Err(RequestError::Unknown(reason)),
        }
    }
}
