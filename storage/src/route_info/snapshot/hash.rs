//! Per-table state hashes, which let nodes compare their states and find where they diverge.

use crate::cluster_version::Feature;
use crate::command::{MemberAddresses, Name, Origin, StaticTopicInfo};
use crate::controller::ControlledGroup;
use crate::directives::Directive;
use crate::format::encode_stored;
use crate::overrides::AddressView;
use crate::route_info::tables::facts::{Deletion, Tenure};
use crate::route_info::tables::group_notes;
use crate::route_info::topics::queue_data::{QueueData, QueueDataPool};
use crate::route_info::topics::table::TopicTable;
use crate::route_info::{BrokerData, BrokerKey, BrokerLiveInfo, ChangeRecord, DirectiveOrigin, RouteInfo};
use crate::user::User;
use crate::{ClusterVersion, Position, Settings};
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;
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

fn hash_records<'a>(records: impl Iterator<Item = &'a ChangeRecord>) -> u128 {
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
        // No `..`, so that a new field does not compile until it is listed.
        let Self {
            topics,
            queue_data,
            groups,
            clusters,
            live,
            filter_servers,
            static_topics,
            kv,
            settings,
            access,
            access_version,
            given,
            missed_edits,
            feed,
            history,
            brokers_version,
            settings_version,
            deleted,
            tenures,
            eviction_guard,
            cluster_version,
            member_addresses,
            acknowledged,
            retired,
            users,
            controlled,
            election_offsets,
            drains,
            suspensions,
            directives,
            views,
            revision: _,
            // Derived from the others.
            kv_bytes: _,
            operators: _,
            state_bytes: _,
            topic_changes: _,
        } = self;
        let mut versions = Hasher::new();
        versions.position(*brokers_version);
        versions.position(*settings_version);
        add_deletions(&mut versions, deleted);
        add_cluster_state(&mut versions, *eviction_guard, *cluster_version);
        add_members(&mut versions, member_addresses, retired);
        add_users(&mut versions, users);
        add_acknowledgments(&mut versions, acknowledged);
        let mut tables: Vec<(Name, u128)> = vec![
            ("topics".into(), hash_topics(topics, queue_data)),
            ("groups".into(), hash_groups(groups)),
            ("clusters".into(), hash_clusters(clusters)),
            ("live".into(), hash_live(live)),
            ("filter_servers".into(), hash_filter_servers(filter_servers)),
            ("static_topics".into(), hash_static_topics(static_topics)),
            ("kv".into(), hash_kv(kv)),
            ("settings".into(), hash_settings(settings)),
            // Nodes compare the parts by name, so the change feed keeps this one.
            ("audit".into(), hash_records(feed.iter())),
            ("versions".into(), versions.finish()),
        ];
        // Omitted while empty, so that older builds compute the same hash.
        if !controlled.is_empty() {
            tables.push(("controller".into(), hash_controller(controlled, election_offsets)));
        }
        if cluster_version.has(Feature::History) {
            tables.push(("overrides".into(), hash_overrides(drains, directives, views)));
            tables.push(("history".into(), hash_records(history.iter())));
        }
        if !suspensions.is_empty() {
            tables.push(("suspensions".into(), hash_suspensions(suspensions)));
        }
        if !tenures.is_empty() {
            tables.push(("tenures".into(), hash_tenures(tenures)));
        }
        if cluster_version.has(Feature::OnePolicy) {
            let mut policy = Hasher::new();
            policy.bytes(&encode_stored("policy", &(access, access_version, given)));
            if !missed_edits.is_empty() {
                policy.bytes(&encode_stored("missed edits", missed_edits));
            }
            tables.push(("policy".into(), policy.finish()));
        }
        let mut total = Hasher::new();
        total.number(u64::from(HASH_FORMAT));
        for (name, hash) in &tables {
            total.text(name);
            total.bytes(&hash.to_le_bytes());
        }
        StateHash { format: HASH_FORMAT, tables, total: total.finish() }
    }
}

fn hash_topics(topics: &TopicTable, queue_data: &QueueDataPool) -> u128 {
    let mut h = Hasher::new();
    let encoder = queue_data.encoder(queue_bytes);
    for topic in topics.rows() {
        h.text(topic.name);
        h.position(topic.version);
        h.number(topic.ids.len() as u64);
        for id in topic.ids {
            h.bytes(&encoder.encode(*id));
        }
    }
    h.finish()
}

fn hash_groups(groups: &OrdMap<Name, BrokerData>) -> u128 {
    let mut h = Hasher::new();
    for (name, group) in groups {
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

fn hash_clusters(clusters: &OrdMap<Name, OrdSet<Name>>) -> u128 {
    let mut h = Hasher::new();
    for (cluster, names) in clusters {
        h.text(cluster);
        h.number(names.len() as u64);
        for name in names {
            h.text(name);
        }
    }
    h.finish()
}

fn hash_live(live: &OrdMap<BrokerKey, BrokerLiveInfo>) -> u128 {
    let mut h = Hasher::new();
    for (key, live) in live {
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
        if let Some(origin) = &live.origin {
            h.text("origin");
            h.origin(origin);
        }
    }
    h.finish()
}

fn hash_filter_servers(filter_servers: &OrdMap<BrokerKey, Arc<[Name]>>) -> u128 {
    let mut h = Hasher::new();
    for (key, list) in filter_servers {
        h.key(key);
        h.number(list.len() as u64);
        for server in list.iter() {
            h.text(server);
        }
    }
    h.finish()
}

fn hash_static_topics(static_topics: &OrdMap<Name, OrdMap<Name, Arc<StaticTopicInfo>>>) -> u128 {
    let mut h = Hasher::new();
    for (topic, infos) in static_topics {
        h.text(topic);
        h.number(infos.len() as u64);
        for (broker, info) in infos {
            h.text(broker);
            h.static_info(info);
        }
    }
    h.finish()
}

fn hash_kv(kv: &OrdMap<Name, OrdMap<Name, Option<Name>>>) -> u128 {
    let mut h = Hasher::new();
    for (namespace, keys) in kv {
        h.text(namespace);
        h.number(keys.len() as u64);
        for (key, value) in keys {
            h.text(key);
            h.optional(value.as_ref());
        }
    }
    h.finish()
}

fn hash_settings(settings: &Settings) -> u128 {
    let mut h = Hasher::new();
    for (name, text) in settings.hashed_properties() {
        h.text(name);
        h.text(&text);
    }
    h.finish()
}

fn hash_overrides(
    drains: &OrdMap<Name, Origin>,
    directives: &OrdMap<(Name, Directive), DirectiveOrigin>,
    views: &OrdMap<Name, Arc<AddressView>>,
) -> u128 {
    let mut h = Hasher::new();
    h.number(drains.len() as u64);
    for (broker, origin) in drains {
        h.text(broker);
        h.origin(origin);
    }
    for entry in directives {
        h.bytes(&encode_stored("directive", &entry));
    }
    for entry in views {
        h.bytes(&encode_stored("address view", &entry));
    }
    h.finish()
}

fn hash_suspensions(suspensions: &OrdMap<Name, Origin>) -> u128 {
    let mut h = Hasher::new();
    for (broker, origin) in suspensions {
        h.text(broker);
        h.origin(origin);
    }
    h.finish()
}

fn hash_tenures(tenures: &OrdMap<Name, Tenure>) -> u128 {
    let mut h = Hasher::new();
    for (broker, tenure) in tenures {
        h.text(broker);
        h.position(tenure.since);
        h.number(tenure.permission as u64);
    }
    h.finish()
}

fn hash_controller(
    controlled: &OrdMap<Name, Arc<ControlledGroup>>,
    election_offsets: &OrdMap<Name, i64>,
) -> u128 {
    let mut h = Hasher::new();
    for entry in controlled {
        // The encoding is a stored format, so it is stable.
        h.bytes(&encode_stored("controlled group", &entry));
    }
    for entry in group_notes(controlled) {
        h.bytes(&encode_stored("group notes", &entry));
    }
    for (broker, offset) in election_offsets {
        h.text(broker);
        h.signed(*offset);
    }
    h.finish()
}

fn add_deletions(h: &mut Hasher, deleted: &OrdMap<Name, Deletion>) {
    for (topic, deletion) in deleted {
        h.text(topic);
        h.position(deletion.at);
        if deletion.is_recreated {
            h.text("recreated");
        }
    }
}

fn add_cluster_state(h: &mut Hasher, eviction_guard: Option<Position>, cluster_version: ClusterVersion) {
    // Hashed only while active, so that states without the guard keep their format 1 hash.
    if let Some(at) = eviction_guard {
        h.text("eviction_guard");
        h.position(at);
    }
    if cluster_version > ClusterVersion::FIRST {
        h.text("cluster_version");
        h.number(u64::from(cluster_version.0));
    }
}

fn add_members(
    h: &mut Hasher,
    member_addresses: &OrdMap<u64, MemberAddresses>,
    retired: &OrdMap<u64, Option<u64>>,
) {
    for (node, addresses) in member_addresses {
        h.text("member_addresses");
        h.number(*node);
        h.text(&addresses.client);
        h.optional(addresses.http.as_ref());
    }
    for (node, successor) in retired {
        h.text("retired");
        h.number(*node);
        h.flag(successor.is_some());
        h.number(successor.unwrap_or_default());
    }
}

/// Secrets are excluded: `status` shows this hash, so an attacker could use it to verify a guessed secret.
fn add_users(h: &mut Hasher, users: &OrdMap<Name, User>) {
    for (key, user) in users {
        h.text("user");
        h.text(key);
        h.number(user.role as u64);
        h.number(user.secrets.len() as u64);
    }
}

fn add_acknowledgments(h: &mut Hasher, acknowledged: &OrdMap<Name, u64>) {
    for (key, until) in acknowledged {
        h.text("acknowledged");
        h.text(key);
        h.number(*until);
    }
}
