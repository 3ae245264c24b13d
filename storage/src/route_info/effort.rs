//! Estimates the cost of a change up front. A 100-byte request can remove a broker with ten thousand topics,
//! and it must not block other tasks on its thread.

use super::{BrokerKey, RouteInfo};
use crate::command::{Change, Name, QueueConfig, Registration};

/// Copying this many reverse index entries costs about as much as visiting one row.
const NUMBERS_PER_ROW: usize = 256;

impl RouteInfo {
    /// Estimates how many rows are visited to check or apply a change.
    #[must_use]
    pub fn rows_touched(&self, change: &Change) -> usize {
        match change {
            Change::RegisterBroker(registration) | Change::RegisterBrokerWithDigest(registration, _) => {
                change.parts()
                    + self.rows_moved(registration)
                    + self.topic_count(&registration.broker) / NUMBERS_PER_ROW
            }
            Change::RemoveBrokers(removals) => {
                let topics = removals.brokers.iter().map(|removal| self.topic_count(&removal.broker));
                self.static_topics.len() + topics.sum::<usize>()
            }
            Change::SetWritePermission(permission) => self.topic_count(&permission.broker),
            // Evicting the oldest deleted topic scans all of them.
            Change::DeleteTopic(delete) => {
                1 + self.deleted.len()
                    + self.topic(&delete.topic).map_or(0, |topic| self.index_rows(&topic.queues))
            }
            Change::RegisterTopic(topic) => change.parts() + self.index_rows(&topic.queues),
            _ => change.parts(),
        }
    }

    /// Adding or removing a topic copies the index of each of its broker groups.
    fn index_rows(&self, queues: &[(Name, QueueConfig)]) -> usize {
        queues.iter().map(|(broker, _)| self.topic_count(broker)).sum::<usize>() / NUMBERS_PER_ROW
    }

    /// Counts the rows of brokers that a registration may move, replace or leave without a master.
    fn rows_moved(&self, r: &Registration) -> usize {
        let key = BrokerKey { cluster: r.cluster.clone(), address: r.address.clone() };
        let before = self.live.get(&key);
        let stays = before.is_some_and(|live| live.broker == r.broker && live.id == r.id);
        if stays && !self.settings.delete_topic_with_broker_registration {
            return 0;
        }
        let moved = before.filter(|live| live.broker != r.broker);
        self.topic_count(&r.broker)
            + moved.map_or(0, |live| self.static_topics.len() + self.topic_count(&live.broker))
    }
}
