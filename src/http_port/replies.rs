//! Large responses. They are built off the threads that serve lookups, and count against the node's budget for replies until
//! they are sent.

use super::error::ApiError;
use crate::node::RunningNode;
use crate::util::budget::{self, Charge, SMALL_BYTES};
use axum::Json;
use axum::body::{Body, HttpBody};
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::FutureExt;
use raft::util::spawn;
use serde::Serialize;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// A response is aborted if the client reads nothing for this long.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a response whose size is known in advance waits for the budget.
const BUDGET_WAIT: Duration = Duration::from_millis(2500);

/// Builds and encodes a document on a thread for reports.
pub(super) async fn json<T: Serialize>(build: impl FnOnce() -> T + Send + 'static) -> Response {
    let response = raft::util::report(|| Json(build()).into_response()).await;
    response.map_err(unserved).into_response()
}

/// Like [`json`], for a document that can be a large part of the state. It is charged before `encode` runs.
pub(super) async fn precharged_json(
    running: &RunningNode,
    bytes_max: usize,
    encode: impl FnOnce(&mut Vec<u8>) -> serde_json::Result<()> + Send + 'static,
) -> Result<Response, ApiError> {
    let charge = running.service.budgets().replies.charge_by(Instant::now() + BUDGET_WAIT, bytes_max).await;
    let mut charge = charge.ok_or_else(busy)?;
    // The work goes on if the client leaves, so it holds the charge.
    let encoded = raft::util::report(move || {
        let mut bytes = Vec::with_capacity(bytes_max);
        encode(&mut bytes)?;
        charge.shrink_to(bytes.len());
        Ok::<_, serde_json::Error>((Bytes::from(bytes.into_boxed_slice()), charge))
    });
    let (bytes, charge) = encoded.await.map_err(unserved)?.map_err(aborted)?;
    Ok(with_body([(header::CONTENT_TYPE, "application/json")].into_response(), bytes, charge))
}

/// Middleware that charges every large body that is not a stream.
pub(super) async fn charge(
    State(running): State<RunningNode>,
    response: Response,
) -> Result<Response, ApiError> {
    if response.body().size_hint().exact().is_none_or(|bytes| bytes <= SMALL_BYTES as u64) {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let bytes = axum::body::to_bytes(body, usize::MAX).await.map_err(aborted)?;
    let budget = &running.service.budgets().replies;
    // A body that waited would be in memory without a charge.
    let charge = tokio::task::unconstrained(Arc::clone(budget).charge(bytes.len()))
        .now_or_never()
        .ok_or_else(|| {
            budget.refuse();
            busy()
        })?;
    Ok(with_body(Response::from_parts(head, Body::empty()), bytes, charge))
}

fn with_body(mut response: Response, bytes: Bytes, charge: Charge) -> Response {
    response.headers_mut().insert(header::CONTENT_LENGTH, bytes.len().into());
    *response.body_mut() = in_pieces(budget::hold(bytes, charge));
    response
}

/// The server does not poll a body while the client is not reading. So a task owns the bytes, and passes on copies.
fn in_pieces(bytes: Bytes) -> Body {
    let (sender, mut pieces) = mpsc::channel(1);
    spawn(async move {
        for piece in bytes.chunks(SMALL_BYTES) {
            if sender.send_timeout(Bytes::copy_from_slice(piece), STALL_TIMEOUT).await.is_err() {
                return;
            }
        }
    });
    // A body that ends before its declared length closes the connection.
    Body::from_stream(futures_util::stream::poll_fn(move |context| {
        pieces.poll_recv(context).map(|piece| piece.map(Ok::<_, std::convert::Infallible>))
    }))
}

fn busy() -> ApiError {
    let why = "this node's unsent replies have reached unsentRepliesBytesMax; try again, or ask another node";
    ApiError::refused(StatusCode::SERVICE_UNAVAILABLE, why.to_owned())
}

fn unserved(error: io::Error) -> ApiError {
    if error.kind() != io::ErrorKind::ResourceBusy {
        return aborted(error);
    }
    let why = "too many lists and reports are waiting at this node; try again, or ask another node";
    ApiError::refused(StatusCode::SERVICE_UNAVAILABLE, why.to_owned())
}

fn aborted(error: impl std::fmt::Display) -> ApiError {
    ApiError::refused(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_client_releases_the_body() {
        let (guard, released) = tokio::sync::oneshot::channel::<()>();
        let begun = Instant::now();
        let _unread = in_pieces(budget::hold(vec![0; 3 * SMALL_BYTES].into(), guard));
        assert!(released.await.is_err());
        assert_eq!(begun.elapsed(), STALL_TIMEOUT);
    }
}
