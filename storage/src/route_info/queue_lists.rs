//! Lists that many topics share. In a cluster most topics are on the same broker names with few different queue data, so
//! a command that touches thousands of topics makes a few lists.
//! What is shared shows nowhere: the tables are equal either way.

use crate::command::{Name, QueueConfig};
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

/// Queues per broker name, in name order, no name twice.
pub type QueueList = Arc<[(Name, QueueConfig)]>;

/// Stands for a list while it is kept: topics that share one have the same.
pub(super) fn address(list: &QueueList) -> usize {
    Arc::as_ptr(list).addr()
}

/// The lists that a command makes of others by one change. The old lists are kept, so that an address stands for one.
type Made<K> = HashMap<(usize, K), (QueueList, QueueList)>;

fn make<K: Eq + std::hash::Hash>(
    made: &mut Made<K>,
    old: &QueueList,
    change: K,
    new: impl FnOnce(&QueueList) -> QueueList,
) -> QueueList {
    let (_, list) = made.entry((address(old), change)).or_insert_with(|| (old.clone(), new(old)));
    list.clone()
}

/// Sets the queues on one broker name in many lists.
pub(super) struct SetQueue<'a> {
    broker: &'a Name,
    /// The list of a topic that has no queues yet.
    none: QueueList,
    made: Made<QueueConfig>,
    /// The last call and its result: most topics are like the one before.
    last: Option<((usize, QueueConfig), QueueList, Option<QueueConfig>)>,
}

impl<'a> SetQueue<'a> {
    pub(super) fn on(broker: &'a Name) -> Self {
        Self { broker, none: QueueList::default(), made: Made::new(), last: None }
    }

    /// The list of a topic that is on this broker name alone.
    pub(super) fn alone(&mut self, queue: QueueConfig) -> QueueList {
        let none = self.none.clone();
        self.set(&none, queue).0
    }

    /// The list with these queues, and the queues of before.
    pub(super) fn set(&mut self, old: &QueueList, queue: QueueConfig) -> (QueueList, Option<QueueConfig>) {
        let call = (address(old), queue);
        if let Some((_, list, before)) = self.last.as_ref().filter(|(last, ..)| *last == call) {
            return (list.clone(), *before);
        }
        let broker = self.broker;
        let found = old.binary_search_by(|(other, _)| other.cmp(broker));
        let before = found.ok().and_then(|place| old.get(place)).map(|(_, queue)| *queue);
        let list = make(&mut self.made, old, queue, |old| {
            let place = found.unwrap_or_else(|place| place);
            let (head, tail) = old.split_at(place);
            let tail = tail.get(usize::from(found.is_ok())..).unwrap_or_default();
            head.iter().cloned().chain([(broker.clone(), queue)]).chain(tail.iter().cloned()).collect()
        });
        self.last = Some((call, list.clone(), before));
        (list, before)
    }
}

/// Takes broker names, in order, out of many lists.
pub(super) struct WithoutBrokers<'a> {
    gone: Vec<&'a Name>,
    made: Made<()>,
}

impl<'a> WithoutBrokers<'a> {
    pub(super) fn new(gone: impl Iterator<Item = &'a Name>) -> Self {
        Self { gone: gone.collect(), made: Made::new() }
    }

    /// The list without them.
    pub(super) fn of(&mut self, old: &QueueList) -> QueueList {
        let gone = &self.gone;
        make(&mut self.made, old, (), |old| {
            let mut next = gone.iter().copied().peekable();
            let kept = old.iter().filter(|(broker, _)| {
                while next.next_if(|name| *name < broker).is_some() {}
                next.next_if(|name| *name == broker).is_none()
            });
            kept.cloned().collect()
        })
    }
}

/// Equal lists become one.
#[derive(Default)]
pub(super) struct EqualLists(HashSet<QueueList>);

impl EqualLists {
    /// The equal list that was there already; or a new one, with the copies of the broker names that `name` gives.
    pub(super) fn one(&mut self, list: &QueueList, mut name: impl FnMut(&Name) -> Name) -> QueueList {
        if let Some(list) = self.0.get(list) {
            return list.clone();
        }
        let list: QueueList = list.iter().map(|(broker, queue)| (name(broker), *queue)).collect();
        self.0.insert(list.clone());
        list
    }
}

/// The last few lists with their bytes. Hashing, writing or reading 10,000 topics that share a list of 300 broker names then
/// goes over its names once.
#[derive(Default)]
pub(super) struct RecentLists(VecDeque<(QueueList, Vec<u8>)>);

impl RecentLists {
    /// Topics of a few kinds may alternate in name order.
    const LISTS_MAX: usize = 8;
    /// Of all lists; a larger one is kept alone.
    const BYTES_MAX: usize = 1 << 20;

    /// The bytes of a list; `encode` makes them unless it is a recent one.
    pub(super) fn bytes_of<E>(
        &mut self,
        list: &QueueList,
        encode: impl FnOnce() -> Result<Vec<u8>, E>,
    ) -> Result<&[u8], E> {
        if self.use_first(|recent, _| Arc::ptr_eq(recent, list)).is_none() {
            self.add(list.clone(), encode()?);
        }
        Ok(self.0.front().map_or(&[], |(_, bytes)| bytes))
    }

    /// The recent list that has these bytes.
    pub(super) fn list_of(&mut self, bytes: &[u8]) -> Option<QueueList> {
        self.use_first(|_, recent| recent == bytes).cloned()
    }

    /// Takes the place of the lists that were unused for longest.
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
    fn use_first(&mut self, matches: impl Fn(&QueueList, &[u8]) -> bool) -> Option<&QueueList> {
        let place = self.0.iter().position(|(list, bytes)| matches(list, bytes))?;
        let found = self.0.remove(place)?;
        self.0.push_front(found);
        self.0.front().map(|(list, _)| list)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_lists_are_bounded_in_number_and_in_bytes() {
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
