//! Commands that wait to be proposed, and which of them share an entry.

use super::encoded::EncodedCommand;
use super::outcome::ProposalOutcome;
use crate::api::Proposed;
use storage::limits::{ALONE_BYTES, BATCH_BYTES_MAX};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// A command that waits to be proposed.
pub(crate) struct QueuedCommand {
    /// The command.
    pub(crate) encoded: EncodedCommand,
    /// Hash of its change: equal changes have equal hashes.
    pub(crate) hash: u128,
    /// The only term in which it may be proposed.
    pub(crate) term: Option<u64>,
    /// The batcher drops it when this has passed.
    pub(crate) deadline: Instant,
    /// A read index from after the command arrived, which this node has applied.
    pub(crate) read_index: Option<u64>,
    /// Gets the outcome.
    pub(crate) waiter: Waiter,
}

/// Gets the outcome of a command.
pub(crate) type Waiter = oneshot::Sender<Drafted>;

/// What became of a queued command.
pub(crate) enum Drafted {
    Outcome(ProposalOutcome<Proposed>),
    /// It seems to need no entry of its own, which only a new read index can prove.
    NeedsReadIndex,
}

/// The queue in front of the log.
pub(crate) struct Queue {
    waiting: mpsc::Receiver<QueuedCommand>,
    /// It did not fit into the last entry.
    left_over: Option<QueuedCommand>,
    commands_max: usize,
}

impl Queue {
    /// A queue whose entries have `commands_max` commands at most.
    pub(crate) fn new(waiting: mpsc::Receiver<QueuedCommand>, commands_max: usize) -> Self {
        Self { waiting, left_over: None, commands_max }
    }

    /// How many commands wait.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() + usize::from(self.left_over.is_some())
    }

    /// Waits for a command, and takes along those behind it, up to one entry. `None` when the queue has ended.
    /// Cancel safe: a call that is dropped while it waits loses no command.
    pub(crate) async fn next(&mut self) -> Option<Vec<QueuedCommand>> {
        let first = match self.left_over.take() {
            Some(left_over) => left_over,
            None => self.waiting.recv().await?,
        };
        let (mut bytes, alone) = (first.encoded.bytes(), first.encoded.bytes() > ALONE_BYTES);
        let mut batch = vec![first];
        while !alone && batch.len() < self.commands_max {
            let Ok(next) = self.waiting.try_recv() else { break };
            if next.encoded.bytes() > ALONE_BYTES || bytes + next.encoded.bytes() > BATCH_BYTES_MAX {
                self.left_over = Some(next);
                break;
            }
            bytes += next.encoded.bytes();
            batch.push(next);
        }
        Some(batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use storage::command::{Origin, PutKv};
    use storage::{Change, Command};

    /// A queue that has commands of these sizes and then ends.
    fn queue_of(sizes: &[usize], commands_max: usize) -> Queue {
        let (sender, waiting) = mpsc::channel(sizes.len().max(1));
        for &bytes in sizes {
            let change = Change::PutKv(PutKv { namespace: "n".into(), key: "k".into(), value: None });
            let command = Command { origin: Origin::default(), change };
            let mut encoded = EncodedCommand { command, change: Bytes::new() };
            encoded.change = vec![0; bytes - encoded.bytes()].into();
            let (waiter, _) = oneshot::channel();
            let queued = QueuedCommand {
                encoded,
                hash: 0,
                term: None,
                deadline: Instant::now(),
                read_index: None,
                waiter,
            };
            assert!(sender.try_send(queued).is_ok());
        }
        Queue::new(waiting, commands_max)
    }

    async fn entries(sizes: &[usize], commands_max: usize) -> Vec<Vec<usize>> {
        let mut queue = queue_of(sizes, commands_max);
        let mut entries = Vec::new();
        while let Some(batch) = queue.next().await {
            entries.push(batch.iter().map(|queued| queued.encoded.bytes()).collect());
        }
        entries
    }

    #[tokio::test]
    async fn a_large_command_is_an_entry_of_its_own() {
        let large = ALONE_BYTES + 1;
        assert_eq!(
            entries(&[100, large, 200, 300, large, large], 512).await,
            [vec![100], vec![large], vec![200, 300], vec![large], vec![large]]
        );
        assert_eq!(entries(&[ALONE_BYTES, 100], 512).await, [[ALONE_BYTES, 100]], "not larger");
    }

    #[tokio::test]
    async fn an_entry_ends_at_its_bytes_and_its_commands() {
        let quarter = BATCH_BYTES_MAX / 4;
        assert_eq!(
            entries(&[quarter, quarter, quarter, quarter, 41, 42], 512).await,
            [vec![quarter; 4], vec![41, 42]]
        );
        assert_eq!(entries(&[41, 42, 43, 44, 45], 2).await, [vec![41, 42], vec![43, 44], vec![45]]);
    }
}
