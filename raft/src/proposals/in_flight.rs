//! Tracks commands that are proposed but not yet applied, and the callers waiting for them.

use super::outcome::ProposalOutcome;
use super::queue::{Drafted, Waiter};
use crate::api::{Metrics, Proposed};
use crate::consensus::types::{EntryOutcomes, Types};
use crate::consensus::verified::Offer;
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

/// A shared handle to the changes that are proposed but not yet applied.
#[derive(Default, Clone)]
pub(crate) struct InFlight {
    changes: Arc<Mutex<Changes>>,
}

impl InFlight {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock()
    }

    /// Removes finished changes and notifies their waiters.
    pub(crate) fn finish(&self, outcomes: impl Iterator<Item = (u128, ProposalOutcome<Proposed>)>) {
        let mut changes = self.lock();
        for (hash, outcome) in outcomes {
            debug_assert!(
                changes.proposals.contains_key(&hash),
                "a change finished twice, or was never in flight"
            );
            let Some(Proposal { waiter, joined, .. }) = changes.remove(hash) else { continue };
            for (read_index, waiter) in joined {
                match &outcome {
                    // The entry committed before this waiter's command arrived, and may have been overwritten
                    // since.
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

/// Sends `outcome` to `waiter`.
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
    /// Keyed by the hash of the change.
    proposals: HashMap<u128, Proposal>,
    /// The hash of each removal and the brokers it removes.
    removals: Vec<(u128, RemovedBrokers)>,
    /// Bytes that the puts in flight add to each KV namespace.
    kv_growth: BTreeMap<Name, usize>,
}

/// A change in flight.
struct Proposal {
    waiter: Waiter,
    /// Waiters for identical changes, each with its read index.
    joined: Vec<(u64, Waiter)>,
    /// For a put, its KV namespace and the bytes it adds.
    kv_growth: Option<(Name, usize)>,
}

impl Changes {
    /// Returns whether `change` registers a broker whose removal is in flight.
    pub(crate) fn conflicts_with_removal(&self, change: &Change) -> bool {
        self.removals.iter().any(|(_, removed)| change.registers_one_of(removed))
    }

    /// Returns the bytes that the changes in flight add to the KV namespace of `change`.
    pub(crate) fn pending_kv_growth(&self, change: &Change) -> usize {
        let Some((namespace, _)) = change.kv_growth() else { return 0 };
        self.kv_growth.get(namespace).copied().unwrap_or_default()
    }

    /// Attaches `waiter` to an identical change in flight. Returns the waiter if there is none.
    pub(crate) fn join(&mut self, hash: u128, read_index: Option<u64>, waiter: Waiter) -> Option<Waiter> {
        match (self.proposals.get_mut(&hash), read_index) {
            (None, _) => return Some(waiter),
            (Some(proposal), Some(read_index)) => proposal.joined.push((read_index, waiter)),
            (Some(_), None) => request_read_index(waiter),
        }
        None
    }

    /// Adds a change and returns its key, which differs from `hash` if an identical change is in flight.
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
        debug_assert!(
            !self.proposals.is_empty() || (self.removals.is_empty() && self.kv_growth.is_empty()),
            "a finished change still counts as in flight"
        );
        Some(proposal)
    }
}

/// An entry that has been submitted to openraft.
pub(crate) struct ProposedEntry {
    pub(crate) done: OneshotReceiverOf<Types, ClientWriteResult<Types>>,
    /// The keys of the entry's commands, in order.
    pub(crate) hashes: Vec<u128>,
    /// Limits the number of entries in flight.
    pub(crate) permit: OwnedSemaphorePermit,
    /// Keeps the decoded commands for the state machine.
    pub(crate) offer: Offer,
    /// When the entry was submitted.
    pub(crate) begun: Instant,
}

/// Completes entries strictly in log order.
///
/// This guarantees that once a caller has its outcome, no change from an earlier entry is still in flight.
/// Otherwise its next command could join a change that its previous one had overwritten, and receive that
/// stale outcome.
pub(crate) async fn finish_in_order(
    in_flight: InFlight,
    mut proposed: mpsc::UnboundedReceiver<ProposedEntry>,
    metrics: Arc<Metrics>,
) {
    while let Some(ProposedEntry { done, hashes, permit, offer, begun }) = proposed.recv().await {
        let result = done.await.ok();
        if matches!(result, Some(Ok(_))) {
            metrics.commit.record(begun.elapsed());
        }
        let outcomes = outcomes(result, hashes.len());
        in_flight.finish(hashes.into_iter().zip(outcomes));
        drop((offer, permit));
    }
}

/// Returns one outcome per command of an entry.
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
            debug_assert_eq!(done.len(), commands, "apply returns one outcome per command");
            if done.len() == commands {
                return done;
            }
            ProposalOutcome::Unknown(format!("{} outcomes for {commands} commands", done.len()))
        }
        Some(Err(ClientWriteError::ForwardToLeader(_))) => not_leader(),
        Some(Err(ClientWriteError::LogEntryDiscarded(_))) => {
            ProposalOutcome::Unknown("leadership changed while the request was in flight".into())
        }
        Some(Err(other)) => ProposalOutcome::refused(other.to_string()),
        None => ProposalOutcome::Unknown("the node stopped while the request was in flight".into()),
    };
    vec![same; commands]
}

/// The outcome on a node that is not the leader.
pub(crate) fn not_leader() -> ProposalOutcome<Proposed> {
    ProposalOutcome::NotLeader("this node is not the leader".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::verified::{VerifiedEntries, VerifiedEntry};
    use openraft::impls::OneshotResponder;
    use tokio::sync::{Semaphore, oneshot};

    #[tokio::test]
    async fn entries_finish_in_log_order() {
        let in_flight = InFlight::default();
        let (sender, proposed) = mpsc::unbounded_channel();
        let permits = Arc::new(Semaphore::new(2));
        let mut responders = Vec::new();
        let mut outcomes = Vec::new();
        for hash in [1, 2] {
            let (responder, done) = OneshotResponder::<Types, ClientWriteResult<Types>>::new_pair();
            let (waiter, outcome) = oneshot::channel();
            in_flight.lock().add(hash, &Change::RaiseClusterVersion(Default::default()), waiter);
            let permit = Arc::clone(&permits).acquire_owned().await.unwrap();
            let offer =
                VerifiedEntries::default().offer(VerifiedEntry { bytes: "".into(), commands: vec![] });
            let entry = ProposedEntry { done, hashes: vec![hash], permit, offer, begun: Instant::now() };
            assert!(sender.send(entry).is_ok());
            responders.push(responder);
            outcomes.push(outcome);
        }
        let task = tokio::spawn(finish_in_order(in_flight.clone(), proposed, Arc::default()));
        // Complete the entries in reverse order.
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
    #[cfg(debug_assertions)]
    #[should_panic(expected = "never in flight")]
    fn finishing_an_unknown_change_fails_a_test() {
        InFlight::default().finish([(1, not_leader())].into_iter());
    }

    #[test]
    fn command_shares_only_entries_committed_after_it_arrived() {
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
