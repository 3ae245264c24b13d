//! Staleness handling in the JSON API.

use super::error::ApiError;
use crate::api::Freshness;
use crate::namesrv::service::Ready;
use crate::node::RunningNode;
use crate::node::status::Readiness;
use axum::extract::State;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use std::sync::Arc;
use std::time::Duration;
use storage::RouteInfo;
use tokio::time::Instant;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

impl Freshness {
    /// Returns the tables if they are fresh enough. The tables of a node that is not ready may be empty.
    pub(super) async fn table(&self, running: &RunningNode) -> Result<Arc<RouteInfo>, ApiError> {
        let ready = *running.service.ready().borrow();
        if !self.stale && matches!(ready, Ready::No | Ready::Behind) {
            let message = format!("this node is not ready: {}", Readiness::of(running).reason);
            return Err(ApiError::refused(StatusCode::SERVICE_UNAVAILABLE, message));
        }
        if self.linearizable {
            running.node.read_barrier(Instant::now() + BARRIER_TIMEOUT).await.map_err(|error| {
                ApiError::of_read(&error).with_message(format!(
                    "this node may lack acknowledged changes (`--stale` accepts that): {error}"
                ))
            })?;
        }
        Ok(running.node.table())
    }
}

/// Marks every response as stale while the node may be missing acknowledged writes.
pub(super) async fn mark_stale(State(node): State<raft::Node>, mut response: Response) -> Response {
    if !node.is_current() {
        response.headers_mut().insert("x-stale", HeaderValue::from_static("true"));
    }
    response
}
