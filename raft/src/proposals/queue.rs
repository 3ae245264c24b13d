//! The proposal queue, and the rules for splitting it into batches.

use super::encoded::EncodedCommand;
use super::outcome::ProposalOutcome;
use crate::api::Proposed;
use storage::limits::{ALONE_BYTES, BATCH_BYTES_MAX};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// A command waiting to be proposed.
pub(crate) struct QueuedCommand {
    pub(crate) encoded: EncodedCommand,
    /// Hash of the change, for deduplication.
    pub(crate) hash: u128,
    /// If set, the only term in which the command may be proposed.
    pub(crate) term: Option<u64>,
    /// The batcher drops the command after this deadline.
    pub(crate) deadline: Instant,
    /// A read index that was obtained after the command arrived and that this node has applied.
    pub(crate) read_index: Option<u64>,
    pub(crate) waiter: Waiter,
}

/// Delivers a command's outcome to its proposer.
pub(crate) type Waiter = oneshot::Sender<Drafted>;

/// The batcher's response to a queued command.
pub(crate) enum Drafted {
    Outcome(ProposalOutcome<Proposed>),
    /// The command appears to need no entry of its own, but only a fresh read index can prove that.
    NeedsReadIndex,
}

/// The receiving end of the proposal queue.
pub(crate) struct Queue {
    waiting: mpsc::Receiver<QueuedCommand>,
    /// A command that did not fit in the previous batch.
    left_over: Option<QueuedCommand>,
    commands_max: usize,
}

impl Queue {
    /// Creates a queue that yields batches of at most `commands_max` commands.
    pub(crate) fn new(waiting: mpsc::Receiver<QueuedCommand>, commands_max: usize) -> Self {
        Self { waiting, left_over: None, commands_max }
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len() + usize::from(self.left_over.is_some())
    }

    /// Waits for a command, then returns it with as many queued ones as fit in an entry. Returns `None` once
    /// the queue is closed. This method is cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Vec<QueuedCommand>> {
        let first = match self.left_over.take() {
            Some(left_over) => left_over,
            None => self.waiting.recv().await?,
        };
        let mut bytes = first.encoded.bytes();
        let alone = first.encoded.bytes() > ALONE_BYTES;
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

    /// Returns a closed queue holding commands of the given sizes.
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
    async fn large_command_gets_its_own_entry() {
        let large = ALONE_BYTES + 1;
        assert_eq!(
            entries(&[100, large, 200, 300, large, large], 512).await,
            [vec![100], vec![large], vec![200, 300], vec![large], vec![large]]
        );
        assert_eq!(entries(&[ALONE_BYTES, 100], 512).await, [[ALONE_BYTES, 100]], "not larger");
    }

    #[tokio::test]
    async fn batch_is_limited_by_bytes_and_command_count() {
        let quarter = BATCH_BYTES_MAX / 4;
        assert_eq!(
            entries(&[quarter, quarter, quarter, quarter, 41, 42], 512).await,
            [vec![quarter; 4], vec![41, 42]]
        );
        assert_eq!(entries(&[41, 42, 43, 44, 45], 2).await, [vec![41, 42], vec![43, 44], vec![45]]);
    }
}
