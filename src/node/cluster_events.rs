//! Records elections, membership changes and drained nodes in the history. Raft's own entries carry no time, so
//! these are commands of their own.

use super::running::RunningNode;
use raft::MemberChange;
use raft::util::join_all;
use std::time::Duration;
use storage::Change;
use storage::command::{ClusterEvent, MemberAction, Name};
use tokio::time::{Instant, timeout};

/// How often the leader compares the members with the history. Changes in between are recorded as one.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(1);
/// Longer, because nothing records a request later.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Records the term and the members whenever this node leads and they differ from the history. Runs until the
/// task is dropped.
pub(crate) async fn keep_recorded(running: RunningNode) {
    let mut leadership = running.node.leadership();
    let mut recorded = Vec::new();
    while leadership.wait_for(|state| state.leading).await.is_ok() {
        let events = current_events(&running);
        if events != recorded {
            let results =
                join_all(events.iter().map(|event| record(&running, event.clone(), Name::default()))).await;
            if !results.contains(&false) {
                recorded = events;
            }
        }
        drop(timeout(POLL_INTERVAL, leadership.changed()).await);
    }
}

fn current_events(running: &RunningNode) -> Vec<ClusterEvent> {
    let status = running.node.status();
    if !status.leadership.leading {
        return Vec::new();
    }
    let ids = |voter: bool| {
        let mut ids: Vec<_> =
            status.members.iter().filter(|m| m.voter == voter).map(|m| m.member.id).collect();
        ids.sort_unstable();
        ids
    };
    vec![
        ClusterEvent::LeaderElected { node: status.node_id, term: status.leadership.term },
        ClusterEvent::MembersChanged { voters: ids(true), learners: ids(false) },
    ]
}

/// Records who has asked for a change of the members. A cluster whose version is too low refuses the event.
pub(crate) async fn record_request(running: &RunningNode, change: &MemberChange, operator: Name) {
    let (node, action) = match change {
        MemberChange::AddLearner(new) => (new.id, MemberAction::Add),
        MemberChange::Promote(id) => (*id, MemberAction::Promote),
        MemberChange::Remove(id) => (*id, MemberAction::Remove),
        MemberChange::UpdateAddress(moved) => (moved.id, MemberAction::Move),
        MemberChange::Replace { old, new } => (*old, MemberAction::ReplaceWith(new.id)),
    };
    record_within(REQUEST_TIMEOUT, running, ClusterEvent::MemberChangeAsked { node, action }, operator).await;
}

/// Returns whether the history now has the event. Nothing depends on it, so a failure is only logged.
pub(super) async fn record(running: &RunningNode, event: ClusterEvent, peer: Name) -> bool {
    record_within(PROPOSAL_TIMEOUT, running, event, peer).await
}

async fn record_within(limit: Duration, running: &RunningNode, event: ClusterEvent, peer: Name) -> bool {
    let change = Change::ClusterAction(Box::new(event));
    let proposed = running.commit(peer, change, Instant::now() + limit).await;
    proposed.inspect_err(|error| tracing::debug!(%error, "failed to record a cluster event")).is_ok()
}
