//! The task that batches queued commands into log entries.
//!
//! Commands share an entry, but each has its own outcome. See `draft.rs` for the rules on no-ops, duplicates,
//! size limits and expired commands.

use super::draft::{Draft, Drafter};
use super::in_flight::{InFlight, ProposedEntry, finish_in_order, not_leader, notify};
use super::outcome::ProposalOutcome;
use super::queue::{Queue, QueuedCommand};
use super::{entry, own_entry};
use crate::api::{AlertKey, Proposed};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::Raft;
use crate::consensus::types::Batch;
use crate::consensus::verified::VerifiedEntries;
use crate::limits::ENTRIES_IN_FLIGHT_MAX;
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::peers::Peers;
use crate::util::{Cost, Priority, offload};
use openraft::impls::OneshotResponder;
use openraft::vote::leader_id_std::CommittedLeaderId;
use std::sync::Arc;
use std::time::Duration;
use storage::ClusterVersion;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout};

/// Delay before retrying a new cluster's initial commands.
const INITIAL_COMMANDS_RETRY_DELAY: Duration = Duration::from_millis(100);
/// A batch is delayed only while fewer commands than this are queued.
const DELAY_BELOW_COMMANDS: usize = 64;
const DELAY_STEP: Duration = Duration::from_millis(1);
/// The longest delay, in steps, if a majority has low latency. Otherwise the limit is one step.
const DELAY_STEPS_MAX: usize = 5;

/// Batches queued commands into log entries.
pub(crate) struct Batcher {
    local: Arc<LocalNode>,
    raft: Raft,
    monitor: Arc<Monitor>,
    applied: Arc<AppliedStatePublisher>,
    peers: Arc<Peers>,
    queue: Queue,
    permits: Arc<Semaphore>,
    in_flight: InFlight,
    drafter: Arc<Drafter>,
    verified: VerifiedEntries,
}

impl Batcher {
    pub(crate) fn new(
        local: Arc<LocalNode>,
        raft: Raft,
        monitor: Arc<Monitor>,
        applied: Arc<AppliedStatePublisher>,
        peers: Arc<Peers>,
        queue: mpsc::Receiver<QueuedCommand>,
        verified: VerifiedEntries,
    ) -> Self {
        let in_flight = InFlight::default();
        Self {
            queue: Queue::new(queue, local.options.batch_commands_max),
            permits: Arc::new(Semaphore::new(ENTRIES_IN_FLIGHT_MAX)),
            drafter: Arc::new(Drafter::new(&local, applied.clone(), in_flight.clone())),
            in_flight,
            local,
            raft,
            monitor,
            applied,
            peers,
            verified,
        }
    }

    /// Runs until the node stops or the queue is closed.
    pub(crate) async fn run(mut self) {
        let lifecycle = &self.local.lifecycle;
        let stop = lifecycle.stop.clone();
        let (proposed, entries) = mpsc::unbounded_channel();
        let finishing = finish_in_order(self.in_flight.clone(), entries, self.local.metrics.clone());
        lifecycle.spawn_lasting("proposal outcomes", finishing);
        tokio::select! {
            biased;
            () = self.propose_queued(&proposed) => {}
            () = stop.cancelled() => {}
        }
    }

    /// Proposes batches and sends the resulting entries to `proposed` in log order.
    async fn propose_queued(&mut self, proposed: &mpsc::UnboundedSender<ProposedEntry>) {
        let mut leadership = self.monitor.subscribe_leadership();
        loop {
            let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await else { return };
            self.establish().await;
            batch_delay(&self.permits, || self.queue.len(), || self.peers.is_majority_near()).await;
            tokio::select! {
                biased;
                batch = self.queue.next() => match batch {
                    Some(batch) => self.propose(batch, permit, proposed).await,
                    None => return,
                },
                _ = leadership.changed() => {}
            }
        }
    }

    /// Writes what must precede all other commands, until it is applied: a new cluster's initial commands, and the
    /// raise to the oldest served version. They share an entry, so a later leader with different options does not
    /// propose its own.
    async fn establish(&self) {
        loop {
            let leadership = self.monitor.leadership();
            if !leadership.leading || self.applied.is_established() {
                return;
            }
            let is_new = !self.applied.has_initial_commands();
            let mut commands = if is_new { self.local.options.initial_commands.clone() } else { Vec::new() };
            commands.push(own_entry::raise(&self.local, ClusterVersion::OLDEST_SERVED));
            match own_entry::write(&self.raft, &self.monitor, leadership.term, &commands).await {
                Ok(false) => {}
                Ok(true) if is_new => {
                    tracing::info!("wrote the new cluster's {} initial commands", commands.len() - 1)
                }
                Ok(true) => tracing::info!("cluster version raised to {}", ClusterVersion::OLDEST_SERVED),
                Err(reason) => {
                    let text = format!(
                        "failed to write the entry that the cluster needs before it serves: {reason}"
                    );
                    self.local.alerts.raise_expiring(AlertKey::InitialCommands, text);
                    sleep(INITIAL_COMMANDS_RETRY_DELAY).await;
                }
            }
        }
    }

    async fn propose(
        &self,
        batch: Vec<QueuedCommand>,
        permit: OwnedSemaphorePermit,
        proposed: &mpsc::UnboundedSender<ProposedEntry>,
    ) {
        let Some(term) = self.monitor.term_to_propose_in() else {
            for queued in batch {
                notify(queued.waiter, not_leader());
            }
            return;
        };
        if let Some(reason) = self.local.disk.refuses_appends() {
            let refused = ProposalOutcome::refused(reason);
            for queued in batch {
                notify(queued.waiter, refused.clone());
            }
            return;
        }
        let Some(Draft { commands, changes, hashes }) = self.draft(batch, term).await else { return };
        let (bytes, offer) = match entry::join(commands, changes).await {
            Ok(entry) => (entry.bytes.clone(), self.verified.offer(entry)),
            Err(e) => return self.finish(&hashes, &ProposalOutcome::refused(e.to_string())),
        };
        let (responder, done) = OneshotResponder::new_pair();
        let write = self.raft.write(Batch(bytes)).responder(responder);
        // Propose only in the draft's term: in another, the table it was checked against may have changed.
        if let Err(e) = write.with_leader(CommittedLeaderId::new(term)).await {
            return self.finish(&hashes, &ProposalOutcome::refused(e.to_string()));
        }
        let entry = ProposedEntry { done, hashes, permit, offer, begun: Instant::now() };
        if let Err(mpsc::error::SendError(entry)) = proposed.send(entry) {
            let unknown = ProposalOutcome::Unknown("the node stopped while the request was in flight".into());
            self.finish(&entry.hashes, &unknown);
        }
    }

    /// Drafts an entry from `batch`, on another thread if the checks are expensive.
    async fn draft(&self, batch: Vec<QueuedCommand>, term: u64) -> Option<Draft> {
        let table = self.applied.table();
        let cost = |QueuedCommand { encoded, .. }: &QueuedCommand| {
            Cost::parse(encoded.bytes()) + Cost::rows(table.rows_touched(&encoded.command.change))
        };
        let cost = batch.iter().map(cost).sum();
        let drafter = Arc::clone(&self.drafter);
        let draft = offload(cost, Priority::Normal, move || drafter.draft(batch, term)).await;
        // On failure the waiters are dropped, which wakes their callers.
        draft.inspect_err(|e| self.local.warn("proposal", format!("failed to propose commands: {e}"))).ok()?
    }

    fn finish(&self, hashes: &[u128], outcome: &ProposalOutcome<Proposed>) {
        self.in_flight.finish(hashes.iter().map(|hash| (*hash, outcome.clone())));
    }
}

/// Briefly delays a small batch while another entry is in flight, so that more commands can join it.
///
/// The per-entry overhead is many times the cost of a single command. Overlapping entries saves only network
/// time, because a follower syncs appends one at a time. The caller holds one of the `permits`, so the delay
/// ends as soon as a second one is free.
async fn batch_delay(permits: &Semaphore, queued: impl Fn() -> usize, is_majority_near: impl Fn() -> bool) {
    for step in 0..DELAY_STEPS_MAX {
        if queued() >= DELAY_BELOW_COMMANDS
            || (step == 1 && !is_majority_near())
            || timeout(DELAY_STEP, permits.acquire()).await.is_ok()
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_small_batches_behind_an_entry_in_flight_are_delayed() {
        let waited_ms = async |free_permits, queued, is_near| {
            let begun = Instant::now();
            batch_delay(&Semaphore::new(free_permits), || queued, || is_near).await;
            begun.elapsed().as_millis()
        };
        assert_eq!(waited_ms(1, 1, true).await, 0, "no entry is in flight");
        assert_eq!(waited_ms(0, DELAY_BELOW_COMMANDS, true).await, 0);
        assert_eq!(waited_ms(0, DELAY_BELOW_COMMANDS - 1, false).await, 1);
        assert_eq!(waited_ms(0, DELAY_BELOW_COMMANDS - 1, true).await, 5);
    }
}
