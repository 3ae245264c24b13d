//! Interns queue data: a broker name together with a queue configuration.
//!
//! A broker has thousands of topics but few distinct configurations, so a topic stores a four-byte id per
//! broker group. Ids must never be observable: they differ between a node that replayed the log and one that
//! loaded a snapshot.

use crate::command::{Name, QueueConfig};
use foldhash::HashMap;
use imbl::{OrdMap, Vector};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::Arc;

/// Values per chunk. Assigning an id copies one chunk.
const CHUNK_LEN: usize = 128;

/// Ids whose encoding is kept while a snapshot or hash is computed. Each may hold a name of 1 KiB.
const ENCODED_IDS_MAX: usize = if cfg!(test) { 4 } else { 16_384 };

/// A topic's queues on one broker group.
pub(in crate::route_info) type QueueData = (Name, QueueConfig);

type Chunks = Arc<Vec<Arc<Vec<QueueData>>>>;

/// Identifies a broker name and queue configuration for as long as a topic uses them. Ids are reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct QueueDataId(u32);

impl QueueDataId {
    pub(in crate::route_info) fn index(self) -> usize {
        self.0 as usize
    }
}

/// Identifies an assignment of ids. If two versions are equal, every id has the same meaning in both.
#[derive(Debug, Clone)]
pub struct QueueDataVersion(Chunks);

/// A reference-counted set of queue data.
#[derive(Debug, Clone, Default)]
pub(in crate::route_info) struct QueueDataPool {
    /// Indexed by id. A free id keeps its last value.
    chunks: Chunks,
    free: Vector<QueueDataId>,
    by_broker: OrdMap<Name, BrokerQueues>,
}

/// The queue data of one broker group.
#[derive(Debug, Clone, Default)]
struct BrokerQueues {
    topics: usize,
    configs: OrdMap<[i32; 4], Usage>,
}

/// One configuration on one broker group.
#[derive(Debug, Clone, Copy)]
pub(in crate::route_info) struct Usage {
    pub(in crate::route_info) id: QueueDataId,
    pub(in crate::route_info) queue: QueueConfig,
    pub(in crate::route_info) topics: usize,
}

fn sort_key(queue: QueueConfig) -> [i32; 4] {
    [queue.read, queue.write, queue.perm, queue.sys_flag]
}

impl QueueDataPool {
    #[inline]
    pub(in crate::route_info) fn get(&self, id: QueueDataId) -> Option<&QueueData> {
        self.chunks.get(id.index() / CHUNK_LEN)?.get(id.index() % CHUNK_LEN)
    }

    /// Searches a topic's ids, which are sorted by broker name, like [`slice::binary_search`].
    pub(in crate::route_info) fn search(&self, ids: &[QueueDataId], broker: &str) -> Result<usize, usize> {
        ids.binary_search_by(|id| self.get(*id).map(|(name, _)| name.as_str()).cmp(&Some(broker)))
    }

    /// Returns a function like [`Self::search`] for one broker. If it will be called often, as `calls` says, all names are
    /// compared with the broker's in advance.
    pub(in crate::route_info) fn searcher(
        &self,
        broker: &str,
        calls: usize,
    ) -> impl Fn(&[QueueDataId]) -> Result<usize, usize> {
        let values = self.chunks.iter().flat_map(|chunk| chunk.iter());
        let order: Option<Vec<Ordering>> =
            (calls >= self.id_limit()).then(|| values.map(|(name, _)| name.as_str().cmp(broker)).collect());
        move |ids| match &order {
            Some(order) => ids.binary_search_by(|id| order[id.index()]),
            None => self.search(ids, broker),
        }
    }

    pub(in crate::route_info) fn version(&self) -> QueueDataVersion {
        QueueDataVersion(Arc::clone(&self.chunks))
    }

    #[inline]
    pub(in crate::route_info) fn has_version(&self, version: &QueueDataVersion) -> bool {
        Arc::ptr_eq(&self.chunks, &version.0)
    }

    /// Returns one more than the highest id ever assigned.
    pub(in crate::route_info) fn id_limit(&self) -> usize {
        self.chunks.last().map_or(0, |last| (self.chunks.len() - 1) * CHUNK_LEN + last.len())
    }

    /// Returns the number of ids in use.
    pub(in crate::route_info) fn len(&self) -> usize {
        self.id_limit() - self.free.len()
    }

    /// Returns an encoder for ids, which calls `encode` only once for most of them.
    pub(in crate::route_info) fn encoder(&self, encode: fn(&QueueData) -> Vec<u8>) -> Encoder<'_> {
        let values = self.chunks.iter().flat_map(|chunk| chunk.iter());
        Encoder { pool: self, encode, encoded: values.take(ENCODED_IDS_MAX).map(encode).collect() }
    }

    /// Returns the number of topics on a broker group.
    pub(in crate::route_info) fn topic_count(&self, broker: &str) -> usize {
        self.by_broker.get(broker).map_or(0, |queues| queues.topics)
    }

    /// Returns the broker groups that have topics.
    pub(in crate::route_info) fn brokers(&self) -> impl Iterator<Item = &Name> {
        self.by_broker.keys()
    }

    /// Returns, by id, the index of its broker group in [`Self::brokers`].
    pub(in crate::route_info) fn broker_ranks(&self) -> Vec<usize> {
        let mut ranks = vec![0; self.id_limit()];
        for (rank, broker) in self.brokers().enumerate() {
            self.uses_of(broker).for_each(|used| ranks[used.id.index()] = rank);
        }
        ranks
    }

    pub(in crate::route_info) fn contains(&self, broker: &str, queue: QueueConfig) -> bool {
        self.by_broker.get(broker).is_some_and(|queues| queues.configs.contains_key(&sort_key(queue)))
    }

    /// Returns the configurations in use on a broker group.
    pub(in crate::route_info) fn uses_of(&self, broker: &str) -> impl Iterator<Item = Usage> + use<'_> {
        self.by_broker.get(broker).into_iter().flat_map(|queues| queues.configs.values()).copied()
    }

    /// Records that `topics` more topics use this configuration, and returns its id.
    pub(in crate::route_info) fn acquire(
        &mut self,
        broker: &Name,
        queue: QueueConfig,
        topics: usize,
    ) -> QueueDataId {
        let mut of_broker = self.by_broker.get(broker).cloned().unwrap_or_default();
        let id = self.acquire_in(&mut of_broker, broker, queue, topics);
        self.by_broker.insert(broker.clone(), of_broker);
        id
    }

    /// Like [`Self::acquire`], for one topic per configuration.
    pub(in crate::route_info) fn acquire_each(
        &mut self,
        broker: &Name,
        queues: impl Iterator<Item = QueueConfig>,
    ) -> Vec<QueueDataId> {
        let mut of_broker = self.by_broker.get(broker).cloned().unwrap_or_default();
        // Counting in a plain map first saves a change of the persistent one per topic.
        let mut counts: HashMap<QueueConfig, (QueueDataId, usize)> = HashMap::default();
        let count = |queue| {
            let first = || (self.acquire_in(&mut of_broker, broker, queue, 0), 0);
            let (id, topics) = counts.entry(queue).or_insert_with(first);
            *topics += 1;
            *id
        };
        let ids: Vec<_> = queues.map(count).collect();
        for (queue, (_, topics)) in counts {
            self.acquire_in(&mut of_broker, broker, queue, topics);
        }
        if !ids.is_empty() {
            self.by_broker.insert(broker.clone(), of_broker);
        }
        ids
    }

    fn acquire_in(
        &mut self,
        of_broker: &mut BrokerQueues,
        broker: &Name,
        queue: QueueConfig,
        topics: usize,
    ) -> QueueDataId {
        of_broker.topics += topics;
        if let Some(used) = of_broker.configs.get_mut(&sort_key(queue)) {
            used.topics += topics;
            return used.id;
        }
        let id = self.assign((broker.clone(), queue));
        of_broker.configs.insert(sort_key(queue), Usage { id, queue, topics });
        id
    }

    fn assign(&mut self, value: QueueData) -> QueueDataId {
        // The state size limit keeps the count far below 2³².
        let next = QueueDataId(u32::try_from(self.id_limit()).unwrap_or(u32::MAX));
        let id = self.free.pop_back().unwrap_or(next);
        let chunks = Arc::make_mut(&mut self.chunks);
        match chunks.get_mut(id.index() / CHUNK_LEN).map(Arc::make_mut) {
            Some(chunk) => match chunk.get_mut(id.index() % CHUNK_LEN) {
                Some(slot) => *slot = value,
                None => chunk.push(value),
            },
            None => chunks.push(Arc::new(vec![value])),
        }
        id
    }

    /// Records that `topics` fewer topics use this configuration.
    pub(in crate::route_info) fn release(&mut self, broker: &str, queue: QueueConfig, topics: usize) {
        debug_assert!(self.contains(broker, queue), "no topic on {broker} uses {queue:?}");
        let Some(of_broker) = self.by_broker.get_mut(broker) else { return };
        let Some(used) = of_broker.configs.get_mut(&sort_key(queue)) else { return };
        of_broker.topics -= topics;
        used.topics -= topics;
        if used.topics == 0 {
            self.free.push_back(used.id);
            of_broker.configs.remove(&sort_key(queue));
        }
        if of_broker.topics == 0 {
            self.by_broker.remove(broker);
        }
    }

    /// Frees all ids of a broker group.
    pub(in crate::route_info) fn release_all(&mut self, broker: &str) {
        if let Some(of_broker) = self.by_broker.remove(broker) {
            self.free.extend(of_broker.configs.values().map(|used| used.id));
        }
    }

    /// Returns whether the reference counts equal `topics`, which is indexed by id.
    pub(in crate::route_info) fn matches(&self, topics: &[usize]) -> bool {
        let mut counted = vec![0; self.id_limit()];
        let mut ids = 0;
        for (broker, of_broker) in &self.by_broker {
            for (key, used) in &of_broker.configs {
                let value = self.get(used.id).map(|(name, queue)| (name, sort_key(*queue)));
                match counted.get_mut(used.id.index()) {
                    Some(count) if value == Some((broker, *key)) && used.topics > 0 => *count += used.topics,
                    _ => return false,
                }
            }
            ids += of_broker.configs.len();
            if of_broker.topics != of_broker.configs.values().map(|used| used.topics).sum::<usize>() {
                return false;
            }
        }
        ids == self.len() && counted == topics
    }
}

/// See [`QueueDataPool::encoder`].
pub(in crate::route_info) struct Encoder<'a> {
    pool: &'a QueueDataPool,
    encode: fn(&QueueData) -> Vec<u8>,
    encoded: Vec<Vec<u8>>,
}

impl Encoder<'_> {
    pub(in crate::route_info) fn encode(&self, id: QueueDataId) -> Cow<'_, [u8]> {
        debug_assert!(self.pool.get(id).is_some(), "{id:?} was never assigned");
        match self.encoded.get(id.index()) {
            Some(bytes) => Cow::Borrowed(bytes),
            None => Cow::Owned(self.pool.get(id).map(self.encode).unwrap_or_default()),
        }
    }
}
