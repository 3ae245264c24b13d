//! Caches the commands of entries proposed by this node, so that it can apply them without decoding.

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::sync::{Arc, Weak};
use storage::Command;

/// An entry's bytes and its decoded commands.
#[derive(Default)]
pub(crate) struct OwnEntry {
    bytes: Bytes,
    commands: Arc<Vec<Command>>,
}

impl OwnEntry {
    /// Returns the encoded size.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }
}

/// A weak cache: an entry can be found for as long as its proposer holds it.
#[derive(Default)]
pub(crate) struct OwnEntries(Mutex<Vec<Weak<OwnEntry>>>);

impl OwnEntries {
    /// Caches an entry until the returned value is dropped.
    pub(crate) fn add(&self, bytes: Bytes, commands: Vec<Command>) -> Arc<OwnEntry> {
        let entry = Arc::new(OwnEntry { bytes, commands: Arc::new(commands) });
        let mut entries = self.lock();
        entries.retain(|entry| entry.strong_count() > 0);
        entries.push(Arc::downgrade(&entry));
        entry
    }

    /// Looks up by content rather than index, because another leader may have overwritten that index.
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
    fn entry_is_found_by_content_while_it_is_held() {
        let own = OwnEntries::default();
        let entry = own.add("entry".into(), Vec::new());
        assert!(Arc::ptr_eq(&own.commands_of(&"entry".into()).unwrap(), &entry.commands));
        assert!(own.commands_of(&"other".into()).is_none());
        drop(entry);
        assert!(own.commands_of(&"entry".into()).is_none());
    }
}
