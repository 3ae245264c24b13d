//! The commands of the entries that this node has proposed, so that it applies them without decoding them again.

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::sync::{Arc, Weak};
use storage::Command;

/// The bytes of an entry, and what they decode to.
#[derive(Default)]
pub(crate) struct OwnEntry {
    bytes: Bytes,
    commands: Arc<Vec<Command>>,
}

impl OwnEntry {
    /// Its size, encoded.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }
}

/// Finds an entry as long as its proposer holds it.
#[derive(Default)]
pub(crate) struct OwnEntries(Mutex<Vec<Weak<OwnEntry>>>);

impl OwnEntries {
    /// Adds an entry until the result is dropped.
    pub(crate) fn add(&self, bytes: Bytes, commands: Vec<Command>) -> Arc<OwnEntry> {
        let (entry, mut entries) = (Arc::new(OwnEntry { bytes, commands: Arc::new(commands) }), self.lock());
        entries.retain(|entry| entry.strong_count() > 0);
        entries.push(Arc::downgrade(&entry));
        entry
    }

    /// By the bytes and not by the index: another leader may have put another entry there.
    pub(super) fn commands_of(&self, bytes: &Bytes) -> Option<Arc<Vec<Command>>> {
        let found = self.lock().iter().filter_map(Weak::upgrade).find(|entry| entry.bytes == *bytes)?;
        Some(Arc::clone(&found.commands))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Weak<OwnEntry>>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_bytes_find_an_entry_and_only_while_it_is_held() {
        let own = OwnEntries::default();
        let entry = own.add("entry".into(), Vec::new());
        assert!(Arc::ptr_eq(&own.commands_of(&"entry".into()).unwrap(), &entry.commands));
        assert!(own.commands_of(&"other".into()).is_none());
        drop(entry);
        assert!(own.commands_of(&"entry".into()).is_none());
    }
}
