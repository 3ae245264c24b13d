//! Keeps the addresses of this node in the tables, so that every node knows them, also while this one is down.

use crate::node::RunningNode;
use raft::Phase;
use std::time::Duration;
use storage::command::{Origin, PublishAddresses};
use storage::{Change, ClusterVersion, Command};
use tokio::time::{Instant, sleep};

/// Between two looks while this node cannot publish yet.
const WAIT_PAUSE: Duration = Duration::from_millis(50);
/// Between two looks otherwise: the host may change with the recorded peer address.
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// For the proposal.
const PROPOSAL_MAX: Duration = Duration::from_secs(5);

/// Publishes the addresses whenever the tables have others. Runs until the task is dropped.
pub(super) async fn keep_published(running: RunningNode) {
    let has_version = || running.node.table().cluster_version() >= ClusterVersion::SECOND;
    // Fails only when the node has ended.
    drop(running.node.applied().wait_for(|_| has_version()).await);
    loop {
        let status = running.node.status();
        if status.phase != Phase::Recovered {
            sleep(WAIT_PAUSE).await;
            continue;
        }
        if let Some(publish) = due(&running, &status) {
            let origin = Origin { node: status.node_id, ..Origin::default() };
            let command = Command { origin, change: Change::PublishAddresses(publish) };
            if let Err(error) = running.node.propose(command, Instant::now() + PROPOSAL_MAX).await {
                tracing::debug!(%error, "the addresses of this node are not published yet");
            }
        }
        sleep(LOOK_PAUSE).await;
    }
}

fn due(running: &RunningNode, status: &raft::Status) -> Option<PublishAddresses> {
    let (node, addresses, table) = (status.node_id, running.addresses(), running.node.table());
    if !running.node.is_current() || table.addresses_of(node) == Some(&addresses) {
        return None;
    }
    let is_former = |id: &u64| status.members.iter().all(|known| known.member.id != *id);
    let former_members = table.nodes_with_addresses().filter(is_former).collect();
    Some(PublishAddresses { node, addresses, former_members })
}
