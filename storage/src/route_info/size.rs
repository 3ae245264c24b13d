//! An incrementally maintained estimate of the tables' memory use. The leader rejects growth beyond a limit
//! ([`RouteInfo::check_growth`]); apply executes whatever is in the log.

use super::{BrokerKey, BrokerLiveInfo, RouteInfo};
use crate::command::{Name, StaticTopicInfo};
use std::collections::BTreeMap;

/// Overhead per topic, excluding its name.
const TOPIC_BYTES: usize = 128;
/// Overhead per topic and broker group: the queues and the reverse index entry.
const QUEUES_BYTES: usize = 64;
/// Overhead per broker, excluding its names.
const BROKER_BYTES: usize = 512;
/// Overhead per name, excluding its text.
const NAME_BYTES: usize = 32;
/// Overhead per static topic mapping, excluding its names, and per queue in the mapping.
const STATIC_INFO_BYTES: usize = 128;
const STATIC_ID_BYTES: usize = 16;

impl RouteInfo {
    /// Returns the approximate memory used by topics, brokers, static mappings and KV entries. The history
    /// and the deleted topics have their own limits.
    #[must_use]
    pub fn state_bytes(&self) -> usize {
        self.state_bytes
    }

    /// Updates the estimate for an item that goes from `before` to `after` bytes.
    pub(super) fn count_bytes(&mut self, before: usize, after: usize) {
        self.state_bytes = (self.state_bytes + after).saturating_sub(before);
    }

    /// Recomputes [`RouteInfo::state_bytes`] from scratch.
    pub(super) fn count_state_bytes(&self) -> usize {
        let topics = self.topics.iter().map(|(name, topic)| topic_bytes(name, topic.queues.len()));
        let brokers = self.live.iter().map(|(key, live)| broker_bytes(key, live));
        let filters = self.filter_servers.values().map(|list| names_bytes(list));
        let infos = self
            .static_topics
            .iter()
            .flat_map(|(topic, infos)| infos.values().map(|info| static_info_bytes(topic, info)));
        let kv = self.kv_bytes.values().copied();
        topics.chain(brokers).chain(filters).chain(infos).chain(kv).sum()
    }
}

/// Returns the size of a topic that is on `brokers` broker groups.
pub(super) fn topic_bytes(name: &str, brokers: usize) -> usize {
    TOPIC_BYTES + name.len() + brokers * QUEUES_BYTES
}

pub(super) fn broker_bytes(key: &BrokerKey, live: &BrokerLiveInfo) -> usize {
    BROKER_BYTES
        + key.name_bytes()
        + live.broker.len()
        + live.ha_address.as_ref().map_or(0, |name| name.len())
}

pub(super) fn names_bytes(names: &[Name]) -> usize {
    names.iter().map(|name| NAME_BYTES + name.len()).sum()
}

pub(super) fn static_info_bytes(topic: &str, info: &StaticTopicInfo) -> usize {
    let names = [&info.topic, &info.broker, &info.scope];
    let text: usize = names.into_iter().flatten().map(|name| name.len()).sum();
    STATIC_INFO_BYTES
        + topic.len()
        + text
        + STATIC_ID_BYTES * info.current_ids.as_ref().map_or(0, BTreeMap::len)
}
