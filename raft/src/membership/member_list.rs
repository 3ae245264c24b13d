//! Reports a `--members` list that does not match the cluster. The list forms only a new cluster, so nodes that have
//! each run alone stay separate clusters. But it forms one whenever the data directory is empty.

use crate::api::{AlertKey, Member};
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::peers::Peers;
use std::time::Duration;
use tokio::time::sleep;

const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Warns once if the cluster has grown from this node, which still lists only itself.
pub(super) async fn warn_if_outgrown(local: &LocalNode) {
    while local.options.lists_only_this_node() {
        sleep(CHECK_INTERVAL).await;
        let mut all = local.other_nodes();
        if all.is_empty() || local.members.is_removed() {
            continue;
        }
        all.push(Member { id: local.id(), address: local.address_to_show() });
        all.sort();
        return tracing::warn!(
            "--members lists no other node, but the cluster has {} members. If this node loses its data \
             directory while no other member reaches it, it starts a second, empty cluster. Set --members {}",
            all.len(),
            listed(&all)
        );
    }
}

/// Warns once about listed nodes that were never members, and raises an alert while one runs in another cluster.
/// The others may be about to join, as after a restore. Never returns.
pub(super) async fn watch(local: &LocalNode, monitor: &Monitor, peers: &Peers) {
    let mut has_warned = false;
    loop {
        sleep(CHECK_INTERVAL).await;
        // A node that is catching up does not know all members yet.
        if !monitor.is_current() {
            continue;
        }
        let mut outsiders = local.other_nodes();
        outsiders.retain(|node| {
            local.members.load().contact(node.id).is_none() && !local.members.is_former(node.id)
        });
        if !outsiders.is_empty() && !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(
                "--members lists {}, but this node already has a cluster without them. Add them with \
                 `raft-namesrv members add`, or remove them from the list",
                listed(&outsiders)
            );
        }
        let mut foreign = Vec::new();
        for node in outsiders {
            if peers.is_in_other_cluster(node.id, &node.address).await {
                foreign.push(node);
            }
        }
        if foreign.is_empty() {
            local.alerts.clear(&AlertKey::Bootstrap);
            continue;
        }
        let text = format!(
            "--members has no effect: this node is in another cluster than {}, and they share no data. Keep one \
             cluster, empty the other nodes' data directories, and add them with `raft-namesrv members add` and \
             `members promote`. To start anew, empty all data directories",
            listed(&foreign)
        );
        local.alerts.raise(AlertKey::Bootstrap, text);
    }
}

fn listed(nodes: &[Member]) -> String {
    nodes.iter().map(|Member { id, address }| format!("{id}={address}")).collect::<Vec<_>>().join(",")
}
