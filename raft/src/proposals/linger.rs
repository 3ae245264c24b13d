//! While an entry is in flight, a few commands wait a moment for its end, and more join them: an entry costs the cluster
//! many times what a command in it costs. Entries that overlap save only time on the network, since a follower syncs one
//! append after the other.

use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Fewer commands than these wait: one step at most, or several if a majority is near.
const FEW_COMMANDS: usize = 64;
const STEP: Duration = Duration::from_millis(1);
const STEPS_NEAR: usize = 5;

/// Waits for another permit of an entry; the caller holds one. `queued`: how many commands wait now.
pub(super) async fn linger(
    permits: &Semaphore,
    queued: impl Fn() -> usize,
    is_majority_near: impl Fn() -> bool,
) {
    for step in 0..STEPS_NEAR {
        if queued() >= FEW_COMMANDS
            || (step == 1 && !is_majority_near())
            || timeout(STEP, permits.acquire()).await.is_ok()
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn only_a_few_commands_wait_and_only_for_an_entry_in_flight() {
        let waited_ms = async |free_permits, queued, is_near| {
            let begun = Instant::now();
            linger(&Semaphore::new(free_permits), || queued, || is_near).await;
            begun.elapsed().as_millis()
        };
        assert_eq!(waited_ms(1, 1, true).await, 0, "no entry is in flight");
        assert_eq!(waited_ms(0, FEW_COMMANDS, true).await, 0);
        assert_eq!(waited_ms(0, FEW_COMMANDS - 1, false).await, 1);
        assert_eq!(waited_ms(0, FEW_COMMANDS - 1, true).await, 5);
    }
}
