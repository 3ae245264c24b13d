//! Changes of the members and transfers of leadership, for the HTTP port and for embedded nodes.

use super::authorize::Operator;
use super::changed::Changed;
use super::error::ApiError;
use super::retirement;
use crate::api::{MemberChangeRequest, MemberView, TransferRequest, TransferResponse};
use crate::node::{RunningNode, cluster_events};
use axum::extract::{ConnectInfo, State};
use axum::{Extension, Json};
use raft::{Member, MemberChange, NodeId, RequestError};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::Instant;

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a membership change. It is long because a new node has to catch up first.
pub(crate) const MEMBERS_TIMEOUT: Duration = Duration::from_secs(110);

/// Changes the members for `operator`, unless that would retire a node that is needed.
pub(crate) async fn change(
    running: &RunningNode,
    operator: &str,
    change: MemberChange,
) -> Result<(), ApiError> {
    if let Some((old, _)) = retirement_in(&change) {
        retirement::check(running, old).await.map_err(not_changed)?;
    }
    change_unchecked(running, operator, change).await
}

async fn change_unchecked(
    running: &RunningNode,
    operator: &str,
    change: MemberChange,
) -> Result<(), ApiError> {
    // The leader logs the outcome.
    tracing::info!(peer = %operator, "asked to change the members: {change}");
    let record = cluster_events::record_request(running, &change, operator.into());
    // A retired node cannot write to the history afterwards.
    let is_own = retirement_in(&change).is_some_and(|(old, _)| old == running.node.status().node_id);
    let perform = || running.node.change_members(change.clone(), Instant::now() + MEMBERS_TIMEOUT);
    if is_own {
        record.await;
        return perform().await.map_err(not_changed);
    }
    let changed = perform().await;
    if !matches!(changed, Err(RequestError::Refused(_))) {
        record.await;
    }
    changed.map_err(not_changed)
}

/// Returns the node that a change retires, and its successor.
fn retirement_in(change: &MemberChange) -> Option<(NodeId, Option<&Member>)> {
    match change {
        MemberChange::Remove(old) => Some((*old, None)),
        MemberChange::Replace { old, new } => Some((*old, Some(new))),
        MemberChange::AddLearner(_) | MemberChange::Promote(_) | MemberChange::UpdateAddress(_) => None,
    }
}

fn not_changed(error: RequestError) -> ApiError {
    conflict(&error, "the members were not changed", "the members may have been changed")
}

/// Transfers leadership for the sender `peer`, and returns the leader.
pub(crate) async fn transfer(
    running: &RunningNode,
    peer: &str,
    to: Option<NodeId>,
) -> Result<NodeId, ApiError> {
    tracing::info!(%peer, to, "asked to transfer leadership");
    let leader = running.node.transfer(to, Instant::now() + TRANSFER_TIMEOUT).await;
    leader.map_err(|error| {
        conflict(&error, "leadership was not transferred", "leadership may have been transferred")
    })
}

fn conflict(error: &RequestError, if_refused: &str, if_unknown: &str) -> ApiError {
    let text = match error {
        RequestError::Refused(why) => format!("{if_refused}: {why}"),
        RequestError::Unknown(why) => format!("{if_unknown}: {why}"),
    };
    ApiError::of_write(error).with_message(text)
}

pub(super) async fn post_members(
    State(running): State<RunningNode>,
    Extension(Operator(operator)): Extension<Operator>,
    Json(request): Json<MemberChangeRequest>,
) -> Result<Changed<Vec<MemberView>>, ApiError> {
    let (force, dry_run) = match request {
        MemberChangeRequest::Remove { force, dry_run, .. }
        | MemberChangeRequest::Replace { force, dry_run, .. } => (force, dry_run),
        _ => (false, false),
    };
    // Only current members show what the request changes. Without a leader, the change itself fails or waits.
    drop(running.node.read_barrier(Instant::now() + BARRIER_TIMEOUT).await);
    let before = Vec::from_iter(running.node.status().members.iter().map(MemberView::new));
    let asked = MemberChange::from(request);
    let retirement = retirement_in(&asked);
    let result = match retirement {
        Some((old, successor)) if dry_run => {
            rehearse(&running, old, successor, force).await.map_err(not_changed)
        }
        _ if force => change_unchecked(&running, &operator, asked.clone()).await,
        _ => change(&running, &operator, asked.clone()).await,
    };
    let mut members: Vec<_> = running.node.status().members.iter().map(MemberView::new).collect();
    let is_member = |id: NodeId| members.iter().any(|member| member.id == id);
    result.map_err(|error| match asked {
        MemberChange::AddLearner(_) => error,
        MemberChange::Promote(id)
        | MemberChange::Remove(id)
        | MemberChange::UpdateAddress(Member { id, .. })
        | MemberChange::Replace { old: id, .. } => error.not_found_unless(is_member(id)),
    })?;
    // A node does not get the entries that complete its own retirement.
    if let Some((old, successor)) = retirement.filter(|_| !dry_run) {
        members.retain(|member| member.id != old);
        members
            .iter_mut()
            .for_each(|member| member.voter |= successor.is_some_and(|new| new.id == member.id));
    }
    let places =
        |members: &[MemberView]| Vec::from_iter(members.iter().map(|m| (m.id, m.address.clone(), m.voter)));
    Ok(Changed(dry_run || places(&before) != places(&members), members))
}

async fn rehearse(
    running: &RunningNode,
    old: NodeId,
    successor: Option<&Member>,
    force: bool,
) -> Result<(), RequestError> {
    if !force {
        retirement::check(running, old).await?;
    }
    retirement::rehearse(running, old, successor).await
}

pub(super) async fn post_transfer(
    State(running): State<RunningNode>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    Json(request): Json<TransferRequest>,
) -> Result<Changed<TransferResponse>, ApiError> {
    let is_member = |id: NodeId| running.node.status().members.iter().any(|known| known.member.id == id);
    let before = running.node.status().leadership.leader;
    let leader = transfer(&running, &peer.to_string(), request.to).await;
    let leader = leader.map_err(|error| error.not_found_unless(request.to.is_none_or(is_member)))?;
    Ok(Changed(before != Some(leader), TransferResponse { leader }))
}
