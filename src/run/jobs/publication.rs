//! Publishes this node's addresses in the tables, so that every node knows them even while this one is down.

use crate::node::RunningNode;
use raft::Phase;
use std::time::Duration;
use storage::Change;
use storage::command::{Name, PublishAddresses};
use tokio::time::{Instant, sleep};

/// Poll interval while this node cannot publish yet.
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Poll interval afterward. The host may change along with the recorded peer address.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for the proposal.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Publishes the addresses whenever they differ from those in the tables. Runs until the task is dropped.
pub(in crate::run) async fn keep_published(running: RunningNode) {
    loop {
        let status = running.node.status();
        if status.phase != Phase::Recovered {
            sleep(STARTUP_POLL_INTERVAL).await;
            continue;
        }
        if let Some(publish) = due(&running, &status) {
            let change = Change::PublishAddresses(publish);
            if let Err(error) =
                running.commit(Name::default(), change, Instant::now() + PROPOSAL_TIMEOUT).await
            {
                tracing::debug!(%error, "the addresses of this node are not published yet");
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn due(running: &RunningNode, status: &raft::Status) -> Option<PublishAddresses> {
    let node = status.node_id;
    let addresses = running.addresses();
    let table = running.node.table();
    if !running.node.is_current() || table.addresses_of(node) == Some(&addresses) {
        return None;
    }
    let is_former = |id: &u64| status.members.iter().all(|known| known.member.id != *id);
    let former_members = table.nodes_with_addresses().filter(is_former).collect();
    Some(PublishAddresses { node, addresses, former_members })
}
