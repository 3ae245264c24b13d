//! Per-table state hashes, which let nodes compare their states and find where they diverge.

use crate::command::{Name, Origin, StaticTopicInfo};
use crate::format::encode_stored;
use crate::route_info::topics::queue_data::QueueData;
use crate::route_info::{AuditRecord, BrokerKey, RouteInfo};
use crate::{ClusterVersion, Position};
use serde::{Deserialize, Serialize};
use std::fmt;
use twox_hash::XxHash3_128;

/// Version of the hashing scheme. Only hashes of the same format are comparable.
pub const HASH_FORMAT: u32 = 1;

/// 128-bit hashes of each table and of the whole state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateHash {
    /// See [`HASH_FORMAT`].
    pub format: u32,
    /// Table → hash, in a fixed order.
    pub tables: Vec<(Name, u128)>,
    /// Hash of the format and all table hashes.
    pub total: u128,
}

impl StateHash {
    /// Returns the tables whose hashes differ from `other`, or all tables if the formats differ.
    #[must_use]
    pub fn differing<'a>(&'a self, other: &'a Self) -> Vec<&'a str> {
        let same = |pair: &&(Name, u128)| self.format == other.format && other.tables.contains(pair);
        let only_there = other.tables.iter().filter(|(name, _)| self.tables.iter().all(|own| own.0 != *name));
        self.tables.iter().filter(|pair| !same(pair)).chain(only_there).map(|(name, _)| &**name).collect()
    }
}

impl fmt::Display for StateHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{:032x}", self.format, self.total)
    }
}

/// Size of the input buffer. The hash function is slow on small writes.
const BLOCK_BYTES: usize = 64 << 10;

/// A buffered XXH3 hasher.
struct Hasher {
    state: XxHash3_128,
    block: Vec<u8>,
}

impl Hasher {
    fn new() -> Self {
        Self { state: XxHash3_128::new(), block: Vec::with_capacity(BLOCK_BYTES) }
    }

    fn finish(mut self) -> u128 {
        self.state.write(&self.block);
        self.state.finish_128()
    }
}

impl Sink for Hasher {
    #[inline]
    fn bytes(&mut self, bytes: &[u8]) {
        if self.block.len() + bytes.len() > BLOCK_BYTES {
            self.state.write(&self.block);
            self.block.clear();
        }
        if bytes.len() > BLOCK_BYTES {
            self.state.write(bytes);
        } else {
            self.block.extend_from_slice(bytes);
        }
    }
}

impl Sink for Vec<u8> {
    fn bytes(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Writes values length-prefixed or at a fixed width, so that distinct states produce distinct bytes.
trait Sink {
    fn bytes(&mut self, bytes: &[u8]);

    fn number(&mut self, number: u64) {
        self.bytes(&number.to_le_bytes());
    }

    fn signed(&mut self, number: i64) {
        self.bytes(&number.to_le_bytes());
    }

    fn flag(&mut self, flag: bool) {
        self.bytes(&[u8::from(flag)]);
    }

    fn text(&mut self, text: &str) {
        self.number(text.len() as u64);
        self.bytes(text.as_bytes());
    }

    fn optional(&mut self, text: Option<&Name>) {
        self.flag(text.is_some());
        self.text(text.map_or("", |text| text));
    }

    fn position(&mut self, at: Position) {
        self.number(at.index);
        self.number(u64::from(at.number));
    }

    fn key(&mut self, key: &BrokerKey) {
        self.text(&key.cluster);
        self.text(&key.address);
    }

    fn static_info(&mut self, info: &StaticTopicInfo) {
        self.optional(info.topic.as_ref());
        self.optional(info.broker.as_ref());
        self.signed(i64::from(info.total_queues));
        self.signed(info.epoch);
        self.optional(info.scope.as_ref());
        self.flag(info.dirty);
        self.flag(info.current_ids.is_some());
        let ids = info.current_ids.iter().flatten();
        self.number(ids.clone().count() as u64);
        for (logical, physical) in ids {
            self.signed(i64::from(*logical));
            self.signed(i64::from(*physical));
        }
    }

    fn origin(&mut self, origin: &Origin) {
        self.number(origin.node);
        self.text(&origin.peer);
        self.number(origin.unix_ms);
    }
}

fn queue_bytes((broker, queue): &QueueData) -> Vec<u8> {
    let mut out = Vec::new();
    out.text(broker);
    out.bytes([queue.read, queue.write, queue.perm, queue.sys_flag].map(i32::to_le_bytes).as_flattened());
    out
}

fn hash_records<'a>(records: impl Iterator<Item = &'a AuditRecord>) -> u128 {
    let mut h = Hasher::new();
    for record in records {
        h.position(record.at);
        h.origin(&record.origin);
        // Events have many variants and are only ever extended, so hash their encoded form.
        let event = encode_stored("event", &record.event);
        h.number(event.len() as u64);
        h.bytes(&event);
    }
    h.finish()
}

impl RouteInfo {
    /// Hashes every stored value except the revision, independently of how the state was reached. Scans all
    /// tables.
    #[must_use]
    pub fn state_hash(&self) -> StateHash {
        let mut tables: Vec<(Name, u128)> = vec![
            ("topics".into(), self.hash_topics()),
            ("groups".into(), self.hash_groups()),
            ("clusters".into(), self.hash_clusters()),
            ("live".into(), self.hash_live()),
            ("filter_servers".into(), self.hash_filter_servers()),
            ("static_topics".into(), self.hash_static_topics()),
            ("kv".into(), self.hash_kv()),
            ("settings".into(), self.hash_settings()),
            ("audit".into(), hash_records(self.audit())),
            ("versions".into(), self.hash_versions()),
        ];
        // Omitted while empty, so that older builds compute the same hash.
        if !self.controlled.is_empty() {
            tables.push(("controller".into(), self.hash_controller()));
        }
        if self.cluster_version >= ClusterVersion::SIXTH {
            tables.push(("overrides".into(), self.hash_overrides()));
            tables.push(("history".into(), hash_records(self.history.iter())));
        }
        if !self.suspensions.is_empty() {
            tables.push(("suspensions".into(), self.hash_suspensions()));
        }
        if !self.tenures.is_empty() {
            tables.push(("tenures".into(), self.hash_tenures()));
        }
        let mut total = Hasher::new();
        total.number(u64::from(HASH_FORMAT));
        for (name, hash) in &tables {
            total.text(name);
            total.bytes(&hash.to_le_bytes());
        }
        StateHash { format: HASH_FORMAT, tables, total: total.finish() }
    }

    fn hash_topics(&self) -> u128 {
        let mut h = Hasher::new();
        let encoder = self.queue_data.encoder(queue_bytes);
        for topic in self.topics.rows() {
            h.text(topic.name);
            h.position(topic.version);
            h.number(topic.ids.len() as u64);
            for id in topic.ids {
                h.bytes(&encoder.encode(*id));
            }
        }
        h.finish()
    }

    fn hash_groups(&self) -> u128 {
        let mut h = Hasher::new();
        for (name, group) in &self.groups {
            h.text(name);
            h.text(&group.cluster);
            h.optional(group.zone.as_ref());
            h.flag(group.acting_master);
            h.position(group.version);
            h.number(group.brokers.len() as u64);
            for (id, address) in group.brokers.iter() {
                h.signed(*id);
                h.text(address);
            }
        }
        h.finish()
    }

    fn hash_clusters(&self) -> u128 {
        let mut h = Hasher::new();
        for (cluster, names) in &self.clusters {
            h.text(cluster);
            h.number(names.len() as u64);
            for name in names {
                h.text(name);
            }
        }
        h.finish()
    }

    fn hash_live(&self) -> u128 {
        let mut h = Hasher::new();
        for (key, live) in &self.live {
            h.key(key);
            h.text(&live.broker);
            h.signed(live.id);
            h.signed(live.data_version.state_version);
            h.signed(live.data_version.timestamp);
            h.signed(live.data_version.counter);
            h.number(live.timeout_ms);
            h.optional(live.ha_address.as_ref());
            h.position(live.incarnation);
            if let Some(body) = live.body {
                h.text("body_digest");
                h.bytes(&body.digest.to_le_bytes());
                h.position(body.group_version);
            }
        }
        h.finish()
    }

    fn hash_filter_servers(&self) -> u128 {
        let mut h = Hasher::new();
        for (key, list) in &self.filter_servers {
            h.key(key);
            h.number(list.len() as u64);
            for server in list.iter() {
                h.text(server);
            }
        }
        h.finish()
    }

    fn hash_static_topics(&self) -> u128 {
        let mut h = Hasher::new();
        for (topic, infos) in &self.static_topics {
            h.text(topic);
            h.number(infos.len() as u64);
            for (broker, info) in infos {
                h.text(broker);
                h.static_info(info);
            }
        }
        h.finish()
    }

    fn hash_kv(&self) -> u128 {
        let mut h = Hasher::new();
        for (namespace, keys) in &self.kv {
            h.text(namespace);
            h.number(keys.len() as u64);
            for (key, value) in keys {
                h.text(key);
                h.optional(value.as_ref());
            }
        }
        h.finish()
    }

    fn hash_settings(&self) -> u128 {
        let mut h = Hasher::new();
        for (name, text) in self.settings.hashed_properties() {
            h.text(name);
            h.text(&text);
        }
        h.finish()
    }

    fn hash_overrides(&self) -> u128 {
        let mut h = Hasher::new();
        h.number(self.drains.len() as u64);
        for (broker, origin) in &self.drains {
            h.text(broker);
            h.origin(origin);
        }
        for entry in &self.directives {
            h.bytes(&encode_stored("directive", &entry));
        }
        for entry in &self.views {
            h.bytes(&encode_stored("address view", &entry));
        }
        h.finish()
    }

    fn hash_suspensions(&self) -> u128 {
        let mut h = Hasher::new();
        for (broker, origin) in &self.suspensions {
            h.text(broker);
            h.origin(origin);
        }
        h.finish()
    }

    fn hash_tenures(&self) -> u128 {
        let mut h = Hasher::new();
        for (broker, tenure) in &self.tenures {
            h.text(broker);
            h.position(tenure.since);
            h.number(tenure.permission as u64);
        }
        h.finish()
    }

    fn hash_controller(&self) -> u128 {
        let mut h = Hasher::new();
        for entry in &self.controlled {
            // The encoding is a stored format, so it is stable.
            h.bytes(&encode_stored("controlled group", &entry));
        }
        for entry in self.group_notes() {
            h.bytes(&encode_stored("group notes", &entry));
        }
        for (broker, offset) in &self.election_offsets {
            h.text(broker);
            h.signed(*offset);
        }
        h.finish()
    }

    fn hash_versions(&self) -> u128 {
        let mut h = Hasher::new();
        h.position(self.brokers_version);
        h.position(self.settings_version);
        for (topic, deletion) in &self.deleted {
            h.text(topic);
            h.position(deletion.at);
            if deletion.is_recreated {
                h.text("recreated");
            }
        }
        // Hashed only while active, so that states without the guard keep their format 1 hash.
        if let Some(at) = self.eviction_guard {
            h.text("eviction_guard");
            h.position(at);
        }
        if self.cluster_version > ClusterVersion::FIRST {
            h.text("cluster_version");
            h.number(u64::from(self.cluster_version.0));
        }
        for (node, addresses) in &self.member_addresses {
            h.text("member_addresses");
            h.number(*node);
            h.text(&addresses.client);
            h.optional(addresses.http.as_ref());
        }
        for (node, successor) in &self.retired {
            h.text("retired");
            h.number(*node);
            h.flag(successor.is_some());
            h.number(successor.unwrap_or_default());
        }
        // Secrets are excluded: `status` shows this hash, so an attacker could use it to verify a guessed
        // secret.
        for (key, user) in &self.users {
            h.text("user");
            h.text(key);
            h.number(user.role as u64);
            h.number(user.secrets.len() as u64);
        }
        for (key, until) in &self.acknowledged {
            h.text("acknowledged");
            h.text(key);
            h.number(*until);
        }
        h.finish()
    }
}
