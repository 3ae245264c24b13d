//! Registrations that were found to change nothing, by their body digest.

use super::known_topics::KnownTopics;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use storage::route_info::BrokerKey;
use storage::{Position, RouteInfo};

/// Digests per broker: with split registration a broker sends its table in several pieces.
const DIGESTS_PER_BROKER: usize = 4;
/// Brokers that the cache may hold beyond the number of brokers in the table before it drops the departed ones.
const DEPARTED_MAX: usize = 1024;

/// Per broker, the digests of the last few registrations that changed nothing, each with the group version at that
/// time: the same bytes at the same group version change nothing either. Only accepted registrations get into the
/// cache, so the number of brokers in the table bounds it.
#[derive(Debug, Default)]
pub(super) struct DigestCache {
    entries: Mutex<HashMap<BrokerKey, Entry>>,
    /// Digests of the bodies that this node parses or proposes now, and how many copies of each.
    in_progress: Mutex<HashMap<u128, usize>>,
}

/// A digest is in progress until this is dropped.
pub(super) struct InProgress {
    cache: Arc<DigestCache>,
    digest: u128,
}

impl Drop for InProgress {
    fn drop(&mut self) {
        let mut in_progress = self.cache.in_progress();
        if let Some(copies @ 2..) = in_progress.remove(&self.digest) {
            in_progress.insert(self.digest, copies - 1);
        }
    }
}

/// The entry of one broker.
#[derive(Debug, Default)]
struct Entry {
    digests: VecDeque<KnownDigest>,
    /// The topics of its last registration, for one with other bytes.
    topics: Option<Arc<KnownTopics>>,
}

/// A registration that changed nothing.
#[derive(Debug, Clone, Copy)]
struct KnownDigest {
    digest: u128,
    group_version: Position,
    /// The checksum of its header, which was checked.
    crc32: i32,
}

impl DigestCache {
    /// Whether this checksum was found to be that of the body with this digest: then it need not be computed again.
    pub(super) fn is_checked(&self, broker: &BrokerKey, digest: u128, crc32: i32) -> bool {
        let is_same = |known: &KnownDigest| (known.digest, known.crc32) == (digest, crc32);
        self.lock().get(broker).is_some_and(|entry| entry.digests.iter().any(is_same))
    }

    /// Whether a registration with this digest was found to change nothing at this group version.
    pub(super) fn contains(&self, broker: &BrokerKey, digest: u128, group_version: Position) -> bool {
        self.version(broker, digest) == Some(group_version)
    }

    /// The last group version at which a registration with this digest was found to change nothing.
    pub(super) fn version(&self, broker: &BrokerKey, digest: u128) -> Option<Position> {
        Some(self.lock().get(broker)?.digests.iter().find(|known| known.digest == digest)?.group_version)
    }

    /// Notes that this node begins to work on a body.
    pub(super) fn begin(self: &Arc<Self>, digest: u128) -> InProgress {
        *self.in_progress().entry(digest).or_default() += 1;
        InProgress { cache: Arc::clone(self), digest }
    }

    pub(super) fn is_in_progress(&self, digest: u128) -> bool {
        self.in_progress().contains_key(&digest)
    }

    fn in_progress(&self) -> MutexGuard<'_, HashMap<u128, usize>> {
        self.in_progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The topics of the broker that the table is known to have.
    pub(super) fn known_topics(&self, broker: &BrokerKey) -> Option<Arc<KnownTopics>> {
        self.lock().get(broker)?.topics.clone()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<BrokerKey, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a registration that changes nothing at this group version.
    pub(super) fn insert(
        &self,
        table: &RouteInfo,
        broker: &BrokerKey,
        (digest, crc32): (u128, i32),
        group_version: Position,
        topics: Option<KnownTopics>,
    ) {
        let mut entries = self.lock();
        if entries.len() > table.live_brokers().len() + DEPARTED_MAX {
            entries.retain(|broker, _| table.live(broker).is_some());
        }
        let Entry { digests, topics: last } = entries.entry(broker.clone()).or_default();
        digests.retain(|known| known.digest != digest);
        if digests.len() == DIGESTS_PER_BROKER {
            digests.pop_front();
        }
        digests.push_back(KnownDigest { digest, group_version, crc32 });
        if let Some(topics) = topics
            && last.as_ref().is_none_or(|last| last.version <= topics.version)
        {
            *last = Some(Arc::new(topics));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broker(n: usize) -> BrokerKey {
        BrokerKey { cluster: "c".into(), address: format!("10.0.0.{n}:10911").into() }
    }

    fn at(index: u64) -> Position {
        Position { index, number: 0 }
    }

    #[test]
    fn another_group_version_or_digest_is_not_contained() {
        let cache = DigestCache::default();
        cache.insert(&RouteInfo::default(), &broker(1), (7, 99), at(3), None);
        assert!(cache.contains(&broker(1), 7, at(3)));
        assert!(!cache.contains(&broker(1), 7, at(4)));
        assert!(!cache.contains(&broker(1), 8, at(3)));
        assert!(!cache.contains(&broker(2), 7, at(3)));
        assert!(cache.is_checked(&broker(1), 7, 99));
        for (broker_number, digest, crc32) in [(1, 7, 98), (1, 8, 99), (2, 7, 99)] {
            assert!(!cache.is_checked(&broker(broker_number), digest, crc32));
        }
    }

    #[test]
    fn the_last_few_are_kept_and_a_newer_version_replaces_its_own() {
        let cache = DigestCache::default();
        for digest in 0..6 {
            cache.insert(&RouteInfo::default(), &broker(1), (digest, 99), at(3), None);
        }
        let contained: Vec<bool> = (0..6).map(|digest| cache.contains(&broker(1), digest, at(3))).collect();
        assert_eq!(contained, [false, false, true, true, true, true]);
        cache.insert(&RouteInfo::default(), &broker(1), (2, 99), at(9), None);
        assert!(!cache.contains(&broker(1), 2, at(3)));
        assert!(cache.contains(&broker(1), 3, at(3)), "nothing else was pushed out");
    }

    #[test]
    fn departed_brokers_are_forgotten() {
        let cache = DigestCache::default();
        for n in 0..DEPARTED_MAX * 3 {
            cache.insert(&RouteInfo::default(), &broker(n), (1, 99), at(1), None);
        }
        assert!(cache.lock().len() <= DEPARTED_MAX + 1);
    }
}
