//! The table types and their read accessors.
//!
//! `facts`, `ring` and `sections` have more of the types. `topic_row` reads topics, and `size` estimates the memory in use.

pub(super) mod facts;
pub(super) mod ring;
pub(super) mod sections;
pub(super) mod size;
pub(super) mod topic_row;

use super::tables::facts::{Deletion, Tenure};
use super::tables::ring::{ChangeRecord, Ring};
use super::tables::sections::History;
use super::topics::queue_data::QueueDataPool;
use super::topics::recent_changes::TopicChanges;
use super::topics::table::TopicTable;
use crate::access::AccessPolicy;
use crate::command::{DataVersion, Lines, MASTER_ID, MemberAddresses, Name, Origin, StaticTopicInfo};
use crate::controller::{ControlledGroup, GroupNotes};
use crate::directives::Directive;
use crate::overrides::AddressView;
use crate::user::User;
use crate::{ClusterVersion, LogId, Position, Settings};
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Identity of a broker process: cluster name and address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BrokerKey {
    /// Cluster name.
    pub cluster: Name,
    /// `ip:port`.
    pub address: Name,
}

impl BrokerKey {
    /// Returns the combined length of the cluster name and the address.
    #[must_use]
    pub fn name_bytes(&self) -> usize {
        self.cluster.len() + self.address.len()
    }
}

/// Who gave a directive, when and why. Stored from cluster version 7.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectiveOrigin {
    /// The command that first gave it.
    pub origin: Origin,
    /// The operator's words. May be empty.
    pub reason: Name,
}

/// A broker group: a master and its slaves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerData {
    /// Cluster from the group's first registration. From cluster version 8, once the group has no broker left there, it
    /// is the cluster of the lowest id.
    pub cluster: Name,
    /// Zone from the last registration.
    pub zone: Option<Name>,
    /// `enableActingMaster` from the last registration.
    pub acting_master: bool,
    /// Broker id → address. Sorted by id, never empty, and without duplicate ids or addresses.
    pub brokers: Arc<[(i64, Name)]>,
    /// Position of the last command that touched this broker group.
    pub version: Position,
}

impl BrokerData {
    /// Returns the lowest id and its address.
    #[must_use]
    pub fn lowest(&self) -> Option<&(i64, Name)> {
        self.brokers.first()
    }

    /// Returns the address of the broker with this id.
    #[must_use]
    pub fn address(&self, id: i64) -> Option<&Name> {
        self.brokers.iter().find(|(other, _)| *other == id).map(|(_, address)| address)
    }

    /// Returns the address of the master, the broker with id [`MASTER_ID`].
    #[must_use]
    pub fn master(&self) -> Option<&Name> {
        self.address(MASTER_ID)
    }
}

/// A registered broker process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerLiveInfo {
    /// Broker name.
    pub broker: Name,
    /// Broker id.
    pub id: i64,
    /// Version of the broker's topic table.
    pub data_version: DataVersion,
    /// Idle time after which the broker expires, in milliseconds.
    pub timeout_ms: u64,
    /// `ip:port` that slaves replicate from.
    pub ha_address: Option<Name>,
    /// Position of the command that created or last changed this registration.
    pub incarnation: Position,
    /// Digest of the request that produced that command, if the command had one. Snapshots store it as a
    /// separate record.
    #[serde(skip)]
    pub body: Option<BodyDigest>,
    /// The origin of the last registration that changed anything, which says where the broker runs. Snapshots store it
    /// as a separate record. Since cluster version 9.
    #[serde(skip)]
    pub origin: Option<Origin>,
}

/// Identifies a REGISTER_BROKER request that is a no-op at a given group version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BodyDigest {
    /// Hash of the request's header fields and body.
    pub digest: u128,
    /// See [`RouteInfo::group_version`].
    pub group_version: Position,
}

/// What the members' settings say. Stored from cluster version 10.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReportedSettings {
    /// By node id.
    pub(super) by_member: BTreeMap<u64, Lines>,
    /// For each cluster setting, the last value that a member has brought.
    pub(super) last_from_a_file: Lines,
}

/// By member and key, the values that other members' edits have set since its last start, the oldest first. Stored from
/// cluster version 11.
pub(super) type MissedEdits = BTreeMap<u64, BTreeMap<Name, Vec<Name>>>;

/// The replicated state. See the [module documentation](crate::route_info).
#[derive(Debug, Clone, Default)]
pub struct RouteInfo {
    pub(super) revision: Option<LogId>,
    pub(super) topics: TopicTable,
    /// The values of the ids in `topics`.
    pub(super) queue_data: QueueDataPool,
    pub(super) groups: OrdMap<Name, BrokerData>,
    pub(super) clusters: OrdMap<Name, OrdSet<Name>>,
    pub(super) live: OrdMap<BrokerKey, BrokerLiveInfo>,
    pub(super) filter_servers: OrdMap<BrokerKey, Arc<[Name]>>,
    pub(super) static_topics: OrdMap<Name, OrdMap<Name, Arc<StaticTopicInfo>>>,
    pub(super) kv: OrdMap<Name, OrdMap<Name, Option<Name>>>,
    /// Derived: KV namespace → see [`RouteInfo::kv_namespace_bytes`].
    pub(super) kv_bytes: OrdMap<Name, usize>,
    /// Derived: [`RouteInfo::state_bytes`] without the topics.
    pub(super) state_bytes: usize,
    pub(super) settings: Arc<Settings>,
    /// See [`RouteInfo::access_policy`].
    pub(super) access: Arc<AccessPolicy>,
    /// See [`RouteInfo::access_version`].
    pub(super) access_version: Position,
    pub(super) given: Arc<ReportedSettings>,
    pub(super) missed_edits: Arc<MissedEdits>,
    /// The change feed.
    pub(super) feed: Ring,
    pub(super) history: History,
    /// Derived: broker group → topics changed by its recent registrations.
    pub(super) topic_changes: OrdMap<Name, TopicChanges>,
    /// See [`RouteInfo::brokers_version`].
    pub(super) brokers_version: Position,
    /// Position of the last change to a setting that affects registration. Part of every group version.
    pub(super) settings_version: Position,
    /// Topic deleted by an operator → its last deletion. Bounded.
    pub(super) deleted: OrdMap<Name, Deletion>,
    /// By the name of a registered broker group.
    pub(super) tenures: OrdMap<Name, Tenure>,
    /// See [`RouteInfo::eviction_guard`].
    pub(super) eviction_guard: Option<Position>,
    /// See [`RouteInfo::cluster_version`].
    pub(super) cluster_version: ClusterVersion,
    /// Node id → its published addresses.
    pub(super) member_addresses: OrdMap<u64, MemberAddresses>,
    /// See [`RouteInfo::acknowledged_alerts`].
    pub(super) acknowledged: OrdMap<Name, u64>,
    /// Retired node id → its successor. Unbounded, but each entry is 24 bytes and requires a membership
    /// change by an operator.
    pub(super) retired: OrdMap<u64, Option<u64>>,
    /// Access key → user.
    pub(super) users: OrdMap<Name, User>,
    /// Derived: the number of users with the role `operator`.
    pub(super) operators: usize,
    /// Broker name → the controller's state.
    pub(super) controlled: OrdMap<Name, Arc<ControlledGroup>>,
    /// Controlled broker name → see [`RouteInfo::election_offset`].
    pub(super) election_offsets: OrdMap<Name, i64>,
    /// Drained broker name → who drained it and when.
    pub(super) drains: OrdMap<Name, Origin>,
    /// Broker name → which node suspended its master and when.
    pub(super) suspensions: OrdMap<Name, Origin>,
    /// By broker name.
    pub(super) directives: OrdMap<(Name, Directive), DirectiveOrigin>,
    /// Address views by name.
    pub(super) views: OrdMap<Name, Arc<AddressView>>,
}

/// Returns the notes that are not empty. They are stored and hashed apart from their groups, whose encoding is fixed.
pub(super) fn group_notes(
    controlled: &OrdMap<Name, Arc<ControlledGroup>>,
) -> impl Iterator<Item = (&Name, &GroupNotes)> {
    controlled.iter().map(|(name, group)| (name, &group.notes)).filter(|(_, notes)| !notes.is_empty())
}

impl RouteInfo {
    /// Returns the id of the last applied entry. Its index is the *revision*.
    #[must_use]
    pub fn revision(&self) -> Option<LogId> {
        self.revision
    }

    /// Returns the revision, which is 0 before the first entry.
    #[must_use]
    pub fn applied_index(&self) -> u64 {
        self.revision.map_or(0, |id| id.index)
    }

    /// Looks up the group with this broker name.
    #[must_use]
    pub fn group(&self, broker: &str) -> Option<&BrokerData> {
        self.groups.get(broker)
    }

    /// Returns all groups, sorted by broker name.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = (&Name, &BrokerData)> {
        self.groups.iter()
    }

    /// Returns all clusters with their broker group names, sorted by name.
    pub fn clusters(&self) -> impl ExactSizeIterator<Item = (&Name, &OrdSet<Name>)> {
        self.clusters.iter()
    }

    /// Returns whether a cluster has this name.
    #[must_use]
    pub fn has_cluster(&self, cluster: &str) -> bool {
        self.clusters.contains_key(cluster)
    }

    /// Looks up a registered broker process.
    #[must_use]
    pub fn live(&self, broker: &BrokerKey) -> Option<&BrokerLiveInfo> {
        self.live.get(broker)
    }

    /// Returns all registered broker processes, sorted by cluster and address.
    pub fn live_brokers(&self) -> impl ExactSizeIterator<Item = (&BrokerKey, &BrokerLiveInfo)> {
        self.live.iter()
    }

    /// Returns a broker's filter servers in the order it sent them.
    #[must_use]
    pub fn filter_servers(&self, broker: &BrokerKey) -> Option<&Arc<[Name]>> {
        self.filter_servers.get(broker)
    }

    /// Returns a topic's static mappings by broker group.
    #[must_use]
    pub fn static_topic(&self, topic: &str) -> Option<&OrdMap<Name, Arc<StaticTopicInfo>>> {
        self.static_topics.get(topic)
    }

    /// Looks up a KV namespace. A namespace still exists after its last key is deleted.
    #[must_use]
    pub fn kv_namespace(&self, namespace: &str) -> Option<&OrdMap<Name, Option<Name>>> {
        self.kv.get(namespace)
    }

    /// Looks up a KV value. A null value reads as not found.
    #[must_use]
    pub fn kv(&self, namespace: &str, key: &str) -> Option<&Name> {
        self.kv.get(namespace)?.get(key)?.as_ref()
    }

    /// Returns all KV namespaces, sorted by name.
    pub fn kv_namespaces(&self) -> impl ExactSizeIterator<Item = (&Name, &OrdMap<Name, Option<Name>>)> {
        self.kv.iter()
    }

    /// Returns the position of the command that activated the mass eviction guard, or `None` if it is
    /// inactive.
    #[must_use]
    pub fn eviction_guard(&self) -> Option<Position> {
        self.eviction_guard
    }

    /// Returns the replicated settings.
    #[must_use]
    pub fn settings(&self) -> &Arc<Settings> {
        &self.settings
    }

    /// Returns the change feed, oldest first. It is bounded in both records and bytes.
    pub fn change_feed(&self) -> impl ExactSizeIterator<Item = &ChangeRecord> + DoubleEndedIterator {
        self.feed.iter()
    }

    /// Returns the position of the last command that changed route data other than a topic's own queues and
    /// static mappings: clusters, broker addresses, zones, flags, filter servers, overrides, suspensions, settings or the
    /// ORDER_TOPIC_CONFIG namespace.
    ///
    /// An encoded route stays valid as long as this and [`super::TopicRow::version`] are unchanged.
    #[must_use]
    pub fn brokers_version(&self) -> Position {
        self.brokers_version
    }

    /// Returns the version of a broker group; see [`BrokerData::version`].
    ///
    /// Changing a setting that affects registration advances every group's version. An unknown group has a
    /// version that no existing group can have, so a difference computed before the group was removed always
    /// conflicts.
    #[must_use]
    pub fn group_version(&self, broker: &str) -> Position {
        match self.groups.get(broker) {
            Some(group) => group.version.max(self.settings_version),
            None => Position { index: self.settings_version.index, number: u32::MAX },
        }
    }

    /// Returns the key of the broker with this address in this broker group.
    #[must_use]
    pub fn broker_key(&self, broker: &str, address: &Name) -> Option<BrokerKey> {
        let group = self.groups.get(broker)?;
        let key_in = |cluster: &Name| {
            let key = BrokerKey { cluster: cluster.clone(), address: address.clone() };
            self.live.get(&key).is_some_and(|live| &*live.broker == broker).then_some(key)
        };
        // A group rarely spans clusters, so try its own cluster first.
        key_in(&group.cluster).or_else(|| {
            self.clusters.iter().filter(|(_, names)| names.contains(broker)).find_map(|(c, _)| key_in(c))
        })
    }
}
