//! Queue lists shared between topics.
//!
//! Most topics in a cluster live on the same broker groups with only a few distinct queue configurations, so
//! a command that touches thousands of topics allocates only a few lists. Sharing is not observable: the
//! tables compare equal either way.

use crate::command::{Name, QueueConfig};
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

/// Queues per broker group, sorted by name, without duplicates.
pub type QueueList = Arc<[(Name, QueueConfig)]>;

/// Returns the list's address, which identifies it for as long as it is alive.
pub(super) fn address(list: &QueueList) -> usize {
    Arc::as_ptr(list).addr()
}

/// Maps (old list address, change) to (old list, new list) within one command. Holding the old list keeps its
/// address from being reused.
type Memo<K> = HashMap<(usize, K), (QueueList, QueueList)>;

fn memoized<K: Eq + std::hash::Hash>(
    memo: &mut Memo<K>,
    old: &QueueList,
    change: K,
    new: impl FnOnce(&QueueList) -> QueueList,
) -> QueueList {
    let (_, list) = memo.entry((address(old), change)).or_insert_with(|| (old.clone(), new(old)));
    list.clone()
}

/// Sets the queues on one broker group in many lists.
pub(super) struct SetQueue<'a> {
    broker: &'a Name,
    /// The empty list, the starting point for a new topic.
    empty: QueueList,
    memo: Memo<QueueConfig>,
    /// The last call and its result. Consecutive topics are usually alike.
    last: Option<((usize, QueueConfig), QueueList, Option<QueueConfig>)>,
}

impl<'a> SetQueue<'a> {
    pub(super) fn on(broker: &'a Name) -> Self {
        Self { broker, empty: QueueList::default(), memo: Memo::new(), last: None }
    }

    /// Returns the list for a topic that exists only on this broker group.
    pub(super) fn alone(&mut self, queue: QueueConfig) -> QueueList {
        let empty = self.empty.clone();
        self.set(&empty, queue).0
    }

    /// Returns `old` with this broker group's queues set to `queue`, and the previous queues.
    pub(super) fn set(&mut self, old: &QueueList, queue: QueueConfig) -> (QueueList, Option<QueueConfig>) {
        let call = (address(old), queue);
        if let Some((_, list, before)) = self.last.as_ref().filter(|(last, ..)| *last == call) {
            return (list.clone(), *before);
        }
        let broker = self.broker;
        let found = old.binary_search_by(|(other, _)| other.cmp(broker));
        let before = found.ok().and_then(|index| old.get(index)).map(|(_, queue)| *queue);
        let list = memoized(&mut self.memo, old, queue, |old| {
            let index = found.unwrap_or_else(|index| index);
            let (head, tail) = old.split_at(index);
            let tail = tail.get(usize::from(found.is_ok())..).unwrap_or_default();
            head.iter().cloned().chain([(broker.clone(), queue)]).chain(tail.iter().cloned()).collect()
        });
        self.last = Some((call, list.clone(), before));
        (list, before)
    }
}

/// Removes a sorted set of broker groups from many lists.
pub(super) struct WithoutBrokers<'a> {
    gone: Vec<&'a Name>,
    memo: Memo<()>,
}

impl<'a> WithoutBrokers<'a> {
    pub(super) fn new(gone: impl Iterator<Item = &'a Name>) -> Self {
        Self { gone: gone.collect(), memo: Memo::new() }
    }

    /// Returns `old` without the removed broker groups.
    pub(super) fn of(&mut self, old: &QueueList) -> QueueList {
        let gone = &self.gone;
        memoized(&mut self.memo, old, (), |old| {
            let mut next = gone.iter().copied().peekable();
            let kept = old.iter().filter(|(broker, _)| {
                while next.next_if(|name| *name < broker).is_some() {}
                next.next_if(|name| *name == broker).is_none()
            });
            kept.cloned().collect()
        })
    }
}

/// Interns queue lists.
#[derive(Default)]
pub(super) struct ListInterner(HashSet<QueueList>);

impl ListInterner {
    /// Returns the interned list equal to `list`. A new list gets its broker names from `name`.
    pub(super) fn intern(&mut self, list: &QueueList, mut name: impl FnMut(&Name) -> Name) -> QueueList {
        if let Some(list) = self.0.get(list) {
            return list.clone();
        }
        let list: QueueList = list.iter().map(|(broker, queue)| (name(broker), *queue)).collect();
        self.0.insert(list.clone());
        list
    }
}

/// An LRU cache of lists and their encodings. With it, hashing, writing or reading 10,000 topics that share a
/// list of 300 broker groups processes that list only once.
#[derive(Default)]
pub(super) struct RecentLists(VecDeque<(QueueList, Vec<u8>)>);

impl RecentLists {
    /// More than one, because a few kinds of topics may alternate in name order.
    const LISTS_MAX: usize = 8;
    /// Limit on all cached encodings. A single larger list is cached on its own.
    const BYTES_MAX: usize = 1 << 20;

    /// Returns the encoding of `list`, calling `encode` on a cache miss.
    pub(super) fn bytes_of<E>(
        &mut self,
        list: &QueueList,
        encode: impl FnOnce() -> Result<Vec<u8>, E>,
    ) -> Result<&[u8], E> {
        if self.move_to_front(|recent, _| Arc::ptr_eq(recent, list)).is_none() {
            self.add(list.clone(), encode()?);
        }
        Ok(self.0.front().map_or(&[], |(_, bytes)| bytes))
    }

    /// Returns the cached list with this encoding.
    pub(super) fn list_of(&mut self, bytes: &[u8]) -> Option<QueueList> {
        self.move_to_front(|_, recent| recent == bytes).cloned()
    }

    /// Inserts a list, evicting the least recently used ones as needed.
    pub(super) fn add(&mut self, list: QueueList, bytes: Vec<u8>) {
        self.0.truncate(Self::LISTS_MAX - 1);
        let mut total = bytes.len();
        self.0.retain(|(_, older)| {
            total += older.len();
            total <= Self::BYTES_MAX
        });
        self.0.push_front((list, bytes));
    }

    /// Moves the first match to the front.
    fn move_to_front(&mut self, matches: impl Fn(&QueueList, &[u8]) -> bool) -> Option<&QueueList> {
        let index = self.0.iter().position(|(list, bytes)| matches(list, bytes))?;
        let found = self.0.remove(index)?;
        self.0.push_front(found);
        self.0.front().map(|(list, _)| list)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_lists_are_bounded_in_count_and_bytes() {
        let mut lists = RecentLists::default();
        let mut add = |bytes| {
            lists.add(QueueList::default(), vec![0; bytes]);
            lists.0.len()
        };
        assert_eq!([1; 10].map(&mut add).last(), Some(&RecentLists::LISTS_MAX));
        let half = RecentLists::BYTES_MAX / 2;
        assert_eq!([half, half, half, 3 * half, 1].map(add), [RecentLists::LISTS_MAX, 2, 2, 1, 1]);
    }
}
