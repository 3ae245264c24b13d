//! Every change to the cluster state, as data.
//!
//! One node proposes a [`Command`] and every node applies it. [`crate::format`] defines the disk and wire
//! encoding. Never reorder variants or fields.

use crate::controller::{GroupNotes, UpdateGroup};
use crate::directives::SetDirective;
use crate::overrides::{SetAddressView, SetDrain};
use crate::user::{Role, User};
use crate::{ClusterVersion, Position};
use core::net::{IpAddr, SocketAddr};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

pub use crate::cluster_event::{ClusterEvent, MemberAction, Suspension, SuspensionCause, UnlistedMappings};

/// An immutable RocketMQ name or address: a topic, broker name, cluster or `ip:port`. Up to 23 bytes are
/// stored inline; clones of a longer name share one allocation.
pub type Name = smol_str::SmolStr;

/// A change, with its origin.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Command {
    /// Who asked for the change, and when.
    pub origin: Origin,
    /// The change to apply.
    pub change: Change,
}

/// The node that proposed a command, the peer that requested it, and the time.
///
/// It is replicated state: the tables store it, and the state hash covers it. The check for late requests uses
/// `peer` to tell a sender's own changes from those of others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Origin {
    /// Id of the proposing node.
    pub node: u64,
    /// Address of the requesting peer, as `user@address` if it authenticated. Empty if the node acted on its
    /// own.
    pub peer: Name,
    /// The proposer's wall clock, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
}

impl Origin {
    /// Returns the address of the requesting peer. With users, `peer` is `NAME@ADDRESS`.
    #[must_use]
    pub fn address(&self) -> Option<SocketAddr> {
        self.peer.rsplit('@').next()?.parse().ok()
    }

    /// Returns the IP address of the requesting peer.
    #[must_use]
    pub fn ip(&self) -> Option<IpAddr> {
        Some(self.address()?.ip().to_canonical())
    }
}

/// A mutation of the tables. Each needs a certain cluster version ([`Change::needs_version`]).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Change {
    /// REGISTER_BROKER (103).
    RegisterBroker(Box<Registration>),
    /// UNREGISTER_BROKER (104), disconnect and expiry.
    RemoveBrokers(RemoveBrokers),
    /// REGISTER_TOPIC_IN_NAMESRV (217).
    RegisterTopic(RegisterTopic),
    /// DELETE_TOPIC_IN_NAMESRV (216).
    DeleteTopic(DeleteTopic),
    /// WIPE_WRITE_PERM_OF_BROKER (205) and ADD_WRITE_PERM_OF_BROKER (327).
    SetWritePermission(SetWritePermission),
    /// PUT_KV_CONFIG (100).
    PutKv(PutKv),
    /// DELETE_KV_CONFIG (102).
    DeleteKv(DeleteKv),
    /// UPDATE_NAMESRV_CONFIG (318).
    UpdateSettings(UpdateSettings),
    /// Activates or deactivates the mass eviction guard. Replicated so that it survives leader changes.
    SetEvictionGuard(SetEvictionGuard),
    /// Raises the cluster version. The leader proposes this once all members support the new one.
    RaiseClusterVersion(ClusterVersion),
    /// Publishes the addresses at which clients and operators reach a member.
    PublishAddresses(PublishAddresses),
    /// Records that an operator acknowledged an alert.
    AcknowledgeAlert(AcknowledgeAlert),
    /// The leader is about to remove or replace a member.
    RetireNode(RetireNode),
    /// An operator adds, changes or deletes a user.
    SetUser(SetUser),
    /// REGISTER_BROKER plus a digest of the original request, so that no node has to parse the request again.
    RegisterBrokerWithDigest(Box<Registration>, u128),
    /// A decision of the controller.
    UpdateGroup(Box<UpdateGroup>),
    /// An operator drains a broker name, or ends its drain.
    SetDrain(SetDrain),
    /// An operator adds, replaces or deletes an address view.
    SetAddressView(Box<SetAddressView>),
    /// Something that the nodes have established on their own. It enters the history, and may also change the routes.
    ClusterAction(Box<ClusterEvent>),
    /// REGISTER_TOPIC_IN_NAMESRV, which conflicts if one of its broker groups has a later version than this.
    RegisterTopicAt(RegisterTopic, Position),
    /// A decision of the controller, with the group's notes.
    UpdateGroupWithNotes(Box<UpdateGroup>, Box<GroupNotes>),
    /// An operator gives or withdraws a directive.
    SetDirective(Box<SetDirective>),
    /// Changes [access settings](crate::access).
    UpdateAccess(UpdateSettings),
    /// A member tells which settings it was started with.
    ReportSettings(Box<SettingsReport>),
    /// An operator changes a part of a user.
    ReplaceUser(Box<ReplaceUser>),
    /// A test-only variant that needs the newest version. It must stay last.
    #[cfg(any(test, feature = "test-kit"))]
    PutKvOfTheNextVersion(PutKv),
}

impl UpdateGroup {
    /// Returns the command for this update. The notes are not part of a group's encoding, so they travel beside it.
    #[must_use]
    pub fn into_change(mut self) -> Change {
        let notes = std::mem::take(&mut self.group.notes);
        Change::UpdateGroupWithNotes(Box::new(self), Box::new(notes))
    }
}

impl ClusterEvent {
    /// Returns the command that makes this event happen.
    #[must_use]
    pub fn into_change(self) -> Change {
        Change::ClusterAction(Box::new(self))
    }
}

impl Change {
    /// Returns the lowest cluster version whose log may contain this change.
    ///
    /// A new command needs a version above all released ones, and the build that adds it raises [`ClusterVersion::KNOWN`].
    #[must_use]
    pub fn needs_version(&self) -> ClusterVersion {
        match self {
            Self::RemoveBrokers(removals) if removals.brokers.iter().any(|r| r.cause == Cause::Refused) => {
                ClusterVersion::NINTH
            }
            Self::RemoveBrokers(removals) if removals.brokers.iter().any(|r| r.cause.is_by_operator()) => {
                ClusterVersion::SIXTH
            }
            Self::SetAddressView(set)
                if set.view.as_ref().is_some_and(|view| view.masters().next().is_some()) =>
            {
                ClusterVersion::SEVENTH
            }
            Self::RegisterBroker(_)
            | Self::RemoveBrokers(_)
            | Self::RegisterTopic(_)
            | Self::DeleteTopic(_)
            | Self::SetWritePermission(_)
            | Self::PutKv(_)
            | Self::DeleteKv(_)
            | Self::UpdateSettings(_)
            | Self::SetEvictionGuard(_) => ClusterVersion::FIRST,
            Self::PublishAddresses(_) | Self::AcknowledgeAlert(_) | Self::RetireNode(_) => {
                ClusterVersion::SECOND
            }
            Self::SetUser(SetUser { user: Some(User { role: Role::Operator, .. }), .. })
            | Self::UpdateAccess(_)
            | Self::ReportSettings(_) => ClusterVersion::TENTH,
            Self::ReplaceUser(_) => ClusterVersion::ELEVENTH,
            Self::SetUser(_) => ClusterVersion::THIRD,
            Self::RegisterBrokerWithDigest(..) => ClusterVersion::FOURTH,
            Self::UpdateGroup(_) => ClusterVersion::FIFTH,
            Self::SetDrain(_) | Self::SetAddressView(_) => ClusterVersion::SIXTH,
            Self::ClusterAction(event) => event.needs_version(),
            Self::RegisterTopicAt(..) | Self::UpdateGroupWithNotes(..) | Self::SetDirective(_) => {
                ClusterVersion::SEVENTH
            }
            // A node that does not support the version must stop at this entry.
            Self::RaiseClusterVersion(to) => *to,
            #[cfg(any(test, feature = "test-kit"))]
            Self::PutKvOfTheNextVersion(_) => ClusterVersion::KNOWN,
        }
    }

    /// Returns the approximate number of elements, which indicates how expensive the change is to encode and
    /// to compare with the tables.
    #[must_use]
    pub fn parts(&self) -> usize {
        match self {
            Self::RegisterBroker(registration) | Self::RegisterBrokerWithDigest(registration, _) => {
                let infos = registration.static_infos.iter();
                let ids = infos.map(|(_, info)| 1 + info.current_ids.as_ref().map_or(0, BTreeMap::len));
                registration.topics.len() + ids.sum::<usize>()
            }
            Self::RemoveBrokers(removal) => removal.brokers.len(),
            Self::RegisterTopic(registration) | Self::RegisterTopicAt(registration, _) => {
                registration.queues.len()
            }
            Self::SetAddressView(set) => set.view.as_ref().map_or(1, |view| 1 + view.addresses.len()),
            _ => 1,
        }
    }
}

/// Settings by name, as one node was given them: by its file, by variables or by flags.
pub type Lines = BTreeMap<Name, Name>;

/// The settings that a member was started with.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SettingsReport {
    /// The member's id.
    pub node: u64,
    /// A valid value is in its canonical form. Names that are no cluster setting are only stored.
    pub lines: Lines,
    /// The nodes that have reported, and are no longer members.
    pub former_members: Vec<u64>,
}

/// The version of a broker's topic table. Only `state_version` is ordered; the rest is compared for equality.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DataVersion {
    /// Incremented by the controller on each master failover.
    pub state_version: i64,
    /// Milliseconds since the Unix epoch on the broker's clock. Identifies a version but does not order it.
    pub timestamp: i64,
    /// Incremented on every change to the table.
    pub counter: i64,
}

/// A broker registration, either full or as a difference from the applied tables.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Registration {
    /// Cluster that the broker belongs to.
    pub cluster: Name,
    /// Broker name, shared by a master and its slaves.
    pub broker: Name,
    /// Broker id; 0 is the master. DLedger candidates use negative ids.
    pub id: i64,
    /// `ip:port` that clients connect to.
    pub address: Name,
    /// `ip:port` that slaves replicate from, as sent. `None` if the header field is absent.
    pub ha_address: Option<Name>,
    /// Zone (`__ZONE_NAME`), as sent.
    pub zone: Option<Name>,
    /// Header `enableActingMaster`; `None` for brokers that predate the field.
    pub acting_master: Option<bool>,
    /// Header `heartbeatTimeoutMillis`; `None` means the default of 120 s.
    pub heartbeat_timeout_ms: Option<i64>,
    /// Version of the topic table.
    pub data_version: DataVersion,
    /// Filter servers. `None` keeps the current list; an empty list removes it.
    pub filter_servers: Option<Vec<Name>>,
    /// All topics in the body, or only those that differ (see `basis`). Sorted by name, without duplicates.
    pub topics: Vec<TopicConfig>,
    /// Whether `topics` is the full list or a difference.
    pub basis: Basis,
    /// Static topic mappings by topic (`topicQueueMappingInfoMap` in 5.x), sorted by topic.
    pub static_infos: Vec<(Name, StaticTopicInfo)>,
}

impl Registration {
    /// Creates a full registration for a master with no topics and no optional fields.
    #[must_use]
    pub fn of_master(cluster: Name, broker: Name, address: Name) -> Self {
        Self {
            cluster,
            broker,
            id: 0,
            address,
            ha_address: None,
            zone: None,
            acting_master: None,
            heartbeat_timeout_ms: None,
            data_version: DataVersion::default(),
            filter_servers: None,
            topics: Vec::new(),
            basis: Basis::Whole,
            static_infos: Vec::new(),
        }
    }
}

/// Whether [`Registration::topics`] is the full list or a difference.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Basis {
    /// Every topic in the body.
    Whole,
    /// Only the topics whose queue data was different or missing in the tables at a given group version.
    Difference {
        /// The group version that the difference was computed against. Apply returns `Conflict` on a
        /// mismatch.
        group_version: Position,
        /// Number of topics in the body.
        topic_count: u32,
        /// Sorted topics that the tables list for this broker group but the body does not. Before cluster
        /// version 7, they are removed only if `deleteTopicWithBrokerRegistration` is set.
        absent: Vec<Name>,
    },
}

/// The part of a broker's topic configuration that a nameserver keeps.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TopicConfig {
    /// Topic name. Not validated, and may be empty.
    pub topic: Name,
    /// Queues on this broker.
    pub queues: QueueConfig,
}

/// A topic's queues on one broker group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct QueueConfig {
    /// `readQueueNums`.
    pub read: i32,
    /// `writeQueueNums`.
    pub write: i32,
    /// Bit 1 (2) write, bit 2 (4) read.
    pub perm: i32,
    /// `topicSysFlag`: bit 0 unit, bit 1 unit subscription.
    pub sys_flag: i32,
}

impl fmt::Display for QueueConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "read:{},write:{},perm:{},flags:{}", self.read, self.write, self.perm, self.sys_flag)
    }
}

/// Broker id of a master.
pub const MASTER_ID: i64 = 0;
/// Heartbeat timeout for a broker that does not specify one, in milliseconds.
pub const HEARTBEAT_TIMEOUT_DEFAULT_MS: u64 = 120_000;
/// Permission bit: the queue is writable.
pub const PERM_WRITE: i32 = 1 << 1;
/// Permission bit: the queue is readable.
pub const PERM_READ: i32 = 1 << 2;

/// Mapping of a static topic's logical queues on one broker (5.x).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StaticTopicInfo {
    /// `topic`, as sent.
    pub topic: Option<Name>,
    /// `bname`: the broker name under which the mapping is stored.
    pub broker: Option<Name>,
    /// `totalQueues`.
    pub total_queues: i32,
    /// `epoch`.
    pub epoch: i64,
    /// `scope`.
    pub scope: Option<Name>,
    /// `dirty`.
    pub dirty: bool,
    /// `currIdMap`: logical → physical queue id.
    pub current_ids: Option<BTreeMap<i32, i32>>,
}

/// Removes several brokers in one entry.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RemoveBrokers {
    /// The brokers to remove.
    pub brokers: Vec<Removal>,
    /// The term in which the leader decided to remove the expired or disconnected brokers. Apply ignores the
    /// command if its entry has a different term. `None` for explicitly requested removals.
    pub decided_in_term: Option<u64>,
}

/// One broker to remove.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Removal {
    /// The cluster named in the request. The removal applies even if this is wrong.
    pub cluster: Name,
    /// Broker name.
    pub broker: Name,
    /// The broker's `ip:port`.
    pub address: Name,
    /// Only this incarnation is removed. For a requested removal, `None` until the leader fills it in.
    pub incarnation: Option<Position>,
    /// Reason for the removal.
    pub cause: Cause,
}

/// Why a broker was removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Cause {
    /// UNREGISTER_BROKER.
    Asked,
    /// The peer closed the broker's last connection.
    Disconnected,
    /// No heartbeat arrived within the broker's timeout.
    Expired {
        /// Time since the last heartbeat, in milliseconds.
        idle_ms: u64,
    },
    /// An operator evicted the broker.
    Evicted,
    /// An operator released the broker from the mass eviction guard.
    Released,
    /// The broker is connected to no node, and its port refuses connections.
    Refused,
}

impl Cause {
    /// Returns whether an operator removed the broker.
    #[must_use]
    pub fn is_by_operator(self) -> bool {
        matches!(self, Self::Evicted | Self::Released)
    }
}

/// Registers one topic on already registered brokers.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RegisterTopic {
    /// Topic name.
    pub topic: Name,
    /// Queues per broker group, in request order.
    pub queues: Vec<(Name, QueueConfig)>,
}

/// Deletes a topic everywhere, or on the brokers of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DeleteTopic {
    /// Topic name.
    pub topic: Name,
    /// Restricts the deletion to brokers of this cluster.
    pub cluster: Option<Name>,
}

/// Wipes or adds write permission for all topics on a broker group.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SetWritePermission {
    /// Broker name.
    pub broker: Name,
    /// `true` sets the permission to 6 (read and write); `false` clears the write bit.
    pub writable: bool,
}

/// Sets a KV entry.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PutKv {
    /// KV namespace.
    pub namespace: Name,
    /// Key within the namespace.
    pub key: Name,
    /// The value. A null is stored, but reads as not found and is omitted from listings.
    pub value: Option<Name>,
}

/// Deletes a KV entry. The namespace remains even if it becomes empty.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DeleteKv {
    /// KV namespace.
    pub namespace: Name,
    /// Key within the namespace.
    pub key: Name,
}

/// Updates replicated settings atomically.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct UpdateSettings {
    /// Java property names and values as sent, minus blacklisted keys and node settings.
    pub properties: Vec<(Name, Name)>,
}

/// Turns the cluster-wide mass eviction guard on or off.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SetEvictionGuard {
    /// Whether the guard holds back removals.
    pub active: bool,
}

/// The addresses at which clients and operators reach a member. The peer address is part of the Raft
/// membership instead.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MemberAddresses {
    /// `host:port` of the member's RocketMQ port.
    pub client: Name,
    /// `host:port` of the member's HTTP port, if any.
    pub http: Option<Name>,
}

/// Records the addresses of a member.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PublishAddresses {
    /// The member's node id.
    pub node: u64,
    /// The addresses to publish.
    pub addresses: MemberAddresses,
    /// Former members whose addresses should be dropped. Listed here because apply cannot see the membership.
    pub former_members: Vec<u64>,
}

/// Acknowledges an alert until a given time, or revokes the acknowledgment.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AcknowledgeAlert {
    /// Key of the alert.
    pub key: Name,
    /// Expiry in milliseconds since the Unix epoch, which readers compare with their own clock. `None`
    /// revokes the acknowledgment.
    pub until_unix_ms: Option<u64>,
}

/// Permanently retires a member's id. The Raft membership forgets a removed node, but this record stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RetireNode {
    /// The member's node id.
    pub node: u64,
    /// The replacement node, recorded so that a later leader can finish the replacement.
    pub successor: Option<u64>,
}

/// Adds, changes or deletes a user.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SetUser {
    /// The name that the user signs requests with.
    pub access_key: Name,
    /// `None` deletes the user.
    pub user: Option<User>,
    /// Allows deleting the last user, which opens the port to everyone. Apply enforces this because deletions
    /// can be concurrent.
    pub force: bool,
}

/// Replaces a user only if it is still as its proposer has read it, so that nothing that was revoked meanwhile comes back.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplaceUser {
    /// The name that the user signs requests with.
    pub access_key: Name,
    /// The user that was read. With any other, the outcome is [`Outdated`](crate::Outcome::Outdated).
    pub before: User,
    /// What replaces it.
    pub after: User,
}
