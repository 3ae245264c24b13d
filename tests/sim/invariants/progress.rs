//! Once the faults are over, there is a leader, writes succeed, and all nodes serve lookups from identical
//! tables that contain every live broker and no dead one.

use super::members;
use crate::node::SimNode;
use crate::record::Observations;
use raft::Phase;

/// The error describes the first condition that does not hold yet.
pub(crate) fn check(nodes: &[SimNode], observed: &Observations) -> Result<(), String> {
    let all: Vec<raft::Node> = nodes.iter().filter_map(SimNode::node).collect();
    if all.len() < nodes.len() {
        return Err("a node is not running".into());
    }
    if let Some(node) = nodes.iter().find(|node| !node.is_ready()).map(|node| node.id) {
        return Err(format!("node {node} is not ready"));
    }
    let leaders: Vec<_> = all.iter().map(|node| node.leadership().borrow().leader).collect();
    if leaders[0].is_none() || leaders.iter().any(|leader| *leader != leaders[0]) {
        return Err(format!("nodes do not agree on a leader: {leaders:?}"));
    }
    let tables: Vec<_> = all.iter().map(raft::Node::table).collect();
    let revisions: Vec<_> = tables.iter().map(|table| table.revision()).collect();
    if revisions.iter().any(|revision| *revision != revisions[0]) {
        return Err(format!("revisions differ: {revisions:?}"));
    }
    let mut statuses = nodes.iter().filter_map(SimNode::status);
    if let Some(status) = statuses.find(|status| status.phase != Phase::Recovered) {
        return Err(format!("node {} is {:?}", status.node_id, status.phase));
    }
    members::check_agreed(nodes, &observed.reachability.roster)?;
    if nodes.iter().all(|node| node.setup.known_version > tables[0].cluster_version()) {
        return Err("the cluster version was not raised".into());
    }
    for (table, node) in tables.iter().zip(nodes.iter().map(|node| node.id)) {
        if let Some((key, _)) = observed.living.brokers.iter().find(|(key, _)| table.live(key).is_none()) {
            return Err(format!("{} is alive but missing from the tables of node {node}", key.address));
        }
        if let Some(key) = observed.dead.deaths.keys().find(|key| table.live(key).is_some()) {
            return Err(format!("{} is dead but still in the tables of node {node}", key.address));
        }
        let value = |key: &str| table.kv(NAMESPACE, key).and_then(|v| v.parse().ok()).unwrap_or_default();
        observed.acknowledged.check(node, value)?;
    }
    Ok(())
}

/// The KV namespace that clients write to.
pub(crate) const NAMESPACE: &str = "sim";
