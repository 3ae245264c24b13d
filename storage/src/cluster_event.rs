//! What the nodes establish on their own. All types here are stored.
//!
//! As a `Change`, a [`ClusterEvent`] is a request to make the event happen, and as an `Event` it has happened.

use crate::{ClusterVersion, Position};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr as Name;

/// An event of the nameserver cluster, or one that it has observed. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ClusterEvent {
    /// A node leads in a new term.
    LeaderElected {
        /// The leader.
        node: u64,
        /// Its term.
        term: u64,
    },
    /// The membership has changed.
    MembersChanged {
        /// The voters' ids, sorted.
        voters: Vec<u64>,
        /// The learners' ids, sorted.
        learners: Vec<u64>,
    },
    /// A node was drained of its clients, or accepts them again.
    NodeDrained {
        /// The node's id.
        node: u64,
        /// `false` if it accepts clients again.
        drained: bool,
    },
    /// `restore` or `recover` created this cluster from another one's state.
    Restored {
        /// The revision of that state.
        revision: u64,
    },
    /// A master's suspension starts or ends.
    Suspension(Suspension),
    /// A master no longer lists static mappings, so they leave the routes.
    MappingsDropped(UnlistedMappings),
    /// The command's sender has asked for a change of the members. [`Self::MembersChanged`] shows the result.
    MemberChangeAsked {
        /// The node's id.
        node: u64,
        /// What should happen to it.
        action: MemberAction,
    },
    /// The cluster has reached this version.
    VersionRaised(ClusterVersion),
}

/// A change of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MemberAction {
    /// It joins as a learner.
    Add,
    /// It becomes a voter.
    Promote,
    /// It is retired.
    Remove,
    /// Its peer address changes.
    Move,
    /// It is retired in favor of the node with this id.
    ReplaceWith(u64),
}

/// The static mappings that a master's registrations lack.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct UnlistedMappings {
    /// The master's broker name.
    pub broker: Name,
    /// The master's `ip:port`.
    pub address: Name,
    /// The command applies only to this registration of the master. A later one may have set the mappings anew.
    pub incarnation: Position,
    /// The topics of the mappings.
    pub topics: Vec<Name>,
}

/// The start or the end of a suspension, which records that a master is frozen.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Suspension {
    /// The master's broker name.
    pub broker: Name,
    /// The master's `ip:port`.
    pub address: Name,
    /// The command applies only to this registration of the master.
    pub incarnation: Position,
    /// The command applies only in this term. `None` in the event of a registration.
    pub decided_in_term: Option<u64>,
    /// Whether it starts or ends, and why.
    pub cause: SuspensionCause,
}

/// Why a suspension starts or ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SuspensionCause {
    /// It starts: every node that the master is connected to finds it frozen.
    Frozen,
    /// It ends: a node has had a sign of life.
    Woken,
    /// It ends: no node finds the master frozen anymore.
    Unwitnessed,
}

impl ClusterEvent {
    pub(crate) fn needs_version(&self) -> ClusterVersion {
        match self {
            Self::LeaderElected { .. }
            | Self::MembersChanged { .. }
            | Self::NodeDrained { .. }
            | Self::Restored { .. } => ClusterVersion::SIXTH,
            Self::Suspension(_) => ClusterVersion::EIGHTH,
            Self::MappingsDropped(_) | Self::MemberChangeAsked { .. } => ClusterVersion::NINTH,
            Self::VersionRaised(_) => ClusterVersion::TENTH,
        }
    }

    /// Returns the broker name and the address that the event is about. Such an event can change routes.
    #[must_use]
    pub fn process(&self) -> Option<(&Name, &Name)> {
        match self {
            Self::LeaderElected { .. }
            | Self::MembersChanged { .. }
            | Self::NodeDrained { .. }
            | Self::MemberChangeAsked { .. }
            | Self::VersionRaised(_)
            | Self::Restored { .. } => None,
            Self::Suspension(Suspension { broker, address, .. })
            | Self::MappingsDropped(UnlistedMappings { broker, address, .. }) => Some((broker, address)),
        }
    }

    pub(crate) fn for_each_name(&mut self, visit: &mut dyn FnMut(&mut Name)) {
        match self {
            Self::LeaderElected { .. }
            | Self::MembersChanged { .. }
            | Self::NodeDrained { .. }
            | Self::MemberChangeAsked { .. }
            | Self::VersionRaised(_)
            | Self::Restored { .. } => {}
            Self::Suspension(Suspension { broker, address, .. }) => {
                [broker, address].into_iter().for_each(visit);
            }
            Self::MappingsDropped(UnlistedMappings { broker, address, topics, .. }) => {
                [broker, address].into_iter().chain(topics).for_each(visit);
            }
        }
    }
}
