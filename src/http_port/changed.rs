//! The response to a change.

use crate::api::CHANGED_HEADER;
use axum::Json;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use storage::Outcome;

/// Whether anything has changed, and the body. A header has the former, because some bodies are lists.
pub(super) struct Changed<T>(pub(super) bool, pub(super) T);

impl<T> Changed<T> {
    pub(super) fn by(outcome: &Outcome, body: T) -> Self {
        Self(*outcome == Outcome::Done { changed: true }, body)
    }
}

impl<T: Serialize> IntoResponse for Changed<T> {
    fn into_response(self) -> Response {
        ([(CHANGED_HEADER, self.0.to_string())], Json(self.1)).into_response()
    }
}
