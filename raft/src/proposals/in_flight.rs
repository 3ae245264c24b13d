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
use storage::command::{Name, PutKv};
use storage::removed::RemovedBrokers;
use storage::{Change, Position, RouteInfo};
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
    /// The total size of the puts in flight, by KV namespace.
    put_bytes: BTreeMap<Name, usize>,
}

/// A change in flight.
struct Proposal {
    waiter: Waiter,
    /// Waiters for identical changes, each with its read index.
    joined: Vec<(u64, Waiter)>,
    put: Option<PutSize>,
}

/// The KV entry that a put writes, and its size.
struct PutSize {
    namespace: Name,
    key: Name,
    bytes: usize,
}

impl Changes {
    /// Returns whether `change` registers a broker whose removal is in flight.
    pub(crate) fn conflicts_with_removal(&self, change: &Change) -> bool {
        self.removals.iter().any(|(_, removed)| change.registers_one_of(removed))
    }

    /// Checks that `change`, after the changes in flight, keeps `table` within its limits.
    pub(crate) fn check_growth(
        &self,
        table: &RouteInfo,
        change: &Change,
        state_bytes_max: usize,
    ) -> Result<(), String> {
        let check = |kv_in_flight| table.check_growth(change, kv_in_flight, state_bytes_max);
        let Change::PutKv(put) = change else { return check(0) };
        // The total size is an upper bound. It spares most puts a pass over all changes in flight.
        check(self.put_bytes.get(&put.namespace).copied().unwrap_or_default())
            .or_else(|_| check(self.growth_of_other_keys(table, put)))
    }

    /// Returns the bytes that the puts in flight can add to the namespace of `put`, apart from its own key.
    ///
    /// A key counts only for what exceeds its entry in `table`: a put may overwrite an entry, and it stays in
    /// flight for a moment after it is applied.
    fn growth_of_other_keys(&self, table: &RouteInfo, put: &PutKv) -> usize {
        let mut largest = HashMap::new();
        for other in self.proposals.values().filter_map(|proposal| proposal.put.as_ref()) {
            if other.namespace == put.namespace && other.key != put.key {
                let bytes = largest.entry(&other.key).or_default();
                *bytes = other.bytes.max(*bytes);
            }
        }
        largest
            .iter()
            .map(|(key, bytes)| bytes.saturating_sub(table.kv_entry_bytes(&put.namespace, key)))
            .sum()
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
        let put = if let Change::PutKv(put) = change {
            let bytes = put.entry_bytes();
            *self.put_bytes.entry(put.namespace.clone()).or_default() += bytes;
            Some(PutSize { namespace: put.namespace.clone(), key: put.key.clone(), bytes })
        } else {
            None
        };
        self.proposals.insert(hash, Proposal { waiter, joined: Vec::new(), put });
        hash
    }

    fn remove(&mut self, hash: u128) -> Option<Proposal> {
        let mut proposal = self.proposals.remove(&hash)?;
        self.removals.retain(|(of, _)| *of != hash);
        if let Some(put) = proposal.put.take()
            && let Entry::Occupied(mut total) = self.put_bytes.entry(put.namespace)
        {
            *total.get_mut() -= put.bytes;
            if *total.get() == 0 {
                total.remove();
            }
        }
        debug_assert!(
            !self.proposals.is_empty() || (self.removals.is_empty() && self.put_bytes.is_empty()),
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
    use storage::Command;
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

    const MIB: usize = 1 << 20;

    fn put(namespace: &str, key: &str, bytes: usize) -> Change {
        let value = Some("v".repeat(bytes).into());
        Change::PutKv(PutKv { namespace: namespace.into(), key: key.into(), value })
    }

    /// Returns whether 1 MiB under the key `new` fits into a namespace that has 5 of its 8 MiB in use.
    fn fits(applied: &[Change], in_flight: &[Change]) -> bool {
        let all = [put("n", "old", 5 * MIB)].into_iter().chain(applied.iter().cloned());
        let commands = Vec::from_iter(all.map(|change| Command { origin: Default::default(), change }));
        let mut table = RouteInfo::default();
        table.apply_entry(storage::LogId { term: 1, index: 1 }, &commands);
        let mut changes = Changes::default();
        for change in in_flight {
            changes.add(0, change, oneshot::channel().0);
        }
        changes.check_growth(&table, &put("n", "new", MIB), usize::MAX).is_ok()
    }

    #[test]
    fn put_that_is_applied_but_not_finished_counts_once() {
        assert!(fits(&[put("n", "a", MIB)], &[put("n", "a", MIB)]));
    }

    #[test]
    fn overwrite_in_flight_counts_only_its_growth() {
        assert!(fits(&[], &[put("n", "old", 6 * MIB)]));
        assert!(!fits(&[], &[put("n", "old", 7 * MIB)]));
    }

    #[test]
    fn puts_in_flight_to_one_key_count_once() {
        assert!(fits(&[], &[put("n", "a", MIB), put("n", "a", MIB + 1)]));
        assert!(fits(&[], &[put("n", "new", 2 * MIB)]));
    }

    #[test]
    fn puts_in_flight_fill_their_own_namespace() {
        assert!(!fits(&[], &[put("n", "a", MIB), put("n", "b", MIB)]));
        assert!(fits(&[], &[put("n", "old", 5 * MIB), put("other", "a", 2 * MIB)]));
    }

    #[test]
    fn shrinking_put_makes_room_only_once_it_is_applied() {
        assert!(!fits(&[], &[put("n", "a", 2 * MIB), put("n", "old", 1)]));
        assert!(!fits(&[], &[put("n", "a", 2 * MIB), put("n", "a", 1)]));
        assert!(fits(&[put("n", "old", 1)], &[put("n", "a", 2 * MIB), put("n", "old", 1)]));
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
