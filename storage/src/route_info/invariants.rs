//! Invariants of every reachable state, checked when loading a snapshot and in property tests.

use super::changes::deletions::DELETED_TOPICS_MAX;
use super::changes::kv;
use super::history::feed::FEED_RECORDS_MAX;
use super::topics::table::Totals;
use super::{BrokerData, RouteInfo};
use crate::Position;
use crate::command::Name;
use std::collections::BTreeSet;

impl RouteInfo {
    /// Returns these tables without the change feed and the history, for tests that check every revision. Not API.
    #[must_use]
    pub fn without_records(&self) -> Self {
        Self { feed: Default::default(), history: Default::default(), ..self.clone() }
    }

    /// Checks all invariants.
    ///
    /// # Errors
    /// Returns a description of the first violation.
    pub fn check_invariants(&self) -> Result<(), String> {
        self.check_topics()?;
        self.check_groups()?;
        self.check_other_tables()?;
        self.check_bytes()?;
        if self.operators != self.users.values().filter(|user| user.is_operator()).count() {
            return Err("the cached number of operators differs from the users".into());
        }
        self.check_versions()
    }

    fn check_topics(&self) -> Result<(), String> {
        let mut totals = Totals::default();
        let mut topics_per_id = vec![0; self.queue_data.id_limit()];
        // Comparing the names themselves would slow down the loading of a snapshot.
        let ranks = self.queue_data.broker_ranks();
        for topic in self.topic_rows() {
            if !topic.ids.iter().map(|id| ranks.get(id.index())).is_sorted_by(|a, b| a < b) {
                return Err(format!("topic {:?} has unsorted or duplicate broker names", topic.name));
            }
            totals.replace(topic.name, 0, topic.ids.len());
            for id in topic.ids {
                *topics_per_id.get_mut(id.index()).ok_or("a topic has an unassigned queue data id")? += 1;
            }
        }
        if totals != self.topics.totals() || !self.queue_data.matches(&topics_per_id) {
            return Err("the cached topic counts differ from the topics".into());
        }
        match self.queue_data.brokers().find(|broker| !self.groups.contains_key(*broker)) {
            Some(broker) => Err(format!("topics have queues on {broker:?}, which has no broker")),
            None => Ok(()),
        }
    }

    fn check_groups(&self) -> Result<(), String> {
        let mut slots = 0;
        for (name, group) in &self.groups {
            self.check_group(name, group)?;
            slots += group.brokers.len();
        }
        if slots != self.live.len() {
            return Err(format!("{} brokers are live, but the groups list {slots}", self.live.len()));
        }
        for (cluster, names) in &self.clusters {
            if names.is_empty() {
                return Err(format!("cluster {cluster:?} is empty"));
            }
            if let Some(name) = names.iter().find(|name| !self.groups.contains_key(*name)) {
                return Err(format!("cluster {cluster:?} lists {name:?}, which has no broker"));
            }
        }
        Ok(())
    }

    fn check_group(&self, name: &Name, group: &BrokerData) -> Result<(), String> {
        if group.brokers.is_empty() || !group.brokers.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(format!("broker name {name:?} has no ids, or unsorted or duplicate ones"));
        }
        let addresses: BTreeSet<&Name> = group.brokers.iter().map(|(_, address)| address).collect();
        if addresses.len() < group.brokers.len() {
            return Err(format!("broker name {name:?} lists an address twice"));
        }
        if !self.clusters.get(&group.cluster).is_some_and(|names| names.contains(name)) {
            return Err(format!("cluster {:?} lacks its broker name {name:?}", group.cluster));
        }
        for (id, address) in group.brokers.iter() {
            let key = self.broker_key(name, address);
            let Some((key, live)) = key.and_then(|key| Some((key.clone(), self.live.get(&key)?))) else {
                return Err(format!("broker {address:?} of {name:?} is not live"));
            };
            if live.id != *id {
                return Err(format!("broker {address:?} is live as id {} but listed as {id}", live.id));
            }
            if !self.clusters.get(&key.cluster).is_some_and(|names| names.contains(name)) {
                return Err(format!("cluster {:?} lacks broker name {name:?}", key.cluster));
            }
        }
        Ok(())
    }

    fn check_other_tables(&self) -> Result<(), String> {
        for (key, list) in &self.filter_servers {
            if list.is_empty() || !self.live.contains_key(key) {
                return Err(format!(
                    "the filter server list of {:?} is empty or its broker is not live",
                    key.address
                ));
            }
        }
        for (topic, infos) in &self.static_topics {
            if infos.is_empty() {
                return Err(format!("static topic {topic:?} has no mapping"));
            }
            if let Some((name, _)) =
                infos.iter().find(|(n, i)| !self.groups.contains_key(*n) || i.broker.as_ref() != Some(n))
            {
                return Err(format!("static topic {topic:?} has an unknown or mismatched broker {name:?}"));
            }
        }
        if let Some((name, _)) = self.controlled.iter().find(|(_, group)| !group.is_consistent()) {
            return Err(format!("controlled group {name:?} has an invalid master, SyncStateSet or epoch"));
        }
        if self.suspended_masters().count() != self.suspensions.len() {
            return Err("a broker name without a master has a suspension".into());
        }
        if let Some(name) = self.tenures.keys().find(|name| !self.groups.contains_key(*name)) {
            return Err(format!("{name:?} has a master's tenure, but no broker"));
        }
        if let Some(name) = self.election_offsets.keys().find(|name| self.controlled_group(name).is_absent())
        {
            return Err(format!("{name:?} has an election, but no controlled group"));
        }
        if self.feed.len() > FEED_RECORDS_MAX || self.deleted.len() > DELETED_TOPICS_MAX {
            return Err("the history or the list of deleted topics exceeds its limit".into());
        }
        Ok(())
    }

    /// Checks that the cached sizes match the tables.
    fn check_bytes(&self) -> Result<(), String> {
        for (namespace, keys) in &self.kv {
            let counted: usize = keys.iter().map(|(key, value)| kv::entry_bytes(key, value.as_ref())).sum();
            if self.kv_namespace_bytes(namespace) != counted {
                return Err(format!(
                    "KV namespace {namespace:?} has {counted} bytes, but its cached size differs"
                ));
            }
        }
        let held = self.count_state_bytes();
        let counted = self.state_bytes;
        if held != counted {
            return Err(format!("the tables have {held} bytes, but their cached size is {counted}"));
        }
        if self.feed.bytes() != self.feed.count_bytes() {
            return Err(format!("the cached history size of {} bytes is wrong", self.feed.bytes()));
        }
        Ok(())
    }

    fn check_versions(&self) -> Result<(), String> {
        let now = self.revision.map_or(0, |id| id.index);
        let highest = self.highest_version();
        if highest.index > now && highest != Position::default() {
            return Err(format!("version {highest} is ahead of the last applied entry {now}"));
        }
        Ok(())
    }

    fn highest_version(&self) -> Position {
        let topics = self.topics.rows().map(|topic| topic.version);
        let controlled = self.controlled.values().map(|group| group.version);
        let groups = self.groups.values().map(|group| group.version).chain(controlled);
        let lives = self.live.values().map(|live| live.incarnation);
        let records = self.change_feed().chain(self.history.iter()).map(|record| record.at);
        let records = records.chain(self.deleted.values().map(|deletion| deletion.at));
        let records = records.chain(self.tenures.values().map(|tenure| tenure.since));
        let own = [self.brokers_version, self.settings_version, self.eviction_guard.unwrap_or_default()];
        topics.chain(groups).chain(lives).chain(records).chain(own).max().unwrap_or_default()
    }
}
