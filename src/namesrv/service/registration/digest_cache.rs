//! Caches the body digests of registrations that changed nothing. The table stores the digest of each
//! broker's last change; this cache adds the digests of bodies that turned out to be no-ops when parsed.

use super::parsed::KnownTopics;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use storage::route_info::{BodyDigest, BrokerKey};
use storage::{Position, RouteInfo};

/// With split registration, a broker sends its table in several pieces.
const DIGESTS_PER_BROKER: usize = 4;
/// How far the cache may outgrow the table's broker count before departed brokers are evicted.
const DEPARTED_MAX: usize = 1024;

/// For each broker, the digests of its last few no-op registrations, each with the group version at the time.
/// The same bytes at the same group version are always a no-op. Only accepted registrations are cached, so
/// the number of brokers in the table bounds the cache.
#[derive(Debug, Default)]
pub(super) struct DigestCache {
    entries: Mutex<HashMap<BrokerKey, Entry>>,
    /// Digests of the bodies that this node is parsing or proposing, with the number of copies of each.
    in_progress: Mutex<HashMap<u128, usize>>,
}

/// Marks a digest as in progress until dropped.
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

#[derive(Debug, Default)]
struct Entry {
    digests: VecDeque<BodyDigest>,
    /// The topics from the broker's last registration, used to speed up parsing when the digest differs.
    topics: Option<Arc<KnownTopics>>,
}

impl DigestCache {
    /// Returns the current group version if the table or the cache records this digest as a no-op at that
    /// version.
    pub(super) fn unchanged_by(
        &self,
        table: &RouteInfo,
        broker: &BrokerKey,
        digest: u128,
    ) -> Option<Position> {
        table.unchanged_by(broker, digest).or_else(|| {
            let now = table.group_version(&table.live(broker)?.broker);
            self.version(broker, digest).filter(|version| *version == now)
        })
    }

    /// Returns the last group version at which this digest was found to be a no-op.
    fn version(&self, broker: &BrokerKey, digest: u128) -> Option<Position> {
        Some(self.lock().get(broker)?.digests.iter().find(|known| known.digest == digest)?.group_version)
    }

    /// Marks a body as in progress on this node.
    pub(super) fn begin(self: &Arc<Self>, digest: u128) -> InProgress {
        *self.in_progress().entry(digest).or_default() += 1;
        InProgress { cache: Arc::clone(self), digest }
    }

    pub(super) fn is_in_progress(&self, digest: u128) -> bool {
        self.in_progress().contains_key(&digest)
    }

    fn in_progress(&self) -> MutexGuard<'_, HashMap<u128, usize>> {
        self.in_progress.lock()
    }

    /// Returns the broker's topics that are already in the table.
    pub(super) fn known_topics(&self, broker: &BrokerKey) -> Option<Arc<KnownTopics>> {
        self.lock().get(broker)?.topics.clone()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<BrokerKey, Entry>> {
        self.entries.lock()
    }

    /// Adds a registration that changes nothing at this group version. Without a digest, only its topics are kept.
    pub(super) fn insert(
        &self,
        table: &RouteInfo,
        broker: &BrokerKey,
        digest: Option<u128>,
        group_version: Position,
        topics: Option<KnownTopics>,
    ) {
        let mut entries = self.lock();
        if entries.len() > table.live_brokers().len() + DEPARTED_MAX {
            entries.retain(|broker, _| table.live(broker).is_some());
        }
        let Entry { digests, topics: last } = entries.entry(broker.clone()).or_default();
        if let Some(digest) = digest {
            digests.retain(|known| known.digest != digest);
            if digests.len() == DIGESTS_PER_BROKER {
                digests.pop_front();
            }
            digests.push_back(BodyDigest { digest, group_version });
        }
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
    fn different_digest_or_broker_is_a_miss() {
        let cache = DigestCache::default();
        cache.insert(&RouteInfo::default(), &broker(1), Some(7), at(3), None);
        let known = [(1, 7), (1, 8), (2, 7)].map(|(number, digest)| cache.version(&broker(number), digest));
        assert_eq!(known, [Some(at(3)), None, None]);
    }

    #[test]
    fn recent_digests_are_kept_and_updated_in_place() {
        let cache = DigestCache::default();
        for digest in 0..6 {
            cache.insert(&RouteInfo::default(), &broker(1), Some(digest), at(3), None);
        }
        let contained: Vec<bool> = (0..6).map(|digest| cache.version(&broker(1), digest).is_some()).collect();
        assert_eq!(contained, [false, false, true, true, true, true]);
        cache.insert(&RouteInfo::default(), &broker(1), Some(2), at(9), None);
        assert_eq!(cache.version(&broker(1), 2), Some(at(9)));
        assert_eq!(cache.version(&broker(1), 3), Some(at(3)), "no other digest should be evicted");
    }

    #[test]
    fn digest_is_in_progress_until_its_last_copy_is_dropped() {
        let cache = Arc::new(DigestCache::default());
        for copy in [cache.begin(7), cache.begin(7)] {
            assert!(cache.is_in_progress(7) && !cache.is_in_progress(8));
            drop(copy);
        }
        assert!(cache.in_progress().is_empty());
    }

    #[test]
    fn departed_brokers_are_forgotten() {
        let cache = DigestCache::default();
        for n in 0..DEPARTED_MAX * 3 {
            cache.insert(&RouteInfo::default(), &broker(n), Some(1), at(1), None);
        }
        assert!(cache.lock().len() <= DEPARTED_MAX + 1);
    }
}
