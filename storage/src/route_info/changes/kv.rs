//! KV configuration and replicated settings. Each namespace's size is cached so that a put need not recompute
//! it.

use crate::Position;
use crate::command::{DeleteKv, Name, PutKv};
use crate::limits::kv_entry_bytes;
use crate::outcome::{Event, Outcome};
use crate::route_info::RouteInfo;

/// The KV namespace included in routes when `orderMessageEnable` is set.
pub const ORDER_TOPIC_CONFIG: &str = "ORDER_TOPIC_CONFIG";

/// Returns an entry's contribution to [`RouteInfo::kv_namespace_bytes`].
pub(in crate::route_info) fn entry_bytes(key: &str, value: Option<&Name>) -> usize {
    kv_entry_bytes(key, value.map(|value| &**value))
}

impl RouteInfo {
    /// Returns an upper bound on the size of a namespace's entries in a reply.
    #[must_use]
    pub fn kv_namespace_bytes(&self, namespace: &str) -> usize {
        self.kv_bytes.get(namespace).copied().unwrap_or_default()
    }

    /// Returns the size of the entry stored under `key`, or 0 if there is none.
    #[must_use]
    pub fn kv_entry_bytes(&self, namespace: &str, key: &str) -> usize {
        let entry = self.kv.get(namespace).and_then(|keys| keys.get(key));
        entry.map_or(0, |value| entry_bytes(key, value.as_ref()))
    }

    /// Updates the cached sizes for an entry that goes from `before` to `after` bytes.
    pub(in crate::route_info) fn count_kv(&mut self, namespace: &Name, before: usize, after: usize) {
        debug_assert!(before <= self.kv_namespace_bytes(namespace), "{before} bytes were never counted");
        match self.kv_bytes.get_mut(namespace) {
            Some(bytes) => *bytes = (*bytes + after).saturating_sub(before),
            None => {
                self.kv_bytes.insert(namespace.clone(), after);
            }
        }
        self.count_bytes(before, after);
    }

    /// Returns whether the put would change anything.
    pub(in crate::route_info) fn put_kv_changes(&self, put: &PutKv) -> bool {
        let present = self.kv.get(&put.namespace).and_then(|keys| keys.get(&put.key));
        present != Some(&put.value)
    }

    /// Applies PUT_KV_CONFIG.
    pub(in crate::route_info) fn put_kv(
        &mut self,
        at: Position,
        put: &PutKv,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let (key, value) = (put.key.clone(), put.value.clone());
        // Insert without checking first, to save a lookup. The leader has filtered out nearly all no-op puts.
        let before = match self.kv.get_mut(&put.namespace) {
            Some(keys) => keys.insert(key, value),
            None => self.kv.entry(put.namespace.clone()).or_default().insert(key, value),
        };
        let changed = before.as_ref() != Some(&put.value);
        if changed {
            let before = before.map_or(0, |value| entry_bytes(&put.key, value.as_ref()));
            self.count_kv(&put.namespace, before, entry_bytes(&put.key, put.value.as_ref()));
            self.kv_changed(at, &put.namespace);
            events.push(Event::KvChanged {
                namespace: put.namespace.clone(),
                key: put.key.clone(),
                deleted: false,
            });
        }
        Outcome::Done { changed }
    }

    /// Returns whether the delete would change anything.
    pub(in crate::route_info) fn delete_kv_changes(&self, delete: &DeleteKv) -> bool {
        self.kv.get(&delete.namespace).is_some_and(|keys| keys.contains_key(&delete.key))
    }

    /// Applies DELETE_KV_CONFIG.
    pub(in crate::route_info) fn delete_kv(
        &mut self,
        at: Position,
        delete: &DeleteKv,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let changed = self.delete_kv_changes(delete);
        if changed {
            let before = self.kv_entry_bytes(&delete.namespace, &delete.key);
            self.count_kv(&delete.namespace, before, 0);
            if let Some(keys) = self.kv.get_mut(&delete.namespace) {
                keys.remove(&delete.key);
            }
            self.kv_changed(at, &delete.namespace);
            events.push(Event::KvChanged {
                namespace: delete.namespace.clone(),
                key: delete.key.clone(),
                deleted: true,
            });
        }
        Outcome::Done { changed }
    }

    fn kv_changed(&mut self, at: Position, namespace: &str) {
        if namespace == ORDER_TOPIC_CONFIG {
            self.brokers_version = at;
        }
    }
}
