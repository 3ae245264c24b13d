//! Asks the brokers for the evidence that ends a fence, instead of waiting for it. That shortens the time without
//! sends, and a 5.1.3 master never shows its fence by itself.

use super::brokers::{Brokers, max_offset, set_size, settings};
use crate::controller::decisions::candidacy::Target;
use crate::controller::decisions::observed::Observed;
use crate::controller::decisions::{fence, step_down};
use crate::controller::{Caller, Controller};
use std::time::Duration;
use storage::command::Name;
use storage::controller::ControlledGroup;
use storage::deliberate_bug::Bug;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// Users' log filters name this.
const LOG_TARGET: &str = "raft_namesrv::controller::fence_probe";

const INTERVAL: Duration = Duration::from_millis(100);
/// A master with an outdated set corrects it at its next poll.
const POLL_WAIT: Duration = Duration::from_secs(6);
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

impl Controller {
    /// Returns a set epoch in which the master's set had the right size. Only then is one more member the fence's.
    pub(super) async fn baseline(&self, brokers: &dyn Brokers, broker: &Name) -> Option<i32> {
        let until = Instant::now() + POLL_WAIT;
        while Instant::now() < until {
            let group = self.node.table().controlled_group(broker);
            if set_size(brokers, group.master_address()?).await? == group.sync_state_set.len() {
                return Some(group.set_epoch);
            }
            sleep(INTERVAL).await;
        }
        None
    }

    /// Ends the fence of `fenced`, whose set epoch must follow the baseline unless its master steps down. Runs until `done`.
    pub(super) async fn probe_fence(
        &self,
        brokers: &dyn Brokers,
        broker: &Name,
        fenced: &ControlledGroup,
        caller: &Caller<'_>,
        done: &CancellationToken,
    ) {
        let mut target = None;
        while let Some(offsets) = done.run_until_cancelled(next_offsets(brokers, fenced, &mut target)).await {
            let Some((target, reached)) = offsets else { continue };
            let decide = |seen: &Observed<'_>| {
                let is_same_fence = seen.group.set_epoch == fenced.set_epoch;
                ((), fence::finish(seen, target, Some(reached)).filter(|_| is_same_fence))
            };
            if let Err(error) = self.transact(broker, true, &caller.with_time(ELECTION_TIMEOUT), decide).await
            {
                tracing::debug!(target: LOG_TARGET, %error, "failed to finish a switchover; will retry");
            }
        }
    }
}

/// Returns the ends of the master's and the winner's logs. `target` keeps the first, once the master is fenced.
async fn next_offsets(
    brokers: &dyn Brokers,
    group: &ControlledGroup,
    target: &mut Option<Target>,
) -> Option<(Target, i64)> {
    sleep(INTERVAL).await;
    let (master, winner) =
        (group.address(step_down::old_master(group)?)?, group.address(group.notes.fence?.winner)?);
    if group.master.is_none() {
        return offsets_after_step_down(brokers, group, [master, winner]).await;
    }
    if target.is_none()
        && (set_size(brokers, master).await? > group.sync_state_set.len() || Bug::FenceEndsEarly.is_on())
    {
        *target =
            Some(Target { master_epoch: group.master_epoch, offset: max_offset(brokers, master).await? });
    }
    Some(((*target)?, max_offset(brokers, winner).await?))
}

async fn offsets_after_step_down(
    brokers: &dyn Brokers,
    group: &ControlledGroup,
    [master, winner]: [&Name; 2],
) -> Option<(Target, i64)> {
    // Only its registration shows that a buffer is committed, so the leader ends such a switchover.
    settings(brokers, master).await.filter(|master| master.is_slave && !master.buffers_log)?;
    // A send that it has just admitted is still stored, so its offset is read last.
    sleep(INTERVAL).await;
    let reached = max_offset(brokers, winner).await?;
    Some((Target { master_epoch: group.master_epoch, offset: max_offset(brokers, master).await? }, reached))
}
