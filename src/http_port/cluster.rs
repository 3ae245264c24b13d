//! The endpoints for the cluster view and for acknowledging alerts.

use super::authorize::Operator;
use super::changed::Changed;
use super::error::ApiError;
use super::lists::Lookup;
use super::{browse, names};
use crate::api::{AcknowledgeRequest, ClusterQuery, ClusterView, NodeView};
use crate::limits::ACKNOWLEDGED_DAYS_MAX;
use crate::node::RunningNode;
use crate::node::acknowledgments::{self, Acknowledgments, COVERED_GROUPS_MAX};
use crate::security::access::Credential;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use futures_util::future::try_join_all;
use raft::util::join_all;
use raft::{AlertCode, AlertSubject};
use std::collections::BTreeSet;
use std::time::Duration;
use storage::Change;
use storage::command::AcknowledgeAlert;
use storage::limits::NAME_BYTES_MAX;
use tokio::time::Instant;

/// The maximum timeout that a request may specify.
const RESPONSE_TIMEOUT_MAX: Duration = Duration::from_secs(30);
/// Timeout for asking the members which groups an alert is about. A command waits 3 s for the whole request.
const GROUPS_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for proposing an acknowledgment.
const PROPOSAL_TIMEOUT: Duration = Duration::from_millis(2500);

/// Queries all members concurrently. Works without a leader.
pub(super) async fn show(
    State(running): State<RunningNode>,
    Extension(caller): Extension<Credential>,
    Query(query): Query<ClusterQuery>,
) -> Json<ClusterView> {
    let within = Duration::from_millis(query.timeout_ms.unwrap_or(ClusterQuery::TIMEOUT_MS));
    let mut nodes = collect_statuses(&running, query.hash, within.min(RESPONSE_TIMEOUT_MAX)).await.nodes;
    for status in nodes.iter_mut().filter_map(|node| node.status.as_mut()) {
        names::withhold_in_status(&running, &caller, status);
    }
    Json(ClusterView::new(nodes, Vec::new()))
}

pub(super) async fn collect_statuses(
    running: &RunningNode,
    with_hash: bool,
    within: Duration,
) -> ClusterView {
    let mut nodes = NodeView::all_known_to(running.status(with_hash).await);
    let deadline = Instant::now() + within;
    let others = nodes.iter_mut().filter(|node| node.status.is_none());
    join_all(others.map(|node| fill(running, node, with_hash, deadline))).await;
    ClusterView::new(nodes, Vec::new())
}

async fn fill(running: &RunningNode, node: &mut NodeView, with_hash: bool, deadline: Instant) {
    if let Some(published) = running.node.table().addresses_of(node.id) {
        node.client_address = Some(published.client.to_string());
        node.http_address = published.http.as_deref().map(str::to_owned);
    }
    match running.status_of(node.id, with_hash, deadline).await {
        Ok(status) => node.answered(status),
        Err(why) => node.error = Some(why),
    }
}

/// Acknowledges an alert cluster-wide, or withdraws the acknowledgment.
pub(super) async fn acknowledge(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(request): Json<AcknowledgeRequest>,
) -> Result<Changed<AcknowledgeRequest>, ApiError> {
    check(&request).map_err(|why| ApiError::refused(StatusCode::BAD_REQUEST, why))?;
    let key = request.key.as_str();
    let seconds = request.seconds;
    let until_unix_ms = (seconds > 0).then_some(running.runtime.unix_ms() + seconds * 1000);
    tracing::info!(peer = %operator.0, key, seconds, "asked to acknowledge an alert");
    let changes = changes(&running, key, until_unix_ms).await;
    let deadline = Instant::now() + PROPOSAL_TIMEOUT;
    // In this order, an acknowledgment that fails halfway does not cover more than was asked.
    let mut changed = false;
    for step in changes {
        let commit = |alert| running.commit(operator.0.clone(), Change::AcknowledgeAlert(alert), deadline);
        let done = try_join_all(step.into_iter().map(commit)).await.map_err(|e| ApiError::of_write(&e))?;
        changed |= done.iter().any(|done| done.outcome == storage::Outcome::Done { changed: true });
    }
    Ok(Changed(changed, request))
}

/// Returns the steps that add the affected groups, set the key itself, and remove the former groups.
async fn changes(running: &RunningNode, key: &str, until_unix_ms: Option<u64>) -> [Vec<AcknowledgeAlert>; 3] {
    let mut covered = BTreeSet::new();
    if until_unix_ms.is_some() && AlertCode::from(key.to_owned()).subject() == AlertSubject::Groups {
        let lookup = Lookup::TroubledGroups(key.to_owned());
        // This node has just confirmed the operator, who does not get to see the replies.
        let replies =
            browse::ask_all(running, &lookup, &Credential::OfNode, Instant::now() + GROUPS_TIMEOUT).await;
        let groups = replies.iter().filter_map(|reply| reply.answer.as_ref()?.as_array()).flatten();
        covered.extend(groups.filter_map(|group| Some(acknowledgments::entry(key, group.as_str()?))));
    }
    if covered.len() > COVERED_GROUPS_MAX {
        covered.clear();
    }
    let table = running.node.table();
    let stored = Acknowledgments::at(&table, 0);
    let former = stored.entries_of(key).filter(|entry| !covered.contains(*entry));
    let former = former.map(|entry| AcknowledgeAlert { key: entry.into(), until_unix_ms: None }).collect();
    let set = |key| AcknowledgeAlert { key, until_unix_ms };
    [covered.into_iter().map(set).collect(), vec![set(key.into())], former]
}

fn check(AcknowledgeRequest { key, seconds }: &AcknowledgeRequest) -> Result<(), String> {
    if key.is_empty() || key.len() > NAME_BYTES_MAX {
        Err(format!("an alert key must have 1 to {NAME_BYTES_MAX} bytes"))
    } else if AlertCode::from(key.clone()) == AlertCode::NoQuorum {
        Err(format!("{key} cannot be acknowledged: a cluster without a leader is never healthy"))
    } else if *seconds > ACKNOWLEDGED_DAYS_MAX * 86_400 {
        Err(format!("an alert can be acknowledged for {ACKNOWLEDGED_DAYS_MAX} days at most"))
    } else {
        Ok(())
    }
}
