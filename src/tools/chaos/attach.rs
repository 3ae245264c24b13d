//! Checks a running cluster before a run touches it.

use super::cluster::Nodes;
use super::history::Slot;
use super::nemesis::Kind;
use crate::api::ClusterView;
use crate::cli::Failure;
use crate::cli::client::Client;
use crate::cli::cluster_status::ClusterStatus;
use crate::cli::http::{self, Located};
use crate::cli::target::Target;
use raft::util::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

pub(super) const CONNECT_WAIT: Duration = Duration::from_secs(3);
/// A cluster that has only just started gets this long to become healthy.
const HEALTH_WAIT: Duration = Duration::from_secs(10);
const HEALTH_POLL: Duration = Duration::from_millis(250);

/// Returns the nodes at these addresses, if the cluster can bear the faults.
pub(super) async fn check(addresses: &[String], kinds: &[Kind]) -> Result<Nodes, Failure> {
    for address in addresses {
        Client::connect(address, CONNECT_WAIT).await?;
    }
    let located = join_all(addresses.iter().map(|address| http::locate(address, CONNECT_WAIT))).await;
    let id = |found: &Result<Located, _>| Slot::try_from(found.as_ref().ok()?.status.node_id).ok();
    let slots: Vec<Slot> = located.iter().filter_map(id).collect();
    if !kinds.is_empty() {
        if let Some((address, _)) = addresses.iter().zip(&located).find(|(_, found)| found.is_err()) {
            return Err(Failure::refused(format!(
                "cannot reach the HTTP port of {address}, which faults need. Set the node's httpListen or advertiseHttpAddress, or pass --faults none."
            )));
        }
        await_health(addresses, &slots).await?;
    }
    // Without faults, the addresses may be any nameservers.
    let has_ids = slots.iter().collect::<BTreeSet<_>>().len() == addresses.len();
    let addresses = addresses.to_vec();
    Ok(if has_ids { Nodes { slots, addresses } } else { Nodes::counted(addresses) })
}

async fn await_health(addresses: &[String], listed: &[Slot]) -> Result<(), Failure> {
    let (target, deadline) = (Target::of(addresses.to_vec()), Instant::now() + HEALTH_WAIT);
    while let Some(why) = obstacle(&ClusterStatus::collect(&target, false).await?.cluster, listed) {
        if Instant::now() >= deadline {
            return Err(Failure::refused(format!("the run did not start, so nothing was changed: {why}")));
        }
        sleep(HEALTH_POLL).await;
    }
    Ok(())
}

fn obstacle(cluster: &ClusterView, listed: &[Slot]) -> Option<String> {
    if let Some(alert) = cluster.alerts.iter().find(|alert| alert.acknowledged_for_seconds.is_none()) {
        return Some(format!("the cluster has the alert {}: {}", alert.key, alert.text));
    }
    let is_listed = |id: u64| Slot::try_from(id).is_ok_and(|id| listed.contains(&id));
    if let Some(missing) = cluster.nodes.iter().find(|node| node.voter && !is_listed(node.id)) {
        let at = missing.client_address.as_ref().map_or_else(String::new, |at| format!(" at {at}"));
        return Some(format!("--addr lacks node {}{at}. List every voter.", missing.id));
    }
    // An acknowledged alert does not bring a vote back.
    let failing = cluster.nodes.iter().find(|node| node.voter && !node.is_working())?;
    Some(format!("node {} is not working. See `raft-namesrv status`.", failing.id))
}
