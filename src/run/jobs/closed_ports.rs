//! Dials the brokers that no node is connected to. Liveness decides whom to dial, and what a refusal means.

use crate::node::RunningNode;
use futures_util::{StreamExt, stream};
use std::io::ErrorKind;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const ROUND_INTERVAL: Duration = Duration::from_secs(1);
const DIAL_TIMEOUT: Duration = Duration::from_secs(1);
/// These dials use the files that the probes of the same brokers have given up.
const DIALS_MAX: usize = 128;

/// Runs until the task is dropped.
pub(in crate::run) async fn keep_dialing(running: RunningNode, targets_max: usize) {
    let (RunningNode { liveness, node, brokers, .. }, at_once) = (&running, targets_max.clamp(1, DIALS_MAX));
    loop {
        sleep(ROUND_INTERVAL).await;
        let suspects = stream::iter(liveness.suspects_to_dial(node, at_once).await);
        let dials = suspects.for_each_concurrent(at_once, |suspect| async move {
            let dialed = timeout(DIAL_TIMEOUT, brokers.connect(suspect.address)).await;
            liveness.dialed(
                &suspect,
                matches!(dialed, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused),
            );
        });
        dials.await;
    }
}
