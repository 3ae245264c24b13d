//! Caches encoded routes.
//!
//! Reads fill the cache. An entry is valid while the topic and broker versions match those at which it was
//! encoded, so table changes need no explicit eviction, and an unchanged registration invalidates nothing.
//!
//! A route does not include its topic's name, so topics with the same queue list share one body. Otherwise,
//! 10,000 routes over 300 brokers would need 500 MB, and most lookups would miss.

use crate::remoting::protocol::JsonStyle;
use crate::util::counter::Counter;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use storage::command::Name;
use storage::deliberate_bug::Bug;
use storage::route_info::{QueueList, Topic};
use storage::{Position, RouteInfo};
use twox_hash::XxHash3_64;

/// Each shard has its own lock, so connections rarely contend.
const SHARDS: usize = 16;
/// Approximate overhead of an entry, excluding its body.
const ENTRY_BYTES: usize = 192;

/// A size-bounded cache of route bodies, keyed by topic and JSON style.
#[derive(Debug)]
pub struct RouteCache {
    shards: Box<[Mutex<Shard>]>,
    shard_bytes_max: usize,
    /// Random, so that clients cannot choose topics that all hash to one shard.
    seed: u64,
    /// Lookups that found a valid body.
    pub hits: Counter,
    /// Lookups that found no valid body.
    pub misses: Counter,
}

#[derive(Debug, Default)]
struct Shard {
    standard: HashMap<Name, Entry>,
    old: HashMap<Name, Entry>,
    /// Keys in eviction order. An entry that was used since it was queued gets a second chance.
    order: VecDeque<(Name, JsonStyle)>,
    shared: HashMap<SharedKey, SharedBody>,
    bytes: usize,
}

/// Everything that a shared body depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct SharedKey {
    /// The memory address of the queue list.
    queues: usize,
    brokers: Position,
    style: JsonStyle,
}

#[derive(Debug)]
struct SharedBody {
    body: Bytes,
    /// Keeps the list alive, so that its address cannot be reused.
    queues: QueueList,
    entries: usize,
}

impl SharedBody {
    fn cost(&self) -> usize {
        self.body.len() + size_of_val(&*self.queues) + ENTRY_BYTES
    }
}

#[derive(Debug)]
struct Entry {
    body: Bytes,
    shared: Option<SharedKey>,
    topic: Position,
    brokers: Position,
    /// A revision at which the entry is known to be valid.
    valid_at: Option<u64>,
    used: bool,
}

impl Shard {
    fn map(&mut self, style: JsonStyle) -> &mut HashMap<Name, Entry> {
        match style {
            JsonStyle::Standard => &mut self.standard,
            JsonStyle::Old => &mut self.old,
        }
    }

    fn insert(&mut self, topic: &str, style: JsonStyle, queues: &QueueList, mut entry: Entry) {
        if let Some(key) = entry.shared {
            let first = || SharedBody { body: entry.body.clone(), queues: queues.clone(), entries: 0 };
            let shared = self.shared.entry(key).or_insert_with(first);
            self.bytes += if shared.entries == 0 { shared.cost() } else { 0 };
            shared.entries += 1;
            entry.body = shared.body.clone();
        }
        self.bytes += cost(topic, &entry);
        let name = Name::from(topic);
        match self.map(style).insert(Name::clone(&name), entry) {
            Some(before) => self.release(topic, &before),
            None => self.order.push_back((name, style)),
        }
    }

    /// Accounts for a removed entry, and frees its shared body if no other entry uses it.
    fn release(&mut self, topic: &str, entry: &Entry) {
        self.bytes -= cost(topic, entry);
        let Some(key) = &entry.shared else { return };
        let Some(shared) = self.shared.get_mut(key) else { return };
        shared.entries -= 1;
        if shared.entries == 0 {
            self.bytes -= shared.cost();
            self.shared.remove(key);
        }
    }

    fn shrink_to(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max {
            let Some((topic, style)) = self.order.pop_front() else { return };
            let Some(entry) = self.map(style).get_mut(&topic) else { continue };
            if std::mem::take(&mut entry.used) {
                self.order.push_back((topic, style));
                continue;
            }
            if let Some(entry) = self.map(style).remove(&topic) {
                self.release(&topic, &entry);
            }
        }
    }
}

fn cost(topic: &str, entry: &Entry) -> usize {
    topic.len() + ENTRY_BYTES + if entry.shared.is_some() { 0 } else { entry.body.len() }
}

impl RouteCache {
    /// Creates a cache limited to roughly `bytes_max`. Zero disables caching.
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        Self {
            shards: (0..SHARDS).map(|_| Mutex::default()).collect(),
            shard_bytes_max: bytes_max / SHARDS,
            seed: RandomState::new().hash_one(()),
            hits: Counter::default(),
            misses: Counter::default(),
        }
    }

    /// Implements [`RouteCache::body`]. `is_shareable` is called on a miss, and returns whether the route
    /// depends only on the topic's queues.
    pub(super) fn get_or_encode(
        &self,
        table: &RouteInfo,
        topic: &str,
        style: JsonStyle,
        is_shareable: impl FnOnce() -> bool,
        encode: impl FnOnce() -> Option<Bytes>,
    ) -> Option<Bytes> {
        if let Some(body) = self.get(table, topic, style) {
            self.hits.add_one();
            return Some(body);
        }
        let Some(Topic { version, queues, .. }) = table.topic(topic) else {
            self.misses.add_one();
            return None;
        };
        let brokers = table.brokers_version();
        let key = SharedKey { queues: Arc::as_ptr(queues).addr(), brokers, style };
        let shared = is_shareable().then_some(key);
        let found = shared.and_then(|key| Some(self.shard(topic)?.shared.get(&key)?.body.clone()));
        let counter = if found.is_some() { &self.hits } else { &self.misses };
        counter.add_one();
        let body = found.or_else(encode)?;
        if body.len() < self.shard_bytes_max
            && let Some(mut shard) = self.shard(topic)
        {
            let valid_at = table.revision().map(|id| id.index);
            let entry = Entry { body: body.clone(), shared, topic: *version, brokers, valid_at, used: false };
            shard.insert(topic, style, queues, entry);
            shard.shrink_to(self.shard_bytes_max);
        }
        Some(body)
    }

    /// Returns the current size in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.shards.iter().map(|s| s.lock().bytes).sum()
    }

    fn shard(&self, topic: &str) -> Option<parking_lot::MutexGuard<'_, Shard>> {
        let hash = XxHash3_64::oneshot_with_seed(self.seed, topic.as_bytes());
        let index = usize::try_from(hash % self.shards.len() as u64).unwrap_or(0);
        self.shards.get(index).map(|shard| shard.lock())
    }

    fn get(&self, table: &RouteInfo, topic: &str, style: JsonStyle) -> Option<Bytes> {
        let mut shard = self.shard(topic)?;
        let entry = shard.map(style).get_mut(topic)?;
        let revision = table.revision().map(|id| id.index);
        if entry.valid_at != revision && !Bug::StaleRouteCache.is_on() {
            let valid = table.topic(topic).is_some_and(|now| now.version == entry.topic)
                && table.brokers_version() == entry.brokers;
            if !valid {
                return None;
            }
            entry.valid_at = revision;
        }
        entry.used = true;
        Some(entry.body.clone())
    }
}

#[cfg(test)]
mod tests;
