//! Tells the leader's liveness which nodes are ready, so that it can report brokers that know only one of them.

use crate::node::RunningNode;
use raft::NodeId;
use raft::util::join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const REVIEW_INTERVAL: Duration = Duration::from_secs(5);
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

pub(in crate::run) async fn keep_reviewed(running: RunningNode) {
    loop {
        sleep(REVIEW_INTERVAL).await;
        // While every broker knows several nodes, no node is asked.
        let ready =
            if running.liveness.has_sole_session() { ready_nodes(&running).await } else { Vec::new() };
        running.liveness.review_sole_sessions(&ready);
    }
}

async fn ready_nodes(running: &RunningNode) -> Vec<NodeId> {
    let (status, deadline) = (running.node.status(), Instant::now() + STATUS_TIMEOUT);
    let others = status.members.iter().filter(|known| known.reachable && known.member.id != status.node_id);
    let answers = join_all(others.map(|known| running.status_of(known.member.id, false, deadline))).await;
    let ready = answers.into_iter().flatten().filter(|other| other.ready).map(|other| other.node_id);
    ready.chain(running.readiness().is_ok().then_some(status.node_id)).collect()
}
