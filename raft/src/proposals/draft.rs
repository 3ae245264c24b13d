//! Selects the commands in a batch that need to go into a log entry.
//!
//! - A change that is already in flight is not proposed again: its caller shares the first outcome.
//! - A no-op is answered from the leader's table.
//! - Both shortcuts need a read index obtained after the command arrived. Without one, a newer write may have
//!   committed that neither the table nor the changes in flight reflect. The proposer fetches the index and
//!   queues the command again.
//! - A change that registers a broker whose removal is in flight is always proposed, after the removal. The
//!   table does not reflect the removal yet, so a shortcut would report success for a broker that is about to
//!   be removed. `storage` identifies these changes.
//! - A command is refused if, together with those in flight, it would push part of the tables over its size
//!   limit.
//! - An expired command is dropped before anything is appended.

use super::encoded::EncodedCommand;
use super::in_flight::{InFlight, notify, request_read_index};
use super::outcome::ProposalOutcome;
use super::queue::QueuedCommand;
use crate::api::Proposed;
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::local::LocalNode;
use bytes::Bytes;
use std::sync::Arc;
use storage::deliberate_bug::Bug;
use storage::route_info::Prepared;
use storage::{Command, Position};
use tokio::time::Instant;

/// A log entry under construction.
pub(super) struct Draft {
    pub(super) commands: Vec<Command>,
    /// The encoded change of each command.
    pub(super) changes: Vec<Bytes>,
    pub(super) hashes: Vec<u128>,
}

/// Checks commands against the tables and the changes in flight.
pub(super) struct Drafter {
    applied: Arc<AppliedStatePublisher>,
    in_flight: InFlight,
    state_bytes_max: usize,
}

impl Drafter {
    pub(super) fn new(local: &LocalNode, applied: Arc<AppliedStatePublisher>, in_flight: InFlight) -> Self {
        Self { applied, in_flight, state_bytes_max: local.options.state_bytes_max }
    }

    /// Drops the commands that are redundant or not allowed. Returns `None` if none are left.
    pub(super) fn draft(&self, batch: Vec<QueuedCommand>, term: u64) -> Option<Draft> {
        let now = Instant::now();
        let count = batch.len();
        let mut draft = Draft {
            commands: Vec::with_capacity(count),
            changes: Vec::with_capacity(count),
            hashes: Vec::with_capacity(count),
        };
        let mut in_flight = self.in_flight.lock();
        // Load the table under the lock, so that it includes every change that is no longer in flight.
        let table = self.applied.table();
        for QueuedCommand { encoded, hash, term: only_in, deadline, read_index, waiter } in batch {
            let EncodedCommand { command, change } = encoded;
            if deadline <= now {
                notify(waiter, ProposalOutcome::refused("deadline exceeded before proposing"));
                continue;
            }
            if only_in.is_some_and(|only| only != term) {
                let reason = format!("the command was issued for a term other than {term}");
                notify(waiter, ProposalOutcome::refused(reason));
                continue;
            }
            if let Err(reason) = table.check_version(&command.change) {
                notify(waiter, ProposalOutcome::refused(reason));
                continue;
            }
            let (prepared, waiter) = if in_flight.conflicts_with_removal(&command.change) {
                (Prepared::Propose(command), waiter)
            } else {
                let Some(waiter) = in_flight.join(hash, read_index, waiter) else { continue };
                (table.prepare(command), waiter)
            };
            let encoded = match prepared {
                Prepared::Propose(command) => Ok(EncodedCommand { command, change }),
                Prepared::Completed(command) => EncodedCommand::new(command),
                Prepared::Done(_) if read_index.is_none() && !Bug::NoOpOnLease.is_on() => {
                    request_read_index(waiter);
                    continue;
                }
                Prepared::Done(outcome) => {
                    let position = Position { index: table.applied_index(), number: 0 };
                    notify(waiter, ProposalOutcome::Done(Proposed { position, outcome }));
                    continue;
                }
            };
            let fitting = encoded.and_then(|encoded| {
                in_flight
                    .check_growth(&table, &encoded.command.change, self.state_bytes_max)
                    .map(|()| encoded)
            });
            match fitting {
                Ok(EncodedCommand { command, change }) => {
                    draft.hashes.push(in_flight.add(hash, &command.change, waiter));
                    draft.commands.push(command);
                    draft.changes.push(change);
                }
                Err(reason) => notify(waiter, ProposalOutcome::refused(reason)),
            }
        }
        (!draft.commands.is_empty()).then_some(draft)
    }
}
