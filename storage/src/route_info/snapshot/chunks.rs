//! Snapshot encoding: one stream of records, split into compressed chunks.
//!
//! ```text
//! stream  = record*            record = length u32 LE, format number, encoded record
//! chunk   = CHUNK_FORMAT u8, plain length u32 LE, lz4 block of the next part of the stream
//! ```
//! Records have a fixed order: `Head`, the cluster version, the tables, `End`. A record may span chunks.

use crate::access::AccessPolicy;
use crate::command::{MemberAddresses, Name, Origin, StaticTopicInfo};
use crate::controller::{ControlledGroup, GroupNotes};
use crate::directives::Directive;
use crate::format::{self, FormatError};
use crate::overrides::AddressView;
use crate::route_info::tables::facts::{Deletion, Tenure};
use crate::route_info::tables::{MissedEdits, ReportedSettings, group_notes};
use crate::route_info::topics::queue_data::QueueData;
use crate::route_info::{
    BodyDigest, BrokerData, BrokerKey, BrokerLiveInfo, ChangeRecord, DirectiveOrigin, RouteInfo, StateHash,
    Topic,
};
use crate::snapshots::CHUNK_BYTES_MAX;
use crate::user::User;
use crate::{ClusterVersion, LogId, Position, Settings};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The chunk format, stored in a chunk's first byte.
pub const CHUNK_FORMAT: u8 = 1;

/// Maximum uncompressed bytes per chunk. Leaves headroom for lz4's overhead on incompressible data.
pub(in crate::route_info) const CHUNK_PLAIN_BYTES_MAX: usize = CHUNK_BYTES_MAX - 1024;

/// Size of the chunk header, which precedes the compressed data.
pub(in crate::route_info) const CHUNK_HEAD_BYTES: usize = 1 + 4;

/// A record in the stream. New variants go at the end; [`Record::rank`] defines the stream order.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::route_info) enum Record {
    /// The first record.
    Head(Head),
    /// A broker group.
    BrokerData(Name, BrokerData),
    /// A cluster and the names of its broker groups.
    Cluster(Name, Vec<Name>),
    /// A live broker.
    BrokerLiveInfo(BrokerKey, BrokerLiveInfo),
    /// A topic, before version 7.
    Topic(Name, Topic),
    /// A broker's filter servers.
    FilterServers(BrokerKey, Arc<[Name]>),
    /// Topic, broker name, mapping.
    StaticInfo(Name, Name, Arc<StaticTopicInfo>),
    /// A KV namespace; its entries follow.
    Namespace(Name),
    /// Namespace, key, value.
    Kv(Name, Name, Option<Name>),
    /// A deleted topic.
    Deleted(Name, Position),
    /// A record of the change feed.
    Feed(ChangeRecord),
    /// The last record.
    End {
        /// Number of preceding records.
        records: u64,
        /// Hash of the state.
        hash: StateHash,
    },
    /// The position at which the mass eviction guard was activated.
    EvictionGuard(Position),
    /// The cluster version, omitted for version 1. The version is also this record's format number, so a
    /// build that does not support it stops here.
    ClusterVersion(ClusterVersion),
    /// A node and its published addresses. Since version 2.
    MemberAddresses(u64, MemberAddresses),
    /// An acknowledged alert and the acknowledgment's expiry. Since version 2.
    Acknowledged(Name, u64),
    /// A retired node id and its successor. Since version 2.
    Retired(u64, Option<u64>),
    /// An access key and its user. Since version 3.
    User(Name, User),
    /// A live broker and the digest of its last registration. Since version 4.
    BodyDigest(BrokerKey, BodyDigest),
    /// A broker name and the controller's state for it. Since version 5.
    Controlled(Name, Arc<ControlledGroup>),
    /// A drained broker name and the origin of its drain. Since version 6.
    Drain(Name, Origin),
    /// An address view and its name. Since version 6.
    AddressView(Name, Arc<AddressView>),
    /// A record of the history. Since version 6.
    History(ChangeRecord),
    /// The notes of a controlled group. Since version 7.
    GroupNotes(Name, GroupNotes),
    /// Queues that topics have on a broker group. These records are sorted, and numbered from 0. Since version 7.
    QueueData(QueueData),
    /// A topic, its version and the numbers of its queue data, each as its distance from the one before. Since
    /// version 7.
    CompactTopic(Name, Position, Vec<u32>),
    /// A directive for a broker name. Since version 7.
    Directive((Name, Directive), DirectiveOrigin),
    /// A broker name whose master is suspended, and the origin of the suspension. Since version 8.
    Suspension(Name, Origin),
    /// A deleted topic that was recreated on purpose. Since version 8.
    Recreated(Name, Position),
    /// A broker name and the tenure of its last master. Since version 8.
    Tenure(Name, Tenure),
    /// A controlled broker name and the winner's offset at its last election. Since version 8.
    ElectionOffset(Name, i64),
    /// A live broker and the origin of its registration. Since version 9.
    BrokerOrigin(BrokerKey, Origin),
    /// The access settings, their last change, and what the members' settings say. Every snapshot has it since version 10.
    Policy(Arc<AccessPolicy>, Position, Arc<ReportedSettings>),
    /// The edits of settings that members have missed, if any. Since version 11.
    MissedEdits(Arc<MissedEdits>),
}

/// The name of a record in error messages.
pub(super) const RECORD: &str = "snapshot record";

pub(super) type Encoded = Result<Vec<u8>, FormatError>;

pub(super) fn encode_record(record: Record) -> Encoded {
    format::encode_as(record.needs_version().0, RECORD, &record)
}

/// The state that lives outside the tables.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::route_info) struct Head {
    pub(in crate::route_info) revision: Option<LogId>,
    pub(in crate::route_info) brokers_version: Position,
    pub(in crate::route_info) settings_version: Position,
    pub(in crate::route_info) settings: Settings,
}

impl Record {
    /// Returns the cluster version that a reader must support. Only the version record declares one, since it
    /// precedes all records that depend on it.
    fn needs_version(&self) -> ClusterVersion {
        match self {
            Self::ClusterVersion(version) => *version,
            _ => ClusterVersion::FIRST,
        }
    }

    /// Returns the record's sort key in the stream.
    pub(in crate::route_info) fn rank(&self) -> u8 {
        match self {
            Self::Head(_) => 0,
            Self::ClusterVersion(_) => 1,
            Self::BrokerData(..) => 2,
            Self::Cluster(..) => 3,
            Self::BrokerLiveInfo(..) => 4,
            Self::Topic(..) | Self::QueueData(_) | Self::CompactTopic(..) => 5,
            Self::FilterServers(..) => 6,
            Self::StaticInfo(..) => 7,
            Self::Namespace(_) | Self::Kv(..) => 8,
            Self::Deleted(..) | Self::Recreated(..) => 9,
            Self::Feed(_) => 10,
            Self::EvictionGuard(_) => 11,
            Self::MemberAddresses(..) => 12,
            Self::Acknowledged(..) => 13,
            Self::Retired(..) => 14,
            Self::User(..) => 15,
            Self::BodyDigest(..) => 16,
            Self::Controlled(..) => 17,
            Self::Drain(..) => 18,
            Self::AddressView(..) => 19,
            Self::History(_) => 20,
            Self::GroupNotes(..) => 21,
            Self::Directive(..) => 22,
            Self::Suspension(..) => 23,
            Self::Tenure(..) => 24,
            Self::ElectionOffset(..) => 25,
            Self::BrokerOrigin(..) => 26,
            Self::Policy(..) => 27,
            Self::MissedEdits(_) => 28,
            Self::End { .. } => 29,
        }
    }
}

/// An iterator that encodes a snapshot one chunk at a time.
pub struct Chunks<'a> {
    records: Box<dyn Iterator<Item = Encoded> + Send + 'a>,
    /// Encoded records not yet emitted in a chunk.
    plain: Vec<u8>,
    failed: bool,
}

impl RouteInfo {
    /// Encodes the state as chunks of at most [`CHUNK_BYTES_MAX`] each. Cloning the tables is cheap, so a
    /// snapshot reads from a clone while apply continues.
    #[must_use]
    pub fn chunks(&self) -> Chunks<'_> {
        self.chunks_with(self.state_hash())
    }

    /// Like [`RouteInfo::chunks`], for a caller that has already computed the expensive state hash.
    #[must_use]
    pub fn chunks_with(&self, hash: StateHash) -> Chunks<'_> {
        Chunks { records: Box::new(self.records(hash)), plain: Vec::new(), failed: false }
    }

    fn records(&self, hash: StateHash) -> impl Iterator<Item = Encoded> + Send {
        let mut count = 0;
        self.table_records().map(Some).chain(std::iter::once(None)).map(move |record| match record {
            Some(record) => {
                count += 1;
                record
            }
            None => encode_record(Record::End { records: count, hash: hash.clone() }),
        })
    }

    fn table_records(&self) -> impl Iterator<Item = Encoded> + Send {
        // No `..`, so that a new field does not compile until it is listed.
        let Self {
            revision,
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
            // In `topic_records`.
            topics: _,
            queue_data: _,
            // Derived from the others.
            kv_bytes: _,
            operators: _,
            state_bytes: _,
            topic_changes: _,
        } = self;
        let head = Record::Head(Head {
            revision: *revision,
            brokers_version: *brokers_version,
            settings_version: *settings_version,
            settings: (**settings).clone(),
        });
        let version = Some(*cluster_version)
            .filter(|version| *version > ClusterVersion::FIRST)
            .map(Record::ClusterVersion);
        let groups = groups.iter().map(|(name, group)| Record::BrokerData(name.clone(), group.clone()));
        let clusters =
            clusters.iter().map(|(c, names)| Record::Cluster(c.clone(), names.iter().cloned().collect()));
        let brokers = live.iter().map(|(key, live)| Record::BrokerLiveInfo(key.clone(), live.clone()));
        let filters = filter_servers.iter().map(|(k, list)| Record::FilterServers(k.clone(), list.clone()));
        let statics = static_topics.iter().flat_map(|(topic, infos)| {
            infos.iter().map(|(name, info)| Record::StaticInfo(topic.clone(), name.clone(), info.clone()))
        });
        let kv = kv.iter().flat_map(|(namespace, keys)| {
            let entries =
                keys.iter().map(|(k, value)| Record::Kv(namespace.clone(), k.clone(), value.clone()));
            std::iter::once(Record::Namespace(namespace.clone())).chain(entries)
        });
        let deleted = deleted.iter().map(|(topic, &Deletion { at, is_recreated })| {
            if is_recreated {
                Record::Recreated(topic.clone(), at)
            } else {
                Record::Deleted(topic.clone(), at)
            }
        });
        let feed = feed.iter().map(|record| Record::Feed(record.clone()));
        let guard = eviction_guard.map(Record::EvictionGuard);
        let addresses = member_addresses.iter().map(|(node, at)| Record::MemberAddresses(*node, at.clone()));
        let acknowledged = acknowledged.iter().map(|(key, until)| Record::Acknowledged(key.clone(), *until));
        let before_topics = std::iter::once(head)
            .chain(version)
            .chain(groups)
            .chain(clusters)
            .chain(brokers)
            .map(encode_record);
        let after_topics = filters
            .chain(statics)
            .chain(kv)
            .chain(deleted)
            .chain(feed)
            .chain(guard)
            .chain(addresses)
            .chain(acknowledged)
            .chain(retired.iter().map(|(node, successor)| Record::Retired(*node, *successor)))
            .chain(users.iter().map(|(key, user)| Record::User(key.clone(), user.clone())))
            .chain(live.iter().filter_map(|(key, live)| Some(Record::BodyDigest(key.clone(), live.body?))))
            .chain(controlled.iter().map(|(name, group)| Record::Controlled(name.clone(), group.clone())))
            .chain(drains.iter().map(|(broker, origin)| Record::Drain(broker.clone(), origin.clone())))
            .chain(views.iter().map(|(name, view)| Record::AddressView(name.clone(), view.clone())))
            .chain(history.iter().cloned().map(Record::History))
            .chain(
                group_notes(controlled).map(|(name, notes)| Record::GroupNotes(name.clone(), notes.clone())),
            )
            .chain(directives.iter().map(|(key, given)| Record::Directive(key.clone(), given.clone())))
            .chain(suspensions.iter().map(|(name, by)| Record::Suspension(name.clone(), by.clone())))
            .chain(tenures.iter().map(|(name, tenure)| Record::Tenure(name.clone(), *tenure)))
            .chain(
                election_offsets.iter().map(|(name, offset)| Record::ElectionOffset(name.clone(), *offset)),
            )
            .chain(
                live.iter()
                    .filter_map(|(key, live)| Some(Record::BrokerOrigin(key.clone(), live.origin.clone()?))),
            )
            .chain(
                self.access_policy()
                    .map(|_| Record::Policy(Arc::clone(access), *access_version, Arc::clone(given))),
            )
            .chain((!missed_edits.is_empty()).then(|| Record::MissedEdits(Arc::clone(missed_edits))));
        before_topics.chain(self.topic_records()).chain(after_topics.map(encode_record))
    }
}

impl Iterator for Chunks<'_> {
    type Item = Result<Vec<u8>, FormatError>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.plain.len() < CHUNK_PLAIN_BYTES_MAX && !self.failed {
            let Some(record) = self.records.next() else { break };
            if let Err(error) = record.and_then(|bytes| append(&mut self.plain, &bytes)) {
                self.failed = true;
                return Some(Err(error));
            }
        }
        if self.failed || self.plain.is_empty() {
            return None;
        }
        let rest = self.plain.split_off(self.plain.len().min(CHUNK_PLAIN_BYTES_MAX));
        let chunk = pack(&self.plain);
        self.plain = rest;
        Some(Ok(chunk))
    }
}

fn append(plain: &mut Vec<u8>, bytes: &[u8]) -> Result<(), FormatError> {
    let length = u32::try_from(bytes.len())
        .map_err(|e| FormatError::Broken { what: RECORD, reason: e.to_string() })?;
    plain.extend_from_slice(&length.to_le_bytes());
    plain.extend_from_slice(bytes);
    Ok(())
}

/// Compresses at most [`CHUNK_PLAIN_BYTES_MAX`] bytes into a chunk.
pub(in crate::route_info) fn pack(plain: &[u8]) -> Vec<u8> {
    let length = u32::try_from(plain.len()).unwrap_or(u32::MAX);
    let packed = lz4_flex::block::compress(plain);
    let mut chunk = Vec::with_capacity(CHUNK_HEAD_BYTES + packed.len());
    chunk.push(CHUNK_FORMAT);
    chunk.extend_from_slice(&length.to_le_bytes());
    chunk.extend_from_slice(&packed);
    chunk
}
