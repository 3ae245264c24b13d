//! Hands the commands of an entry from the leader's check to its state machine, so that they are decoded once.

use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;
use storage::Command;

/// The entries in flight that this node has decoded.
#[derive(Clone, Default)]
pub(crate) struct VerifiedEntries(Arc<Mutex<Vec<VerifiedEntry>>>);

/// An entry's payload, and what it decodes to.
pub(crate) struct VerifiedEntry {
    pub(crate) bytes: Bytes,
    pub(crate) commands: Vec<Command>,
}

/// Withdraws an entry when dropped. One that a new leader discards is never applied.
pub(crate) struct Offer {
    entries: VerifiedEntries,
    bytes: Bytes,
}

impl VerifiedEntries {
    pub(crate) fn offer(&self, entry: VerifiedEntry) -> Offer {
        let offer = Offer { entries: self.clone(), bytes: entry.bytes.clone() };
        self.0.lock().push(entry);
        offer
    }

    /// Returns the commands of the entry with exactly these bytes. Its place in the log does not matter.
    pub(super) fn take(&self, bytes: &[u8]) -> Option<Vec<Command>> {
        let mut entries = self.0.lock();
        let found = entries.iter().position(|entry| entry.bytes == bytes)?;
        Some(entries.remove(found).commands)
    }
}

impl Drop for Offer {
    fn drop(&mut self) {
        self.entries.take(&self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::{Change, ClusterVersion};

    #[test]
    fn commands_are_taken_only_for_the_same_bytes_while_they_are_offered() {
        let entries = VerifiedEntries::default();
        let commands = |version| {
            let change = Change::RaiseClusterVersion(ClusterVersion(version));
            vec![Command { origin: Default::default(), change }]
        };
        let offer = |n| entries.offer(VerifiedEntry { bytes: vec![n].into(), commands: commands(n) });
        let (discarded, _applied) = (offer(1), offer(2));
        assert_eq!(entries.take(&[3]), None, "another leader's entry");
        assert_eq!(entries.take(&[2]), Some(commands(2)));
        drop(discarded);
        assert!(entries.0.lock().is_empty());
    }
}
