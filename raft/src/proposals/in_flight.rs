//! Commands that are proposed and not applied, and the waiters of their outcomes.

use super::outcome::ProposalOutcome;
use super::queue::{Drafted, Waiter};
use crate::api::{Metrics, Proposed};
use crate::consensus::own_entries::OwnEntry;
use crate::consensus::types::{EntryOutcomes, Types};
use crate::util::{Cost, blocking};
use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use parking_lot::{Mutex, MutexGuard};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use storage::command::Name;
use storage::removed::RemovedBrokers;
use storage::{Change, Position};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;

/// Commands that are proposed and not applied. Clones are the same.
#[derive(Default, Clone)]
pub(crate) struct InFlight {
    changes: Arc<Mutex<Changes>>,
}

impl InFlight {
    /// Exclusive access.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock()
    }

    /// Takes changes off, and gives each waiter its outcome.
    pub(crate) fn finish(&self, outcomes: impl Iterator<Item = (u128, ProposalOutcome<Proposed>)>) {
        let mut changes = self.lock();
        for (hash, outcome) in outcomes {
            let Some(Proposal { waiter, joined, .. }) = changes.remove(hash) else { continue };
            for (read_index, waiter) in joined {
                match &outcome {
                    // It was committed before this waiter's command arrived, and may be overwritten by now.
                    ProposalOutcome::Done(done) if done.position.index <= read_index => {
                        request_read_index(waiter)
                    }
                    _ => notify(waiter, outcome.clone()),
                }
            }
            notify(waiter, outcome);
        }
    }
}

/// Gives a waiter its outcome.
pub(crate) fn notify(waiter: Waiter, outcome: ProposalOutcome<Proposed>) {
    // The caller may have given up.
    let _ = waiter.send(Drafted::Outcome(outcome));
}

/// Returns a command to its proposer, which must queue it again with a read index.
pub(crate) fn request_read_index(waiter: Waiter) {
    // The caller may have given up.
    let _ = waiter.send(Drafted::NeedsReadIndex);
}

/// The changes in flight.
#[derive(Default)]
pub(crate) struct Changes {
    /// By the hash of the change.
    proposals: HashMap<u128, Proposal>,
    /// Hash of a removal, and the brokers that it removes.
    removals: Vec<(u128, RemovedBrokers)>,
    /// KV namespace → what all puts add to it.
    kv_growth: BTreeMap<Name, usize>,
}

/// A change in flight.
struct Proposal {
    waiter: Waiter,
    /// The waiters of equal changes, each with its read index.
    joined: Vec<(u64, Waiter)>,
    /// Of a put: its KV namespace, and what it adds to that.
    kv_growth: Option<(Name, usize)>,
}

impl Changes {
    /// Whether the change registers a broker that a removal in flight removes.
    pub(crate) fn remove_what_it_registers(&self, change: &Change) -> bool {
        self.removals.iter().any(|(_, removed)| change.registers_one_of(removed))
    }

    /// What the changes in flight add to the KV namespace of a change.
    pub(crate) fn kv_growth_beside(&self, change: &Change) -> usize {
        let Some((namespace, _)) = change.kv_growth() else { return 0 };
        self.kv_growth.get(namespace).copied().unwrap_or_default()
    }

    /// Lets a waiter wait with those of an equal change in flight. Gives it back if there is none.
    pub(crate) fn join(&mut self, hash: u128, read_index: Option<u64>, waiter: Waiter) -> Option<Waiter> {
        match (self.proposals.get_mut(&hash), read_index) {
            (None, _) => return Some(waiter),
            (Some(proposal), Some(read_index)) => proposal.joined.push((read_index, waiter)),
            (Some(_), None) => request_read_index(waiter),
        }
        None
    }

    /// Adds a change. Gives the hash to find it by, which is another one when an equal change is in flight already.
    pub(crate) fn add(&mut self, mut hash: u128, change: &Change, waiter: Waiter) -> u128 {
        while self.proposals.contains_key(&hash) {
            hash = hash.wrapping_add(1);
        }
        self.removals.extend(change.removed_brokers().map(|removed| (hash, removed)));
        let kv_growth = change.kv_growth().map(|(namespace, bytes)| (namespace.clone(), bytes));
        if let Some((namespace, bytes)) = &kv_growth {
            *self.kv_growth.entry(namespace.clone()).or_default() += bytes;
        }
        self.proposals.insert(hash, Proposal { waiter, joined: Vec::new(), kv_growth });
        hash
    }

    fn remove(&mut self, hash: u128) -> Option<Proposal> {
        let mut proposal = self.proposals.remove(&hash)?;
        self.removals.retain(|(of, _)| *of != hash);
        if let Some((namespace, bytes)) = proposal.kv_growth.take()
            && let Entry::Occupied(mut growth) = self.kv_growth.entry(namespace)
        {
            *growth.get_mut() -= bytes;
            if *growth.get() == 0 {
                growth.remove();
            }
        }
        Some(proposal)
    }
}

/// An entry that was proposed.
pub(crate) struct ProposedEntry {
    /// Its result.
    pub(crate) done: OneshotReceiverOf<Types, ClientWriteResult<Types>>,
    /// The hashes of its commands, in order.
    pub(crate) hashes: Vec<u128>,
    /// Its commands, for the state machine.
    pub(crate) own: Arc<OwnEntry>,
    /// Limits the entries in flight.
    pub(crate) permit: OwnedSemaphorePermit,
    /// When openraft got it.
    pub(crate) begun: Instant,
}

/// Finishes entry after entry, in the order of the log.
///
/// To ensure correctness: a caller that has the outcome of its command finds no change of an earlier entry in flight.
/// Otherwise its next command could join a change that its own one has overwritten since, and get that change's outcome.
pub(crate) async fn finish_in_order(
    in_flight: InFlight,
    mut proposed: mpsc::UnboundedReceiver<ProposedEntry>,
    metrics: Arc<Metrics>,
) {
    while let Some(ProposedEntry { done, hashes, own, permit, begun }) = proposed.recv().await {
        let result = done.await.ok();
        if matches!(result, Some(Ok(_))) {
            metrics.commit.record(begun.elapsed());
        }
        let outcomes = outcomes(result, hashes.len());
        in_flight.finish(hashes.into_iter().zip(outcomes));
        if Cost::copy(own.bytes()).is_high() {
            // Freeing the names of thousands of topics takes milliseconds, and heartbeats share this thread. The permit
            // goes with the entry, so that entries cannot pile up there.
            let free = move || {
                drop((own, permit));
                Ok(())
            };
            tokio::spawn(blocking(free));
        }
    }
}

/// One outcome per command of an entry.
fn outcomes(result: Option<ClientWriteResult<Types>>, commands: usize) -> Vec<ProposalOutcome<Proposed>> {
    let same = match result {
        Some(Ok(response)) => {
            let index = response.log_id.index();
            let EntryOutcomes(outcomes) = response.data;
            let numbered = (0..).zip(outcomes);
            let done: Vec<_> = numbered
                .map(|(number, outcome)| Proposed { position: Position { index, number }, outcome })
                .map(ProposalOutcome::Done)
                .collect();
            if done.len() == commands {
                return done;
            }
            ProposalOutcome::Unknown(format!("{} outcomes for {commands} commands", done.len()))
        }
        Some(Err(ClientWriteError::ForwardToLeader(_))) => not_leader(),
        Some(Err(ClientWriteError::LogEntryDiscarded(_))) => {
            ProposalOutcome::Unknown("leadership changed while it was under way".into())
        }
        Some(Err(other)) => ProposalOutcome::Refused(other.to_string()),
        None => ProposalOutcome::Unknown("the node stopped while it was under way".into()),
    };
    vec![same; commands]
}

/// This node does not lead.
pub(crate) fn not_leader() -> ProposalOutcome<Proposed> {
    ProposalOutcome::NotLeader("this node does not lead".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::impls::OneshotResponder;
    use tokio::sync::{Semaphore, oneshot};

    #[tokio::test]
    async fn a_later_entry_is_finished_only_after_an_earlier_one() {
        let in_flight = InFlight::default();
        let (sender, proposed) = mpsc::unbounded_channel();
        let permits = Arc::new(Semaphore::new(2));
        let (mut responders, mut outcomes) = (Vec::new(), Vec::new());
        for hash in [1, 2] {
            let (responder, done) = OneshotResponder::<Types, ClientWriteResult<Types>>::new_pair();
            let (waiter, outcome) = oneshot::channel();
            in_flight.lock().add(hash, &Change::RaiseClusterVersion(Default::default()), waiter);
            let permit = Arc::clone(&permits).acquire_owned().await.unwrap();
            let entry = ProposedEntry {
                done,
                hashes: vec![hash],
                own: Arc::default(),
                permit,
                begun: Instant::now(),
            };
            assert!(sender.send(entry).is_ok());
            responders.push(responder);
            outcomes.push(outcome);
        }
        let task = tokio::spawn(finish_in_order(in_flight.clone(), proposed, Arc::default()));
        // The second entry is done first, the first one last.
        drop(responders.pop());
        tokio::task::yield_now().await;
        assert!(in_flight.lock().proposals.contains_key(&2), "the second was finished before the first");
        drop(responders.pop());
        for outcome in outcomes {
            assert!(matches!(outcome.await.unwrap(), Drafted::Outcome(ProposalOutcome::Unknown(_))));
        }
        drop(sender);
        task.await.unwrap();
        assert!(in_flight.lock().proposals.is_empty());
        assert_eq!(permits.available_permits(), 2);
    }

    #[test]
    fn a_command_shares_only_an_entry_that_was_committed_after_it_arrived() {
        let in_flight = InFlight::default();
        in_flight.lock().add(1, &Change::RaiseClusterVersion(Default::default()), oneshot::channel().0);
        let joined = [None, Some(10), Some(9)].map(|read_index| {
            let (waiter, drafted) = oneshot::channel();
            assert!(in_flight.lock().join(1, read_index, waiter).is_none());
            drafted
        });
        let position = Position { index: 10, number: 0 };
        let done = Proposed { position, outcome: storage::Outcome::Done { changed: true } };
        in_flight.finish([(1, ProposalOutcome::Done(done))].into_iter());
        let shared = joined.map(|mut drafted| matches!(drafted.try_recv().unwrap(), Drafted::Outcome(_)));
        assert_eq!(shared, [false, false, true]);
    }
}
