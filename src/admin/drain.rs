//! Draining. A drained node serves no clients and gives up leadership, so it can stop without disruption. It
//! still votes.

use super::api::StatusView;
use super::authorize::Operator;
use super::{cluster_events, member_status};
use crate::node::RunningNode;
use axum::extract::{ConnectInfo, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::{MemberStatus, NodeId};
use serde::Deserialize;
use std::net::SocketAddr;
use std::time::Duration;
use storage::command::ClusterEvent;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Timeout for each step: finding another ready node, transferring leadership, and disconnecting clients.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a drained node checks whether it is the leader.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DrainRequest {
    /// Drain even if no other node is ready.
    #[serde(default)]
    force: bool,
}

/// `POST /api/v1/drain`: responds with the status once leadership has moved and the clients are disconnected.
pub(super) async fn begin(
    State(running): State<RunningNode>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    Extension(operator): Extension<Operator>,
    Json(DrainRequest { force }): Json<DrainRequest>,
) -> Result<Json<StatusView>, (StatusCode, String)> {
    tracing::info!(%peer, force, "asked to drain this node");
    let was_drained = running.server.is_drained();
    // Spawned, so that the drain completes even if the caller disconnects.
    let drained =
        tokio::spawn(drain(running.clone(), force)).await.unwrap_or_else(|error| Err(error.to_string()));
    record_change(&running, was_drained, operator).await;
    drained.map_err(|why| (StatusCode::CONFLICT, why + "\n"))?;
    Ok(Json(StatusView::of(&running, false).await))
}

/// `DELETE /api/v1/drain`: accepts clients again.
pub(super) async fn end(
    State(running): State<RunningNode>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    Extension(operator): Extension<Operator>,
) -> Json<StatusView> {
    tracing::info!(%peer, "asked to undo the drain");
    let was_drained = running.server.is_drained();
    running.server.set_drained(false);
    record_change(&running, was_drained, operator).await;
    Json(StatusView::of(&running, false).await)
}

async fn record_change(running: &RunningNode, was_drained: bool, operator: Operator) {
    let drained = running.server.is_drained();
    if drained != was_drained {
        let origin = operator.origin(&running.node);
        cluster_events::record(
            running,
            ClusterEvent::NodeDrained { node: origin.node, drained },
            origin.peer,
        )
        .await;
    }
}

async fn drain(running: RunningNode, force: bool) -> Result<(), String> {
    let needs_another = !force && StatusView::of(&running, false).await.ready;
    if needs_another && first_ready(&running, others(&running), Instant::now() + STEP_TIMEOUT).await.is_none()
    {
        return Err(
            "not drained: no other member is ready, so clients would find no nameserver; use --force to \
                    drain anyway"
                .to_owned(),
        );
    }
    running.server.set_drained(true);
    let resigned = resign(&running, STEP_TIMEOUT).await;
    if timeout(STEP_TIMEOUT, running.server.disconnect_clients()).await.is_err() {
        running.server.close_clients();
    }
    match resigned {
        Err(why) if !force => Err(format!(
            "the clients are disconnected, but this node may still lead and will keep trying to step down: {why}"
        )),
        _ => Ok(()),
    }
}

/// Transfers leadership to a ready voter, if this node is the leader and is not the only voter.
pub(crate) async fn resign(running: &RunningNode, within: Duration) -> Result<(), String> {
    let deadline = Instant::now() + within;
    let _turn = timeout_at(deadline, running.resigning.lock())
        .await
        .map_err(|_| "another transfer is in progress")?;
    let voters: Vec<_> = others(running).into_iter().filter(|other| other.voter).collect();
    if voters.is_empty() || !running.node.status().leadership.leading {
        return Ok(());
    }
    // Raft on its own might pick a drained or hung node, so it chooses only as a fallback, for builds that
    // report no status.
    let successor = first_ready(running, voters, deadline - within / 2).await;
    running.node.transfer(successor, deadline).await.map(drop).map_err(|error| error.to_string())
}

/// Steps down whenever this node is the leader while drained. The node still campaigns, because it may be the
/// only node that can win.
pub(crate) async fn resign_while_drained(running: RunningNode) {
    loop {
        sleep(POLL_INTERVAL).await;
        if !running.server.is_drained() || running.node.is_leader_with_lease().is_none() {
            continue;
        }
        // Leadership must not bounce between drained nodes.
        let voters = others(&running).into_iter().filter(|other| other.voter).collect();
        if first_ready(&running, voters, Instant::now() + STEP_TIMEOUT).await.is_some()
            && let Err(why) = resign(&running, STEP_TIMEOUT).await
        {
            tracing::debug!("this node is drained and still leads: {why}");
        }
    }
}

fn others(running: &RunningNode) -> Vec<MemberStatus> {
    let status = running.node.status();
    status.members.into_iter().filter(|known| known.member.id != status.node_id).collect()
}

/// Returns the first of `members` to report that it is ready.
async fn first_ready(running: &RunningNode, members: Vec<MemberStatus>, deadline: Instant) -> Option<NodeId> {
    let ask = |other: MemberStatus| member_status::ask(running, other.member.id, false, deadline);
    let mut answers: FuturesUnordered<_> = members.into_iter().map(ask).collect();
    while let Some(answer) = answers.next().await {
        if let Ok(StatusView { ready: true, node_id, .. }) = answer {
            return Some(node_id);
        }
    }
    None
}
