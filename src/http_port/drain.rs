//! `/api/v1/drain`: drains this node, and undoes that.

use super::authorize::Operator;
use super::changed::Changed;
use crate::api::{DrainRequest, StatusView};
use crate::node::RunningNode;
use axum::extract::{ConnectInfo, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use raft::util::spawn;
use std::net::SocketAddr;

/// `POST /api/v1/drain`: responds with the status once leadership has moved and the clients are disconnected.
pub(super) async fn begin(
    State(running): State<RunningNode>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    Extension(operator): Extension<Operator>,
    Json(DrainRequest { force }): Json<DrainRequest>,
) -> Result<Changed<StatusView>, (StatusCode, String)> {
    tracing::info!(%peer, force, "asked to drain this node");
    // Spawned, so that the drain completes even if the caller disconnects.
    let (node, was_drained) = (running.clone(), running.server.is_drained());
    let drained = spawn(async move { node.drain(force, operator.0).await });
    let drained = drained.await.unwrap_or_else(|error| Err(error.to_string()));
    drained.map_err(|why| (StatusCode::CONFLICT, why + "\n"))?;
    Ok(Changed(!was_drained, running.status(false).await))
}

/// `DELETE /api/v1/drain`: accepts clients again.
pub(super) async fn end(
    State(running): State<RunningNode>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    Extension(operator): Extension<Operator>,
) -> Changed<StatusView> {
    tracing::info!(%peer, "asked to undo the drain");
    let was_drained = running.server.is_drained();
    running.undrain(operator.0).await;
    Changed(was_drained, running.status(false).await)
}
