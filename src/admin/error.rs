//! Error responses of the JSON API.

use crate::remoting::error_code::{ErrorCode, HTTP_HEADER};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use raft::{Node, ProposeError, ReadError};

/// An error response: one line of text, with its code in a header.
#[derive(Debug)]
pub(super) struct ApiError {
    status: StatusCode,
    code: ErrorCode,
    pub(super) message: String,
}

impl ApiError {
    /// Returns the error for a request that was rejected without changing anything.
    pub(super) fn refused(status: StatusCode, message: String) -> Self {
        Self { status, code: ErrorCode::Refused, message }
    }

    pub(super) fn of_write(error: &ProposeError, node: &Node) -> Self {
        Self {
            status: StatusCode::CONFLICT,
            code: ErrorCode::of_write(error, node),
            message: error.to_string(),
        }
    }

    pub(super) fn of_read(error: &ReadError) -> Self {
        Self {
            status: StatusCode::SERVICE_UNAVAILABLE,
            code: ErrorCode::of_read(error),
            message: error.to_string(),
        }
    }

    pub(super) fn with_message(self, message: String) -> Self {
        Self { message, ..self }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        (self.status, [(HTTP_HEADER, self.code.as_str())], self.message + "\n").into_response()
    }
}
