//! Error responses of the JSON API.

use crate::api::routes;
use crate::remoting::error_code::{ErrorCode, HTTP_HEADER};
use axum::Json;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use raft::{ReadError, RequestError};
use serde_json::json;

/// An error response: one line of text, with its code in a header.
#[derive(Debug)]
pub(crate) struct ApiError {
    pub(crate) status: StatusCode,
    pub(crate) code: ErrorCode,
    pub(crate) message: String,
}

impl ApiError {
    /// Returns the error for a request that was rejected without changing anything.
    pub(super) fn refused(status: StatusCode, message: String) -> Self {
        Self { status, code: ErrorCode::Refused, message }
    }

    pub(super) fn of_write(error: &RequestError) -> Self {
        Self { status: StatusCode::CONFLICT, code: ErrorCode::of_write(error), message: error.to_string() }
    }

    pub(super) fn of_read(error: &ReadError) -> Self {
        Self {
            status: StatusCode::SERVICE_UNAVAILABLE,
            code: ErrorCode::of_read(error),
            message: error.to_string(),
        }
    }

    /// Gives a refusal its own code if what the request is about does not exist.
    pub(super) fn not_found_unless(self, exists: bool) -> Self {
        if self.code == ErrorCode::Refused && !exists {
            Self { code: ErrorCode::NotFound, ..self }
        } else {
            self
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

/// Responds to a path that no route has.
pub(super) async fn not_found(uri: Uri) -> Response {
    routing_error(
        StatusCode::NOT_FOUND,
        ErrorCode::NotFound.as_str(),
        &format!("unknown path {}", uri.path()),
    )
}

/// Responds to a method that a route does not accept. The router adds the `Allow` header.
pub(super) async fn method_not_allowed(method: Method, uri: Uri) -> Response {
    let what = format!("{} does not accept {method}", uri.path());
    routing_error(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", &what)
}

/// The fields have the same names as in a command's JSON error.
fn routing_error(status: StatusCode, code: &str, what: &str) -> Response {
    let error = format!("{what}; GET {} lists the routes", routes::API.route.path);
    (status, Json(json!({"code": code, "error": error}))).into_response()
}
