//! The outcome of a command and the events emitted while applying it.

use crate::Position;
use crate::command::{Cause, ClusterEvent, Name, QueueConfig};
use crate::controller::GroupChange;
use crate::user::Role;
use serde::{Deserialize, Serialize};

/// The outcome of applying a command. Sent back to the node that proposed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The command succeeded, possibly as a no-op. Commands that return a count use other variants.
    Done {
        /// Whether any table changed.
        changed: bool,
    },
    /// Another broker holds this id with a higher `stateVersion`, or the controller has assigned the broker
    /// another role. The reply is a success with no values. Or the user to replace has changed.
    Outdated,
    /// A first registration had exactly one topic. The reply is `register broker failed`.
    SingleTopic,
    /// The difference, or the controller's decision, was computed against a version that is not current.
    Conflict {
        /// The current group version ([`crate::RouteInfo::group_version`]).
        group_version: Position,
    },
    /// REGISTER_TOPIC referred to an unregistered broker group. Nothing was changed.
    UnknownBroker {
        /// The first unregistered name.
        broker: Name,
    },
    /// Result of wiping or adding write permission.
    Topics {
        /// Number of topics on the broker group, whether or not they changed.
        count: u32,
    },
    /// Result of `RemoveBrokers`.
    Removed {
        /// Number of brokers removed.
        count: u32,
    },
}

impl Outcome {
    /// Returns whether the command was rejected without changing anything.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::Outdated | Self::SingleTopic | Self::Conflict { .. } | Self::UnknownBroker { .. }
        )
    }
}

/// An effect of applying a command. Delivered to liveness, logging, notifications and metrics once the new
/// tables are visible.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A broker's registration was created or changed, which starts a new incarnation.
    BrokerRegistered {
        /// Cluster name.
        cluster: Name,
        /// Broker name.
        broker: Name,
        /// Broker id.
        id: i64,
        /// The broker's `ip:port`.
        address: Name,
        /// `ip:port` that slaves replicate from.
        ha_address: Option<Name>,
        /// Whether this (cluster, address) was not live before.
        first: bool,
    },
    /// A broker was removed from the tables.
    BrokerRemoved {
        /// The cluster that the broker was registered in.
        cluster: Name,
        /// Broker name.
        broker: Name,
        /// Broker id.
        id: i64,
        /// The broker's `ip:port`.
        address: Name,
        /// The removed incarnation.
        incarnation: Position,
        /// Reason for the removal.
        cause: RemovedBy,
    },
    /// A broker group was removed along with its last broker.
    NameGone {
        /// Cluster name.
        cluster: Name,
        /// Broker name.
        broker: Name,
    },
    /// A cluster was removed along with its last broker group.
    ClusterGone {
        /// Cluster name.
        cluster: Name,
    },
    /// A topic appeared on a broker group.
    TopicNew {
        /// Topic name.
        topic: Name,
        /// Broker name.
        broker: Name,
        /// The topic's queues on that broker group.
        queues: QueueConfig,
        /// Whether the broker brought back a topic that an operator had deleted.
        resurrected: bool,
    },
    /// A topic's queues on a broker group changed.
    TopicChanged {
        /// Topic name.
        topic: Name,
        /// Broker name.
        broker: Name,
        /// The previous queues.
        old: QueueConfig,
        /// The new queues.
        new: QueueConfig,
    },
    /// A topic was removed from one broker group or from all.
    TopicGone {
        /// Topic name.
        topic: Name,
        /// The broker name, or `None` for all.
        broker: Option<Name>,
    },
    /// The write permission of a broker group's topics changed.
    PermissionChanged {
        /// Broker name.
        broker: Name,
        /// Whether the queues are writable after the change.
        writable: bool,
        /// Reason for the change.
        why: PermissionCause,
        /// Number of topics changed.
        topics: u32,
    },
    /// The lowest id in a broker group changed, so NOTIFY_MIN_BROKER_ID_CHANGE must be sent.
    MinBrokerIdChanged {
        /// Broker name.
        broker: Name,
        /// The new lowest id.
        min_id: i64,
        /// Address of the broker with that id.
        min_address: Name,
        /// The HA address of the new broker, if one with a lower id registered.
        ha_address: Option<Name>,
        /// The address of the broker that had the lowest id, if it left.
        offline_address: Option<Name>,
        /// Addresses of the brokers to notify.
        targets: Vec<Name>,
    },
    /// Two brokers claim the same identity. Counted and logged once per change.
    Conflict {
        /// The kind of conflict.
        kind: ConflictKind,
        /// Broker name.
        broker: Name,
        /// The contested broker id.
        id: i64,
        /// The existing broker, as `address (cluster)`.
        holder: Name,
        /// The registering broker, in the same form.
        claimant: Name,
    },
    /// A KV entry was put or deleted.
    KvChanged {
        /// KV namespace.
        namespace: Name,
        /// Key within the namespace.
        key: Name,
        /// Whether the entry was deleted.
        deleted: bool,
    },
    /// Settings changed.
    SettingsChanged {
        /// Name, old value and new value of each changed setting.
        changes: Vec<(Name, Name, Name)>,
    },
    /// The mass eviction guard was activated or deactivated.
    EvictionGuardChanged {
        /// Whether the guard holds back removals.
        active: bool,
    },
    /// A user was added, changed or deleted.
    UserChanged {
        /// The user's access key.
        access_key: Name,
        /// The new role, or `None` if the user was deleted.
        role: Option<Role>,
    },
    /// The controller changed a group.
    GroupChanged {
        /// Broker name.
        broker: Name,
        /// What changed.
        change: Box<GroupChange>,
    },
    /// An operator drained a broker name, or ended its drain.
    DrainChanged {
        /// Broker name.
        broker: Name,
        /// Whether the name is drained now.
        drained: bool,
    },
    /// An operator set or deleted an address view.
    ViewChanged {
        /// The view's name.
        name: Name,
        /// The number of networks and of mapped addresses, or `None` if the view was deleted.
        size: Option<(u32, u32)>,
    },
    /// Something that the nodes have established on their own. It also carries every event that is added later.
    Cluster(Box<ClusterEvent>),
    /// A summary that the history stores instead of the events of one registration. Apply never emits it.
    Registration(Box<RegistrationSummary>),
}

/// What one registration changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistrationSummary {
    /// The broker's cluster.
    pub cluster: Name,
    /// Its broker name.
    pub broker: Name,
    /// Its broker id.
    pub id: i64,
    /// Its `ip:port`.
    pub address: Name,
    /// Whether the address was not registered under this name and id before.
    pub joined: bool,
    /// How many topics it added to the broker name.
    pub topics_new: u32,
    /// How many topics got other queues or permissions.
    pub topics_changed: u32,
    /// How many topics it removed.
    pub topics_gone: u32,
    /// The first few of these topics.
    pub examples: Vec<Name>,
}

impl Event {
    /// Visits every string in the event.
    pub(crate) fn for_each_name(&mut self, visit: &mut dyn FnMut(&mut Name)) {
        match self {
            Self::BrokerRegistered { cluster, broker, address, ha_address, .. } => {
                [cluster, broker, address].into_iter().chain(ha_address).for_each(visit);
            }
            Self::BrokerRemoved { cluster, broker, address, .. } => {
                [cluster, broker, address].into_iter().for_each(visit)
            }
            Self::NameGone { cluster, broker } => [cluster, broker].into_iter().for_each(visit),
            Self::ClusterGone { cluster } => visit(cluster),
            Self::TopicNew { topic, broker, .. } | Self::TopicChanged { topic, broker, .. } => {
                [topic, broker].into_iter().for_each(visit);
            }
            Self::TopicGone { topic, broker } => [topic].into_iter().chain(broker).for_each(visit),
            Self::PermissionChanged { broker, .. } => visit(broker),
            Self::MinBrokerIdChanged {
                broker, min_address, ha_address, offline_address, targets, ..
            } => {
                let addresses = ha_address.iter_mut().chain(offline_address).chain(targets);
                [broker, min_address].into_iter().chain(addresses).for_each(visit);
            }
            Self::Conflict { broker, holder, claimant, .. } => {
                [broker, holder, claimant].into_iter().for_each(visit)
            }
            Self::KvChanged { namespace, key, .. } => [namespace, key].into_iter().for_each(visit),
            Self::SettingsChanged { changes } => {
                changes.iter_mut().flat_map(|(name, old, new)| [name, old, new]).for_each(visit);
            }
            Self::UserChanged { access_key, .. } => visit(access_key),
            Self::GroupChanged { broker, change } => {
                [broker].into_iter().chain(change.address_mut()).for_each(visit);
            }
            Self::DrainChanged { broker: name, .. } | Self::ViewChanged { name, .. } => visit(name),
            Self::Registration(summary) => {
                let RegistrationSummary { cluster, broker, address, examples, .. } = &mut **summary;
                [cluster, broker, address].into_iter().chain(examples).for_each(visit);
            }
            Self::Cluster(event) => event.for_each_name(visit),
            Self::EvictionGuardChanged { .. } => {}
        }
    }
}

/// Why a broker was removed from the tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemovedBy {
    /// A `RemoveBrokers` command.
    Removal(Cause),
    /// The broker's address was registered under another broker name, id or cluster.
    Moved,
    /// Another address took over the broker's id.
    Replaced,
}

/// Why a permission changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PermissionCause {
    /// An explicit request to wipe or add write permission.
    Asked,
    /// A group with acting master enabled lost its master.
    MasterGone,
}

/// How two brokers conflict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConflictKind {
    /// Two live addresses under one name and id.
    Address,
    /// One broker name in two clusters.
    Cluster,
    /// A registration was rejected because the id's holder has a higher `stateVersion`.
    StateVersion,
}
