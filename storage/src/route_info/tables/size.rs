//! An incrementally maintained estimate of the tables' memory use. The leader rejects growth beyond a limit
//! ([`RouteInfo::check_growth`]); apply executes whatever is in the log.

use crate::command::{Name, StaticTopicInfo};
use crate::controller::ControlledGroup;
use crate::route_info::{BrokerKey, BrokerLiveInfo, RouteInfo};
use std::collections::BTreeMap;

/// Overhead per topic, excluding its name.
const TOPIC_BYTES: usize = 64;
/// Size per topic and broker group: one id, and its copy in the tables that a snapshot or a reader still holds.
const PAIR_BYTES: usize = 8;
/// Size per distinct queue configuration on a broker group.
const QUEUE_DATA_BYTES: usize = 128;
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
        let topics = self.topics.totals();
        self.state_bytes
            + topics.topics * TOPIC_BYTES
            + topics.name_bytes
            + topics.pairs * PAIR_BYTES
            + self.queue_data.len() * QUEUE_DATA_BYTES
    }

    /// Updates the estimate for an item that goes from `before` to `after` bytes.
    pub(in crate::route_info) fn count_bytes(&mut self, before: usize, after: usize) {
        debug_assert!(before <= self.state_bytes, "{before} bytes were never counted");
        self.state_bytes = (self.state_bytes + after).saturating_sub(before);
    }

    /// Recomputes the size of everything but the topics from scratch.
    pub(in crate::route_info) fn count_state_bytes(&self) -> usize {
        let brokers = self.live.iter().map(|(key, live)| broker_bytes(key, live));
        let filters = self.filter_servers.values().map(|list| names_bytes(list));
        let infos = self
            .static_topics
            .iter()
            .flat_map(|(topic, infos)| infos.values().map(|info| static_info_bytes(topic, info)));
        let kv = self.kv_bytes.values().copied();
        let controlled = self.controlled.iter().map(|(name, group)| controlled_bytes(name, group));
        brokers.chain(filters).chain(infos).chain(kv).chain(controlled).sum()
    }
}

pub(in crate::route_info) fn broker_bytes(key: &BrokerKey, live: &BrokerLiveInfo) -> usize {
    BROKER_BYTES
        + key.name_bytes()
        + live.broker.len()
        + live.ha_address.as_ref().map_or(0, |name| name.len())
}

pub(in crate::route_info) fn controlled_bytes(broker: &str, group: &ControlledGroup) -> usize {
    let replicas = group.replicas.values().map(|r| 2 * NAME_BYTES + r.address.len() + r.check_code.len());
    BROKER_BYTES + broker.len() + group.cluster.len() + replicas.sum::<usize>()
}

pub(in crate::route_info) fn names_bytes(names: &[Name]) -> usize {
    names.iter().map(|name| NAME_BYTES + name.len()).sum()
}

pub(in crate::route_info) fn static_info_bytes(topic: &str, info: &StaticTopicInfo) -> usize {
    let names = [&info.topic, &info.broker, &info.scope];
    let text: usize = names.into_iter().flatten().map(|name| name.len()).sum();
    STATIC_INFO_BYTES
        + topic.len()
        + text
        + STATIC_ID_BYTES * info.current_ids.as_ref().map_or(0, BTreeMap::len)
}
