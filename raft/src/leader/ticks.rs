//! Switches openraft's ticks off while they have nothing to do. It ticks five times per heartbeat, and waking up for that
//! is a third of what an idle node costs.
//!
//! A tick looks at two timers. That of an election cannot run out soon after a message of the leader; that of the
//! leader's heartbeats is kept here instead. In any other state openraft ticks as usual.

use super::leadership::Leadership;
use crate::consensus::raft::Raft;
use crate::local::LocalNode;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Runs until the node stops.
pub(crate) async fn run(local: Arc<LocalNode>, raft: Raft, leadership: Arc<Leadership>) {
    let timing = local.options.timing;
    let (heartbeat, election_min) =
        (Duration::from_millis(timing.heartbeat_ms), Duration::from_millis(timing.election_min_ms));
    while local.lifecycle.stop.run_until_cancelled(sleep(heartbeat)).await.is_some() {
        // The disk watch may stop the heartbeats of a leader whose disk hangs.
        let leads = leadership.lease().is_some() && !local.disk.is_hung();
        // An election is due a whole lease after this timeout: the next look comes before.
        let follows = leadership.state().leader.is_some_and(|leader| leader != local.id())
            && leadership.since_contact().is_some_and(|since| since < election_min);
        raft.runtime_config().tick(!leads && !follows);
        if leads {
            // Fails only when openraft has ended.
            let _ = raft.trigger().heartbeat().await;
        }
    }
}
