//! Drains this node: it takes no clients and does not lead, so that it can stop unnoticed. It votes as before.

use super::api::StatusView;
use super::member_status;
use crate::node::RunningNode;
use axum::Json;
use axum::extract::{ConnectInfo, State};
use axum::http::StatusCode;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::{MemberStatus, NodeId};
use serde::Deserialize;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// For each step: to find another node that serves, to transfer the leadership, to let the clients go.
const STEP_MAX: Duration = Duration::from_secs(3);
/// Between two looks at whether a drained node leads.
const LOOK_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DrainRequest {
    /// Also when no other node serves.
    #[serde(default)]
    force: bool,
}

/// `POST /api/v1/drain`: answers with the status once the leadership has moved and the clients have left.
pub(super) async fn begin(
    State(running): State<RunningNode>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    Json(DrainRequest { force }): Json<DrainRequest>,
) -> Result<Json<StatusView>, (StatusCode, String)> {
    tracing::info!(%peer, force, "asked to drain this node");
    // In a task, so that it runs to its end when the caller stops waiting.
    let drained =
        tokio::spawn(drain(running.clone(), force)).await.unwrap_or_else(|error| Err(error.to_string()));
    drained.map_err(|why| (StatusCode::CONFLICT, why + "\n"))?;
    Ok(Json(StatusView::of(&running, false).await))
}

/// `DELETE /api/v1/drain`: the node takes clients again.
pub(super) async fn end(
    State(running): State<RunningNode>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
) -> Json<StatusView> {
    tracing::info!(%peer, "asked to take clients again");
    running.server.set_drained(false);
    Json(StatusView::of(&running, false).await)
}

async fn drain(running: RunningNode, force: bool) -> Result<(), String> {
    let needs_another = !force && StatusView::of(&running, false).await.ready;
    if needs_another && first_ready(&running, others(&running), Instant::now() + STEP_MAX).await.is_none() {
        return Err("not drained: no other member is ready, so clients would find no nameserver; --force drains this \
                    node nevertheless".to_owned());
    }
    running.server.set_drained(true);
    let resigned = resign(&running, STEP_MAX).await;
    if timeout(STEP_MAX, running.server.let_clients_go()).await.is_err() {
        running.server.close_clients();
    }
    match resigned {
        Err(why) if !force => {
            Err(format!("the clients have left, but this node may still lead, and tries again: {why}"))
        }
        _ => Ok(()),
    }
}

/// Gives the leadership to a voter that is ready, if this node leads and is not the only voter.
pub(crate) async fn resign(running: &RunningNode, within: Duration) -> Result<(), String> {
    let deadline = Instant::now() + within;
    let _turn =
        timeout_at(deadline, running.resigning.lock()).await.map_err(|_| "another transfer is under way")?;
    let voters: Vec<_> = others(running).into_iter().filter(|other| other.voter).collect();
    if voters.is_empty() || !running.node.status().leadership.leading {
        return Ok(());
    }
    // Consensus alone would also choose a node that is drained, or hangs. It is the last resort: older builds give no status.
    let successor = first_ready(running, voters, deadline - within / 2).await;
    running.node.transfer(successor, deadline).await.map(drop).map_err(|error| error.to_string())
}

/// A drained node stands for election as before, since it may be the only one that can win. Then it resigns.
pub(crate) async fn resign_while_drained(running: RunningNode) {
    loop {
        sleep(LOOK_PAUSE).await;
        if !running.server.is_drained() || running.node.is_leader_with_lease().is_none() {
            continue;
        }
        // Drained nodes must not pass the leadership around among themselves.
        let voters = others(&running).into_iter().filter(|other| other.voter).collect();
        if first_ready(&running, voters, Instant::now() + STEP_MAX).await.is_some()
            && let Err(why) = resign(&running, STEP_MAX).await
        {
            tracing::debug!("this node is drained and still leads: {why}");
        }
    }
}

fn others(running: &RunningNode) -> Vec<MemberStatus> {
    let status = running.node.status();
    status.members.into_iter().filter(|known| known.member.id != status.node_id).collect()
}

/// The first of these members to say that it is ready.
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
