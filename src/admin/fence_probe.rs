//! Asks the brokers for the evidence that ends a fence, instead of waiting for it. That shortens the time without
//! sends, and a 5.1.3 master never shows its fence by itself.

use super::broker_queries::{max_offset, set_size};
use crate::controller::Caller;
use crate::node::RunningNode;
use std::time::Duration;
use storage::command::Name;
use storage::controller::ControlledGroup;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

const INTERVAL: Duration = Duration::from_millis(100);
/// A master with an outdated set corrects it at its next poll.
const POLL_WAIT: Duration = Duration::from_secs(6);

/// Returns a set epoch in which the master's set had the right size. Only then is one more member the fence's.
pub(super) async fn baseline(running: &RunningNode, broker: &Name) -> Option<i32> {
    let until = Instant::now() + POLL_WAIT;
    while Instant::now() < until {
        let group = running.node.table().controlled_group(broker);
        if set_size(running, group.master_address()?).await? == group.sync_state_set.len() {
            return Some(group.set_epoch);
        }
        sleep(INTERVAL).await;
    }
    None
}

/// Ends the fence that follows `baseline`. Runs until `done`.
pub(super) async fn run(
    running: &RunningNode,
    broker: &Name,
    baseline: Option<i32>,
    caller: &Caller<'_>,
    done: &CancellationToken,
) {
    let mut target = None;
    while done.run_until_cancelled(sleep(INTERVAL)).await.is_some() {
        let group = running.node.table().controlled_group(broker);
        if baseline == Some(group.set_epoch - 1)
            && has_caught_up(running, &group, &mut target).await == Some(true)
            && let Err(error) = running.service.controller.finish_fence(broker, group.set_epoch, caller).await
        {
            tracing::debug!(%error, "failed to finish a switchover; will retry");
        }
    }
}

/// `target` keeps the end of the master's log once it is fenced.
async fn has_caught_up(
    running: &RunningNode,
    group: &ControlledGroup,
    target: &mut Option<i64>,
) -> Option<bool> {
    let (master, winner) = (group.master_address()?, group.address(group.notes.fence?.winner)?);
    if target.is_none() && set_size(running, master).await? > group.sync_state_set.len() {
        *target = max_offset(running, master).await;
    }
    Some((*target)? <= max_offset(running, winner).await?)
}
