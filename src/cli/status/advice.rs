//! What an operator should still do, although nothing has failed.

use crate::api::ClusterView;
use std::collections::BTreeMap;

/// Fewer voters tolerate no failure.
const VOTERS_MIN: usize = 3;

pub(super) fn of(cluster: &ClusterView) -> Vec<String> {
    promotions(cluster).chain(held_version(cluster)).chain(rotation(cluster)).collect()
}

fn promotions(cluster: &ClusterView) -> impl Iterator<Item = String> {
    let missing = VOTERS_MIN.saturating_sub(cluster.nodes.iter().filter(|node| node.voter).count());
    let learners = cluster.nodes.iter().filter(|node| !node.voter && node.peer_address.is_some());
    learners.filter(|node| node.is_working()).take(missing).map(|node| {
        format!("node {0} has caught up, but does not vote; run `raft-namesrv members promote {0}`", node.id)
    })
}

fn held_version(cluster: &ClusterView) -> impl Iterator<Item = String> {
    let mut nodes = BTreeMap::<_, Vec<_>>::new();
    for status in cluster.nodes.iter().flat_map(|node| &node.status) {
        if let Some(max) = status.cluster_version_max {
            nodes.entry((max, status.cluster_version > max)).or_default().push(status.node_id.to_string());
        }
    }
    nodes.into_iter().map(|((max, is_exceeded), ids)| {
        let effect = match is_exceeded {
            true => "has no effect, because the cluster version is higher already; delete it",
            false => {
                "holds the cluster version; to finish the upgrade, delete it and restart one node at a time"
            }
        };
        format!("clusterVersionMax={max} at node {} {effect}", ids.join(", "))
    })
}

fn rotation(cluster: &ClusterView) -> Option<String> {
    let statuses = cluster.nodes.iter().flat_map(|node| &node.status);
    let ids: Vec<_> =
        statuses.filter(|status| status.peer_secrets > 1).map(|status| status.node_id.to_string()).collect();
    (!ids.is_empty()).then(|| {
        format!(
            "the rotation of the peer secret is unfinished, so two secrets are valid at node {}; once the new one is the \
             first line on all nodes, delete the old one (`raft-namesrv docs security`)",
            ids.join(", ")
        )
    })
}
