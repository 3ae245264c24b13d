//! Tracks topic changes that this node failed to apply.
//!
//! A registration with an unchanged DataVersion does not modify known topics. If one change is lost and the
//! next is applied, the table has the broker's current version, and no full registration would ever restore
//! the lost change. This node therefore remembers the topics of any registration that it refused or failed to
//! commit.

use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::{Name, QueueConfig, Registration, StaticTopicInfo};
use storage::route_info::BrokerKey;
use tokio::time::Instant;

/// The maximum number of topics to track per broker. A sample is enough, because a repair compares all
/// topics.
const TOPICS_MAX: usize = 256;
/// How long a suspect is kept: several registration periods. A topic that no registration has listed by then
/// was deleted on its broker.
const KEPT_FOR: Duration = Duration::from_secs(300);

/// The suspect topics of each registered broker.
#[derive(Debug, Default)]
pub(super) struct Repairs(Mutex<HashMap<BrokerKey, Vec<Suspect>>>);

/// A topic that a lost registration would have changed.
#[derive(Debug)]
pub(super) struct Suspect {
    topic: Name,
    /// The topic's state in the table when the change was lost.
    stale: TopicState,
    since: Instant,
}

type TopicState = (Option<QueueConfig>, Option<Arc<StaticTopicInfo>>);

fn state_of(table: &RouteInfo, topic: &str, broker: &str) -> TopicState {
    (table.queue(topic, broker), table.static_topic(topic).and_then(|infos| infos.get(broker)).cloned())
}

/// Returns the topics that would stay wrong if this difference were lost. New topics are excluded, because
/// any later registration adds them.
pub(super) fn suspects(table: &RouteInfo, difference: &Registration) -> Vec<Suspect> {
    let topics = difference.topics.iter().map(|config| &config.topic).take(TOPICS_MAX);
    let known = topics.filter(|topic| table.queue(topic, &difference.broker).is_some());
    let mapped = difference.static_infos.iter().map(|(topic, _)| topic).take(TOPICS_MAX);
    let suspect = |topic: &Name| Suspect {
        topic: topic.clone(),
        stale: state_of(table, topic, &difference.broker),
        since: Instant::now(),
    };
    known.chain(mapped).map(suspect).collect()
}

impl Suspect {
    /// Returns whether a full registration disagrees with the table on this topic, or `None` if it does not
    /// list the topic.
    fn differs_in(&self, sent: &Registration) -> Option<bool> {
        let at = sent.topics.binary_search_by(|config| config.topic.cmp(&self.topic)).ok()?;
        let info = sent.static_infos.iter().find(|(topic, _)| *topic == self.topic);
        let (queues, stale_info) = &self.stale;
        let info_differs = info.is_some_and(|(_, info)| stale_info.as_deref() != Some(info));
        Some(Some(sent.topics.get(at)?.queues) != *queues || info_differs)
    }
}

impl Repairs {
    /// Remembers the topics of a registration that was not applied.
    pub(super) fn remember(&self, table: &RouteInfo, broker: &BrokerKey, suspects: Vec<Suspect>) {
        let mut brokers = self.lock();
        // A broker's first registration sets all of its topics anyway.
        brokers.retain(|broker, _| table.live(broker).is_some());
        if !suspects.is_empty() && table.live(broker).is_some() {
            let known = brokers.entry(broker.clone()).or_default();
            known.splice(..0, suspects);
            known.truncate(TOPICS_MAX);
        }
    }

    /// Returns whether the table may still be missing a change from this broker.
    pub(super) fn is_pending(&self, table: &RouteInfo, broker: &BrokerKey) -> bool {
        let mut brokers = self.lock();
        let Some(suspects) = brokers.get_mut(broker) else { return false };
        let name = table.live(broker).map(|live| &live.broker);
        suspects.retain(|suspect| {
            suspect.since.elapsed() < KEPT_FOR
                && name.is_some_and(|name| state_of(table, &suspect.topic, name) == suspect.stale)
        });
        let is_pending = !suspects.is_empty();
        if !is_pending {
            brokers.remove(broker);
        }
        is_pending
    }

    /// Returns whether a full registration with the table's version shows that a change was lost. Clears the
    /// suspects on which it agrees with the table.
    pub(super) fn is_needed_by(&self, broker: &BrokerKey, sent: &Registration) -> bool {
        let mut brokers = self.lock();
        let Some(suspects) = brokers.get_mut(broker) else { return false };
        suspects.retain(|suspect| suspect.differs_in(sent) != Some(false));
        suspects.iter().any(|suspect| suspect.differs_in(sent) == Some(true))
    }

    pub(super) fn forget(&self, broker: &BrokerKey) {
        self.lock().remove(broker);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<BrokerKey, Vec<Suspect>>> {
        self.0.lock()
    }
}
