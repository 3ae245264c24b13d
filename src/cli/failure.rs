//! The error type of all commands.

use super::cause::Cause;
use crate::client::{CallError, Fate, Symptom};
use crate::node::RunError;
use crate::node::logging::LogFormat;
use hyper::StatusCode;
use std::io;
use std::sync::OnceLock;

/// The name of the command that this process runs.
pub(crate) static COMMAND: OnceLock<String> = OnceLock::new();

/// A failed command.
#[derive(Debug)]
pub(crate) struct Failure {
    /// What the command attempted and why it failed. Not meant to be parsed.
    pub(crate) message: String,
    /// The node that has failed, if only one.
    pub(crate) address: Option<String>,
    pub(crate) exit_code: u8,
    pub(crate) cause: Option<Cause>,
    /// The status, if the failure is an HTTP response.
    pub(crate) http_status: Option<StatusCode>,
    /// A node's failure is the last line of its log, so it uses the log's format.
    pub(crate) log_format: LogFormat,
}

impl Failure {
    fn new(exit_code: u8, message: String) -> Self {
        Self {
            message,
            address: None,
            exit_code,
            cause: None,
            http_status: None,
            log_format: LogFormat::Text,
        }
    }

    /// Invalid data or settings, or an unexpected response.
    pub(crate) fn refused(message: String) -> Self {
        Self::new(1, message)
    }

    /// Like [`Failure::refused`], for what one node has done.
    pub(crate) fn at(address: &str, why: impl std::fmt::Display) -> Self {
        Self { address: Some(address.to_owned()), ..Self::refused(format!("{address}: {why}")) }
    }

    pub(crate) fn not_found(message: String) -> Self {
        Self::refused(message).with(Some(Cause::NotFound))
    }

    /// Invalid arguments.
    pub(crate) fn arguments(message: String) -> Self {
        Self::new(2, message)
    }

    /// A port cannot be bound.
    pub(crate) fn listen(message: String) -> Self {
        Self::new(3, message)
    }

    /// A task of the node or its disk has failed.
    pub(crate) fn dead(message: String) -> Self {
        Self::new(4, message)
    }

    /// The cluster responds, but has an alert, or differs from other nameservers.
    pub(crate) fn unhealthy(message: String) -> Self {
        Self::new(5, message)
    }

    /// Sets the cause, unless a more specific one is already set.
    pub(crate) fn with(mut self, cause: Option<Cause>) -> Self {
        self.cause = self.cause.or(cause);
        self
    }

    /// Marks a failure that came after a change was sent, and does not show what became of it.
    pub(crate) fn after_change(self) -> Self {
        let message = self.message + "; the change may have been applied";
        Self { message, cause: Some(Cause::OutcomeUnknown), ..self }
    }

    /// A command treats all other fates alike.
    pub(super) fn fate(&self) -> Fate {
        if self.cause == Some(Cause::OutcomeUnknown) { Fate::OutcomeUnknown } else { Fate::Refused }
    }

    /// Whether the address did not respond at all.
    pub(crate) fn is_unanswered(&self) -> bool {
        self.cause.is_some_and(Cause::is_unanswered)
    }

    pub(crate) fn advice(&self) -> Option<&'static str> {
        self.cause?.advice(COMMAND.get().map_or("", String::as_str))
    }

    /// Returns the stable error code used in JSON output.
    pub(super) fn code(&self) -> &'static str {
        match self.cause {
            Some(cause) => cause.code(),
            None if self.exit_code == 2 => "usage",
            None => "failed",
        }
    }
}

impl From<CallError> for Failure {
    fn from(CallError { address, message, fate, symptom }: CallError) -> Self {
        let (cause, http_status) = match symptom {
            Symptom::PortClosed => (Some(Cause::PortClosed), None),
            Symptom::Silence => (Some(Cause::Unreachable), None),
            Symptom::WrongPort => (Some(Cause::WrongPort), None),
            Symptom::Reply { http_status: status @ Some(StatusCode::UNAUTHORIZED), .. } => {
                (Some(Cause::TokenRequired), status)
            }
            Symptom::Reply { code, http_status } => (code.and_then(Cause::of), http_status),
        };
        let failure = Self { address: Some(address), cause, http_status, ..Self::refused(message) };
        // A node that reports an unknown outcome says so in its own words.
        if fate == Fate::OutcomeUnknown && cause != Some(Cause::OutcomeUnknown) {
            failure.after_change()
        } else {
            failure
        }
    }
}

impl From<RunError> for Failure {
    fn from(error: RunError) -> Self {
        let text = error.to_string();
        match error {
            RunError::Refused(_) => Self::refused(text),
            RunError::Listen(_) => Self::listen(text),
            RunError::Failed(_) | RunError::NeedsNewId(_) => Self::dead(text),
        }
    }
}

impl From<io::Error> for Failure {
    /// Only for output errors. Any other I/O error needs a message that describes the failed operation.
    fn from(error: io::Error) -> Self {
        let exit_code = if error.kind() == io::ErrorKind::BrokenPipe { 0 } else { 1 };
        Self::new(exit_code, format!("cannot print: {error}"))
    }
}
