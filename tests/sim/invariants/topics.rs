//! Once the faults are over, the table has exactly the topics of each running master. A registration that the
//! table's version covers never brings a deleted topic back.

use crate::brokers::Broker;
use crate::controlled::Groups;
use crate::identity::{Identity, Version};
use std::collections::BTreeMap;
use storage::RouteInfo;
use storage::command::Name;
use storage::route_info::BrokerKey;

pub(crate) fn check_converged(brokers: &[Broker], table: &RouteInfo) -> Result<(), String> {
    for (master, version) in brokers.iter().flat_map(Broker::masters) {
        check_routed(&master.name.as_str().into(), &master.queues(version), table)?;
    }
    Ok(())
}

/// Like [`check_converged`], for the controlled groups.
pub(crate) fn check_groups(groups: &Groups, table: &RouteInfo) -> Result<(), String> {
    let mut masters = groups.current().filter(|replica| replica.state().is_master());
    masters.try_for_each(|master| check_routed(&master.shared.group, &master.queues(), table))
}

fn check_routed(name: &Name, actual: &BTreeMap<String, u64>, table: &RouteInfo) -> Result<(), String> {
    let count = |topic: &str| u64::try_from(table.queue(topic, name).unwrap().read).unwrap();
    let routed: BTreeMap<_, _> =
        table.topics_of([name]).into_iter().map(|topic| (topic.to_string(), count(topic))).collect();
    if routed != *actual {
        return Err(format!("the master of {name} has the queues {actual:?}, but the table has {routed:?}"));
    }
    Ok(())
}

#[derive(Default)]
pub(crate) struct Deletions {
    /// The index of the newest table.
    index: u64,
    topics: BTreeMap<String, Deletion>,
}

struct Deletion {
    master: BrokerKey,
    /// The counter of the last data version that has the topic.
    last_listed: i64,
    /// No request with the topic can pass for a recreation.
    is_final: bool,
}

impl Deletions {
    /// Records that a master has deleted a topic that it had up to `version`.
    pub(crate) fn deleted(&mut self, topic: &str, master: &Identity, version: Version) {
        let deletion =
            Deletion { master: master.key.clone(), last_listed: version.data().counter, is_final: false };
        self.topics.insert(topic.to_owned(), deletion);
    }

    /// Records that a master lists a deleted topic under a later version.
    pub(crate) fn listed(&mut self, topic: &str, version: Version) {
        self.topics.get_mut(topic).unwrap().last_listed = version.data().counter;
    }

    /// The table has forgotten a broker's version, so a registration of any age counts as new.
    pub(crate) fn removed(&mut self, key: &BrokerKey) {
        self.topics.values_mut().for_each(|deletion| deletion.is_final &= deletion.master != *key);
    }

    pub(crate) fn restored(&mut self) {
        self.topics.values_mut().for_each(|deletion| deletion.is_final = false);
    }

    pub(crate) fn table(&mut self, table: &RouteInfo) -> Result<(), String> {
        let index = table.applied_index();
        if index <= self.index {
            return Ok(());
        }
        self.index = index;
        for (topic, deletion) in &mut self.topics {
            let is_routed = table.topic_row(topic).is_some();
            if is_routed && deletion.is_final {
                return Err(format!("the deleted topic {topic} is back at {index}"));
            }
            let counter = table.live(&deletion.master).map(|live| live.data_version.counter);
            deletion.is_final = !is_routed && counter >= Some(deletion.last_listed);
        }
        Ok(())
    }
}
