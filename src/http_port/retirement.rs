//! The checks before a node's ID is retired, which cannot be undone. Raft refuses only what would cost the majority at
//! once. These catch a mistyped ID.

use super::{cluster, fleet};
use crate::api::{ClusterView, NodeView};
use crate::namesrv::health::brokers_only_at;
use crate::node::RunningNode;
use raft::{Member, NodeId, Refusal, RequestError};
use std::time::Duration;

/// The wait for a node that is about to be retired, and so is often a silent host.
const STATUS_TIMEOUT: Duration = Duration::from_millis(1500);
/// A member that takes longer to answer counts as down.
const PATIENT_STATUS_TIMEOUT: Duration = Duration::from_secs(8);

/// Refuses to retire a node that the cluster or a broker needs. A node that is down is needed by neither.
pub(super) async fn check(running: &RunningNode, old: NodeId) -> Result<(), RequestError> {
    let table = running.node.table();
    // An interrupted change has passed this check, and is finished in any case.
    if table.retired_nodes().any(|retired| retired.node == old) {
        return Ok(());
    }
    let (cluster, seen) = tokio::join!(statuses(running, old), fleet::observe(running));
    if cluster.nodes.iter().all(|node| node.id != old || node.status.is_none()) {
        return Ok(());
    }
    let brokers = brokers_only_at(&fleet::groups(running, &table, &seen), old).map(|brokers| {
        format!(
            "node {old} is the only nameserver of {brokers}: add the other nodes to their namesrvAddr first"
        )
    });
    let Some(why) = risk_to_majority(&cluster, old).or(brokers) else { return Ok(()) };
    Err(RequestError::Refused(Refusal::Other(format!(
        "{why}. To retire node {old} anyway, stop it first, or use --force"
    ))))
}

/// Performs the checks of Raft, and changes nothing.
pub(super) async fn rehearse(
    running: &RunningNode,
    old: NodeId,
    successor: Option<&Member>,
) -> Result<(), RequestError> {
    let (cluster, me) = (statuses(running, old).await, running.node.status().node_id);
    let answering = cluster.nodes.iter().filter(|node| node.id != me && !node.is_down()).map(|node| node.id);
    running.node.rehearse_retirement(old, successor, &answering.collect()).await
}

/// Asks once more if another voter is missing, because then a slow answer of either would decide.
async fn statuses(running: &RunningNode, old: NodeId) -> ClusterView {
    let cluster = cluster::collect_statuses(running, false, STATUS_TIMEOUT).await;
    if cluster.nodes.iter().any(|node| node.voter && node.id != old && node.is_down()) {
        return cluster::collect_statuses(running, false, PATIENT_STATUS_TIMEOUT).await;
    }
    cluster
}

fn risk_to_majority(cluster: &ClusterView, old: NodeId) -> Option<String> {
    let voters = || cluster.nodes.iter().filter(|node| node.voter);
    voters().find(|node| node.id == old && !node.is_down())?;
    let NodeView { id: down, .. } = voters().find(|node| node.is_down())?;
    Some(format!(
        "node {old} is a working voter, and node {down} is down: start or replace node {down} first"
    ))
}
