//! How much work a change is, estimated before it is done: a request of a hundred bytes may remove a broker with ten thousand
//! topics, and must not hold up what shares its thread.

use super::{BrokerKey, RouteInfo};
use crate::command::{Change, Name, QueueConfig, Registration};

/// So many numbers of the reverse index are copied in the time that one row takes.
const NUMBERS_PER_ROW: usize = 256;

impl RouteInfo {
    /// About how many rows of the tables are looked at to check a change, or to apply it.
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
            // The oldest one gives way.
            Change::DeleteTopic(delete) => {
                1 + self.deleted.len()
                    + self.topic(&delete.topic).map_or(0, |topic| self.index_rows(&topic.queues))
            }
            Change::RegisterTopic(topic) => change.parts() + self.index_rows(&topic.queues),
            _ => change.parts(),
        }
    }

    /// A topic that comes or goes copies the index of each of its broker names.
    fn index_rows(&self, queues: &[(Name, QueueConfig)]) -> usize {
        queues.iter().map(|(broker, _)| self.topic_count(broker)).sum::<usize>() / NUMBERS_PER_ROW
    }

    /// The rows of brokers that a registration may move, replace or leave without a master.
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
