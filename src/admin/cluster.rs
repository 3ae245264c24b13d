//! The endpoints for the cluster view and for acknowledging alerts.

use super::api::{AcknowledgeRequest, AlertView, ClusterView, NodeView, StatusView};
use super::authorize::Operator;
use super::error::ApiError;
use super::member_status;
use crate::limits::ACKNOWLEDGED_DAYS_MAX;
use crate::node::RunningNode;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use futures_util::future::join_all;
use serde::Deserialize;
use std::time::Duration;
use storage::command::AcknowledgeAlert;
use storage::limits::NAME_BYTES_MAX;
use storage::{Change, Command};
use tokio::time::Instant;

/// Default timeout for the members' responses.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(1500);
/// The maximum timeout that a request may specify.
const RESPONSE_TIMEOUT_MAX: Duration = Duration::from_secs(30);
/// Timeout for proposing an acknowledgment.
const PROPOSAL_TIMEOUT: Duration = Duration::from_millis(2500);

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ClusterQuery {
    #[serde(default)]
    hash: bool,
    timeout_ms: Option<u64>,
}

/// Queries all members concurrently. Works without a leader.
pub(super) async fn show(
    State(running): State<RunningNode>,
    Query(query): Query<ClusterQuery>,
) -> Json<ClusterView> {
    let mut nodes = NodeView::all_known_to(StatusView::of(&running, query.hash).await);
    let within = query.timeout_ms.map_or(RESPONSE_TIMEOUT, Duration::from_millis);
    let deadline = Instant::now() + within.min(RESPONSE_TIMEOUT_MAX);
    let others = nodes.iter_mut().filter(|node| node.status.is_none());
    join_all(others.map(|node| fill(&running, node, query.hash, deadline))).await;
    Json(ClusterView::new(nodes, Vec::new()))
}

async fn fill(running: &RunningNode, node: &mut NodeView, with_hash: bool, deadline: Instant) {
    if let Some(published) = running.node.table().addresses_of(node.id) {
        node.client_address = Some(published.client.to_string());
        node.http_address = published.http.as_deref().map(str::to_owned);
    }
    match member_status::ask(running, node.id, with_hash, deadline).await {
        Ok(status) => node.answered(status),
        Err(why) => node.error = Some(why),
    }
}

/// Acknowledges an alert cluster-wide, or withdraws the acknowledgment.
pub(super) async fn acknowledge(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(request): Json<AcknowledgeRequest>,
) -> Result<Json<AcknowledgeRequest>, ApiError> {
    check(&request).map_err(|why| ApiError::refused(StatusCode::BAD_REQUEST, why))?;
    let key = request.key.as_str();
    let seconds = request.seconds;
    let origin = operator.origin(&running.node);
    let until_unix_ms = (seconds > 0).then_some(origin.unix_ms + seconds * 1000);
    tracing::info!(peer = %origin.peer, key, seconds, "asked to acknowledge an alert");
    let command = Command {
        origin,
        change: Change::AcknowledgeAlert(AcknowledgeAlert { key: key.into(), until_unix_ms }),
    };
    let proposed = running.node.propose(command, Instant::now() + PROPOSAL_TIMEOUT).await;
    proposed.map_err(|error| ApiError::of_write(&error, &running.node))?;
    Ok(Json(request))
}

fn check(AcknowledgeRequest { key, seconds }: &AcknowledgeRequest) -> Result<(), String> {
    if key.is_empty() || key.len() > NAME_BYTES_MAX {
        Err(format!("an alert key must have 1 to {NAME_BYTES_MAX} bytes"))
    } else if key == AlertView::NO_QUORUM {
        Err(format!("{key} cannot be acknowledged: a cluster without a leader is never healthy"))
    } else if *seconds > ACKNOWLEDGED_DAYS_MAX * 86_400 {
        Err(format!("an alert can be acknowledged for {ACKNOWLEDGED_DAYS_MAX} days at most"))
    } else {
        Ok(())
    }
}
