//! Rebuilds a state from snapshot chunks. Rejects invalid states and never panics on corrupt input.

use super::chunks::{CHUNK_FORMAT, CHUNK_HEAD_BYTES, CHUNK_PLAIN_BYTES_MAX, Head, RECORD, Record};
use super::topic_records::TopicLoader;
use crate::ClusterVersion;
use crate::command::{Name, StaticTopicInfo};
use crate::route_info::changes::kv;
use crate::route_info::tables::facts::Deletion;
use crate::route_info::tables::ring::CountedRecord;
use crate::route_info::{BrokerKey, RouteInfo, StateHash};

use crate::format::{self, FormatError};
use crate::limits::SNAPSHOT_RECORD_BYTES_MAX;
use imbl::{OrdMap, OrdSet};
use std::collections::HashSet;
use std::sync::Arc;

/// An error loading a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The chunk has an unsupported format.
    #[error("snapshot chunk {chunk} has format {found}, but this version reads {CHUNK_FORMAT}")]
    Format {
        /// Zero-based chunk index.
        chunk: u64,
        /// The chunk's format.
        found: u8,
    },
    /// The chunk failed to decompress.
    #[error("snapshot chunk {chunk} is damaged: {reason}")]
    Chunk {
        /// Zero-based chunk index.
        chunk: u64,
        /// Description of the damage.
        reason: String,
    },
    /// The snapshot requires a newer cluster version.
    #[error("the snapshot needs cluster version {found}, and this build knows {known}: {}", found.build_needed())]
    Version {
        /// The snapshot's cluster version.
        found: ClusterVersion,
        /// The highest version that this node supports.
        known: ClusterVersion,
    },
    /// A record failed to decode.
    #[error("snapshot record {record} is damaged: {source}")]
    Record {
        /// Zero-based record index.
        record: u64,
        /// The decoding error.
        source: FormatError,
    },
    /// A record is misplaced, duplicated or otherwise invalid.
    #[error("snapshot record {record} is invalid: {reason}")]
    Order {
        /// Zero-based record index.
        record: u64,
        /// Description of the problem.
        reason: String,
    },
    /// The stream ends before its `End` record.
    #[error("the snapshot is truncated after {records} records")]
    Truncated {
        /// Number of records read.
        records: u64,
    },
    /// The loaded tables violate an invariant.
    #[error("the snapshot holds an inconsistent state: {0}")]
    Impossible(String),
    /// The loaded state does not match the stored hash.
    #[error("snapshot hash mismatch: expected {expected}, found {found} (differs in {tables})")]
    Hash {
        /// The stored hash.
        expected: StateHash,
        /// The hash of the loaded state.
        found: StateHash,
        /// Tables that differ.
        tables: String,
    },
}

/// Builds a state from chunks, in order.
pub struct Loader {
    state: RouteInfo,
    known: ClusterVersion,
    /// Trailing bytes that do not yet form a complete record.
    pending: Vec<u8>,
    chunks: u64,
    records: u64,
    rank: u8,
    hash: Option<StateHash>,
    /// Interned broker names, clusters and addresses.
    names: HashSet<Name>,
    topics: TopicLoader,
}

impl Default for Loader {
    fn default() -> Self {
        Self::new()
    }
}

impl Loader {
    /// Creates a loader that accepts every cluster version this build supports.
    #[must_use]
    pub fn new() -> Self {
        Self::knowing(ClusterVersion::KNOWN)
    }

    /// Like [`Loader::new`], but accepts cluster versions up to `known`.
    #[must_use]
    pub fn knowing(known: ClusterVersion) -> Self {
        Self {
            known,
            state: RouteInfo::default(),
            pending: Vec::new(),
            chunks: 0,
            records: 0,
            rank: 0,
            hash: None,
            names: HashSet::new(),
            topics: TopicLoader::default(),
        }
    }

    /// Loads the next chunk.
    ///
    /// # Errors
    /// Fails if the chunk is corrupt, out of order or of an unsupported version.
    pub fn chunk(&mut self, bytes: &[u8]) -> Result<(), LoadError> {
        let plain = unpack(self.chunks, bytes)?;
        self.chunks += 1;
        let mut pending = std::mem::take(&mut self.pending);
        pending.extend_from_slice(&plain);
        let mut rest = pending.as_slice();
        while let Some(bytes) = self.next_record(&mut rest)? {
            let record = self.decode(bytes)?;
            self.load_record(record)?;
            self.records += 1;
        }
        pending.drain(..pending.len() - rest.len());
        self.pending = pending;
        self.topics.flush(&mut self.state);
        Ok(())
    }

    /// Validates and returns the loaded state.
    ///
    /// # Errors
    /// Fails if chunks are missing, an invariant is violated or the hash does not match.
    pub fn finish(mut self) -> Result<RouteInfo, LoadError> {
        let Some(expected) = self.hash.take().filter(|_| self.pending.is_empty()) else {
            return Err(LoadError::Truncated { records: self.records });
        };
        self.topics.finish(&mut self.state);
        self.state.state_bytes = self.state.count_state_bytes();
        self.state.check_invariants().map_err(LoadError::Impossible)?;
        let found = self.state.state_hash();
        if found != expected {
            let tables = found.differing(&expected).join(", ");
            return Err(LoadError::Hash { expected, found, tables });
        }
        self.state.bound_loaded_feed();
        Ok(self.state)
    }

    /// Splits the next record off `stream`, or returns `None` if it is incomplete.
    fn next_record<'a>(&self, stream: &mut &'a [u8]) -> Result<Option<&'a [u8]>, LoadError> {
        let Some((length, rest)) = stream.split_first_chunk::<4>() else { return Ok(None) };
        let length = u32::from_le_bytes(*length) as usize;
        if length > SNAPSHOT_RECORD_BYTES_MAX {
            return Err(self.invalid_record(format!("its length of {length} bytes exceeds the limit")));
        }
        let Some((record, rest)) = rest.split_at_checked(length) else { return Ok(None) };
        *stream = rest;
        Ok(Some(record))
    }

    fn decode(&self, bytes: &[u8]) -> Result<Record, LoadError> {
        format::decode_up_to(self.known.0, RECORD, bytes).map_err(|source| match source {
            FormatError::Version { found, .. } if found > self.known.0 => {
                LoadError::Version { found: ClusterVersion(found), known: self.known }
            }
            source => LoadError::Record { record: self.records, source },
        })
    }

    fn load_record(&mut self, record: Record) -> Result<(), LoadError> {
        let rank = record.rank();
        let misplaced = if self.records == 0 { rank != 0 } else { rank == 0 || rank < self.rank };
        if misplaced || self.hash.is_some() {
            return Err(self.invalid_record("out of place"));
        }
        self.rank = rank;
        match record {
            Record::Head(head) => self.load_head(head),
            Record::End { records, hash } => {
                if records != self.records {
                    return Err(self.invalid_record(format!("the end record expects {records} records")));
                }
                self.hash = Some(hash);
            }
            Record::Topic(name, topic) => {
                self.topics
                    .expanded(&mut self.state, name, &topic)
                    .map_err(|why| self.invalid_record(why))?;
            }
            Record::QueueData(value) => {
                self.topics.queue_data(&mut self.state, &value).map_err(|why| self.invalid_record(why))?;
            }
            Record::CompactTopic(name, version, distances) => {
                self.topics.compact(name, version, &distances).map_err(|why| self.invalid_record(why))?;
            }
            Record::StaticInfo(topic, broker, info) => return self.load_static_info(topic, broker, info),
            Record::Kv(namespace, key, value) => return self.load_kv(&namespace, key, value),
            Record::Feed(record) => self.state.feed.push(CountedRecord::unmodified(record)),
            Record::Policy(access, at, given) => {
                (self.state.access, self.state.access_version, self.state.given) = (access, at, given);
            }
            Record::MissedEdits(missed) => self.state.missed_edits = missed,
            Record::EvictionGuard(at) => self.state.eviction_guard = Some(at),
            Record::ClusterVersion(found) if found > self.known => {
                return Err(LoadError::Version { found, known: self.known });
            }
            Record::ClusterVersion(version) if version > self.state.cluster_version => {
                self.state.cluster_version = version;
            }
            Record::ClusterVersion(_) => {
                return Err(self.invalid_record("invalid or duplicate cluster version"));
            }
            other => return self.load_row(other),
        }
        Ok(())
    }

    fn load_head(&mut self, head: Head) {
        self.state.revision = head.revision;
        self.state.brokers_version = head.brokers_version;
        self.state.settings_version = head.settings_version;
        self.state.settings = Arc::new(head.settings);
    }

    /// Loads a row of a table that needs no special handling.
    fn load_row(&mut self, record: Record) -> Result<(), LoadError> {
        let number = self.records;
        let Self { state, names, .. } = self;
        let in_order = match record {
            Record::BrokerData(name, mut group) => {
                group.cluster = intern(names, &group.cluster);
                group.brokers = group.brokers.iter().map(|(id, a)| (*id, intern(names, a))).collect();
                append(&mut state.groups, intern(names, &name), group)
            }
            Record::Cluster(cluster, members) => {
                let sorted = members.is_sorted_by(|a, b| a < b);
                let members: OrdSet<Name> = members.iter().map(|name| intern(names, name)).collect();
                append(&mut state.clusters, intern(names, &cluster), members) && sorted
            }
            Record::BrokerLiveInfo(key, mut live) => {
                live.broker = intern(names, &live.broker);
                append(&mut state.live, intern_key(names, &key), live)
            }
            Record::FilterServers(key, list) => {
                append(&mut state.filter_servers, intern_key(names, &key), list)
            }
            Record::Namespace(namespace) => append(&mut state.kv, namespace, OrdMap::new()),
            Record::Deleted(topic, at) => {
                append(&mut state.deleted, topic, Deletion { at, is_recreated: false })
            }
            Record::Recreated(topic, at) => {
                append(&mut state.deleted, topic, Deletion { at, is_recreated: true })
            }
            Record::ElectionOffset(broker, offset) => append(&mut state.election_offsets, broker, offset),
            Record::Tenure(broker, tenure) => append(&mut state.tenures, intern(names, &broker), tenure),
            Record::MemberAddresses(node, addresses) => append(&mut state.member_addresses, node, addresses),
            Record::BodyDigest(key, body) => {
                state.live.get_mut(&key).is_some_and(|live| live.body.replace(body).is_none())
            }
            Record::BrokerOrigin(key, origin) => {
                state.live.get_mut(&key).is_some_and(|live| live.origin.replace(origin).is_none())
            }
            Record::Controlled(name, group) => append(&mut state.controlled, name, group),
            Record::GroupNotes(name, notes) => state
                .controlled
                .get_mut(&name)
                .is_some_and(|group| std::mem::replace(&mut Arc::make_mut(group).notes, notes).is_empty()),
            Record::Drain(broker, origin) => append(&mut state.drains, broker, origin),
            Record::Directive(key, given) => append(&mut state.directives, key, given),
            Record::Suspension(broker, origin) => append(&mut state.suspensions, broker, origin),
            Record::AddressView(name, view) => append(&mut state.views, name, view),
            Record::History(record) => state.history.push(record),
            Record::User(key, user) => {
                state.operators += usize::from(user.is_operator());
                append(&mut state.users, key, user)
            }
            Record::Retired(node, successor) => append(&mut state.retired, node, successor),
            Record::Acknowledged(key, until) => append(&mut state.acknowledged, key, until),
            _ => false,
        };
        if in_order {
            Ok(())
        } else {
            Err(LoadError::Order { record: number, reason: "out of order or duplicate".into() })
        }
    }

    fn load_static_info(
        &mut self,
        topic: Name,
        broker: Name,
        info: Arc<StaticTopicInfo>,
    ) -> Result<(), LoadError> {
        let broker = intern(&mut self.names, &broker);
        let infos = self.state.static_topics.entry(topic).or_default();
        if append(infos, broker, info) { Ok(()) } else { Err(self.invalid_record("out of order")) }
    }

    fn load_kv(&mut self, namespace: &Name, key: Name, value: Option<Name>) -> Result<(), LoadError> {
        self.state.count_kv(namespace, 0, kv::entry_bytes(&key, value.as_ref()));
        let keys = self.state.kv.get_mut(namespace);
        if keys.is_some_and(|keys| append(keys, key, value)) {
            Ok(())
        } else {
            Err(self.invalid_record("out of order, or its namespace is missing"))
        }
    }

    fn invalid_record(&self, reason: impl Into<String>) -> LoadError {
        LoadError::Order { record: self.records, reason: reason.into() }
    }
}

/// Appends a row. Returns `false` if its key does not sort after the last one.
fn append<K: Ord + Clone, V: Clone>(table: &mut OrdMap<K, V>, key: K, value: V) -> bool {
    let in_order = table.get_max().is_none_or(|(last, _)| *last < key);
    if in_order {
        table.insert(key, value);
    }
    in_order
}

fn intern(names: &mut HashSet<Name>, name: &Name) -> Name {
    if let Some(known) = names.get(name) {
        return known.clone();
    }
    names.insert(name.clone());
    name.clone()
}

fn intern_key(names: &mut HashSet<Name>, key: &BrokerKey) -> BrokerKey {
    BrokerKey { cluster: intern(names, &key.cluster), address: intern(names, &key.address) }
}

fn unpack(chunk: u64, bytes: &[u8]) -> Result<Vec<u8>, LoadError> {
    let damaged = |reason: String| LoadError::Chunk { chunk, reason };
    let Some((&[found, length @ ..], packed)) = bytes.split_first_chunk::<CHUNK_HEAD_BYTES>() else {
        return Err(damaged(format!("only {} bytes", bytes.len())));
    };
    if found != CHUNK_FORMAT {
        return Err(LoadError::Format { chunk, found });
    }
    let length = u32::from_le_bytes(length) as usize;
    if length > CHUNK_PLAIN_BYTES_MAX {
        return Err(damaged(format!("claims {length} bytes; the limit is {CHUNK_PLAIN_BYTES_MAX}")));
    }
    let mut plain = vec![0; length];
    let written = lz4_flex::block::decompress_into(packed, &mut plain).map_err(|e| damaged(e.to_string()))?;
    if written != length {
        return Err(damaged(format!("decompresses to {written} bytes instead of {length}")));
    }
    Ok(plain)
}
