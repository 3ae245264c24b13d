//! One task that collects queued commands into log entries.
//!
//! - Each command keeps its own outcome, although many share an entry.
//! - A change that is in flight already is not proposed again: its caller waits with the first.
//! - A change that would change nothing is answered from the leader's table.
//! - Both shortcuts need a read index from after the command arrived: without one, a newer write may be committed that
//!   neither the table nor the changes in flight show. The proposer fetches it, and queues the command again.
//! - A change that registers a broker which a removal in flight removes is proposed in any case, behind the removal: the
//!   table of now does not show the removal, and its caller would take a broker for registered that the removal takes
//!   out. `storage` knows which changes those are.
//! - A command that would make a part of the tables too large is refused, with those in flight taken into account.
//! - A command whose deadline has passed is dropped before anything is appended.

use super::draft::{Draft, Drafter};
use super::entry;
use super::in_flight::{InFlight, ProposedEntry, finish_in_order, not_leader, notify};
use super::linger::linger;
use super::outcome::ProposalOutcome;
use super::queue::{Queue, QueuedCommand};
use crate::api::{AlertKey, Proposed};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::own_entries::OwnEntries;
use crate::consensus::raft::Raft;
use crate::consensus::types::{Batch, Types};
use crate::limits::ENTRIES_IN_FLIGHT_MAX;
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::peers::Peers;
use crate::util::{Cost, Priority, offload};
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use openraft::vote::leader_id_std::CommittedLeaderId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep};

/// Before the initial commands of a cluster are proposed again.
const INITIAL_COMMANDS_PAUSE: Duration = Duration::from_millis(100);

/// Collects queued commands into log entries.
pub(crate) struct Batcher {
    local: Arc<LocalNode>,
    raft: Raft,
    monitor: Arc<Monitor>,
    applied: Arc<AppliedStatePublisher>,
    own_entries: Arc<OwnEntries>,
    peers: Arc<Peers>,
    queue: Queue,
    permits: Arc<Semaphore>,
    in_flight: InFlight,
    drafter: Arc<Drafter>,
}

impl Batcher {
    /// A batcher behind a queue.
    pub(crate) fn new(
        local: Arc<LocalNode>,
        raft: Raft,
        monitor: Arc<Monitor>,
        applied: Arc<AppliedStatePublisher>,
        own_entries: Arc<OwnEntries>,
        peers: Arc<Peers>,
        queue: mpsc::Receiver<QueuedCommand>,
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
            own_entries,
            peers,
        }
    }

    /// Runs until the node stops or the queue ends.
    pub(crate) async fn run(mut self) {
        let lifecycle = &self.local.lifecycle;
        let stop = lifecycle.stop.clone();
        let (proposed, entries) = mpsc::unbounded_channel();
        lifecycle.tasks.spawn(finish_in_order(self.in_flight.clone(), entries, self.local.metrics.clone()));
        tokio::select! {
            biased;
            () = self.propose_queued(&proposed) => {}
            () = stop.cancelled() => {}
        }
    }

    /// `proposed`: gets the entries, in the order of the log.
    async fn propose_queued(&mut self, proposed: &mpsc::UnboundedSender<ProposedEntry>) {
        let mut leadership = self.monitor.subscribe_leadership();
        loop {
            let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await else { return };
            self.propose_initial_commands().await;
            linger(&self.permits, || self.queue.len(), || self.peers.is_majority_near()).await;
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

    /// The initial commands of a new cluster, until they are applied. Also when there are none: a later leader, with other
    /// ones in its options, must find that this cluster has had its own.
    async fn propose_initial_commands(&self) {
        loop {
            let leadership = self.monitor.leadership();
            if !leadership.leading || self.applied.has_initial_commands() {
                return;
            }
            if let Err(reason) = self.write_initial_commands(leadership.term).await {
                let text = format!("the new cluster's initial commands are not written yet: {reason}");
                self.local.alerts.raise_expiring(AlertKey::InitialCommands, text);
                sleep(INITIAL_COMMANDS_PAUSE).await;
            }
        }
    }

    async fn write_initial_commands(&self, term: u64) -> Result<(), String> {
        let commands = &self.local.options.initial_commands;
        let bytes = entry::encode(commands).map_err(|e| e.to_string())?;
        let (responder, done) = OneshotResponder::new_pair();
        let write = self.raft.write(Batch(bytes)).responder(responder);
        write.with_leader(CommittedLeaderId::new(term)).await.map_err(|e| e.to_string())?;
        let mut leadership = self.monitor.subscribe_leadership();
        let written = tokio::select! {
            biased;
            written = done => written,
            // A later leader decides what becomes of the entry.
            _ = leadership.wait_for(|state| !state.leading || state.term != term) => return Ok(()),
        };
        let result: ClientWriteResult<Types> = written.map_err(|_| "the node is stopping".to_owned())?;
        result.map_err(|e| e.to_string())?;
        tracing::info!("the new cluster begins with {} commands", commands.len());
        Ok(())
    }

    async fn propose(
        &self,
        batch: Vec<QueuedCommand>,
        permit: OwnedSemaphorePermit,
        proposed: &mpsc::UnboundedSender<ProposedEntry>,
    ) {
        let Some(term) = self.monitor.term_to_propose_in() else {
            return batch.into_iter().for_each(|queued| notify(queued.waiter, not_leader()));
        };
        if let Some(reason) = self.local.disk.refuses_appends() {
            let refused = ProposalOutcome::Refused(reason);
            return batch.into_iter().for_each(|queued| notify(queued.waiter, refused.clone()));
        }
        let Some(Draft { commands, changes, hashes }) = self.draft(batch, term).await else { return };
        let (bytes, own) = match entry::join(commands, changes).await {
            Ok((bytes, commands)) => (bytes.clone(), self.own_entries.add(bytes, commands)),
            Err(e) => return self.finish(&hashes, &ProposalOutcome::Refused(e.to_string())),
        };
        let (responder, done) = OneshotResponder::new_pair();
        let write = self.raft.write(Batch(bytes)).responder(responder);
        // Only in the term that the draft was made for: the table that it was checked against may differ in another.
        if let Err(e) = write.with_leader(CommittedLeaderId::new(term)).await {
            return self.finish(&hashes, &ProposalOutcome::Refused(e.to_string()));
        }
        let entry = ProposedEntry { done, hashes, own, permit, begun: Instant::now() };
        if let Err(mpsc::error::SendError(entry)) = proposed.send(entry) {
            let unknown = ProposalOutcome::Unknown("the node stopped while it was under way".into());
            self.finish(&entry.hashes, &unknown);
        }
    }

    /// An entry of what must go into one; what takes long is compared with the tables beside this thread.
    async fn draft(&self, batch: Vec<QueuedCommand>, term: u64) -> Option<Draft> {
        let table = self.applied.table();
        let cost = |QueuedCommand { encoded, .. }: &QueuedCommand| {
            Cost::parse(encoded.bytes()) + Cost::rows(table.rows_touched(&encoded.command.change))
        };
        let cost = batch.iter().map(cost).sum();
        let drafter = Arc::clone(&self.drafter);
        let draft = offload(cost, Priority::Normal, move || drafter.draft(batch, term)).await;
        // The waiters of a draft that was given up see their ends.
        draft.inspect_err(|e| tracing::error!("commands cannot be proposed: {e}")).ok()?
    }

    fn finish(&self, hashes: &[u128], outcome: &ProposalOutcome<Proposed>) {
        self.in_flight.finish(hashes.iter().map(|hash| (*hash, outcome.clone())));
    }
}
