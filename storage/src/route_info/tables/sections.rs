//! The sections of the history. Each has its own ring, so that one kind of record cannot evict another.

use super::ring::{ChangeRecord, CountedRecord, Ring};
use crate::controller::GroupChange;
use crate::limits::{SECTION_BYTES_MAX, SECTION_RECORDS_MAX};
use crate::outcome::{Event, PermissionCause};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A part of the history. The records of one command are listed in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "test-kit", derive(schemars::JsonSchema))]
pub enum Section {
    /// Users, settings, drains, maintenance, address views and write permission.
    Admin,
    /// Elections, members, drained nodes, restores and the mass eviction guard.
    Cluster,
    /// Removed brokers.
    Removals,
    /// Registrations, conflicts, suspensions and the controller's decisions.
    Brokers,
    /// New, changed and deleted topics.
    Topics,
    /// KV entries.
    Kv,
}

impl Section {
    /// Returns the section for an event, or `None` if the history omits it.
    #[must_use]
    pub fn of(event: &Event) -> Option<Self> {
        Some(match event {
            Event::UserChanged { .. }
            | Event::SettingsChanged { .. }
            | Event::DrainChanged { .. }
            | Event::ViewChanged { .. }
            | Event::PermissionChanged { why: PermissionCause::Asked, .. } => Self::Admin,
            Event::GroupChanged { change, .. } if matches!(**change, GroupChange::Directed { .. }) => {
                Self::Admin
            }
            Event::Cluster(event) if event.process().is_some() => Self::Brokers,
            Event::Cluster(_) | Event::EvictionGuardChanged { .. } => Self::Cluster,
            Event::BrokerRemoved { .. } | Event::NameGone { .. } => Self::Removals,
            Event::BrokerRegistered { .. }
            | Event::Registration(_)
            | Event::PermissionChanged { why: PermissionCause::MasterGone, .. }
            | Event::Conflict { .. }
            | Event::GroupChanged { .. } => Self::Brokers,
            Event::TopicNew { .. } | Event::TopicChanged { .. } | Event::TopicGone { .. } => Self::Topics,
            Event::KvChanged { .. } => Self::Kv,
            Event::ClusterGone { .. } | Event::MinBrokerIdChanged { .. } => return None,
        })
    }
}

/// One ring per [`Section`].
#[derive(Debug, Clone, Default)]
pub(in crate::route_info) struct History(Arc<[Ring; Section::Kv as usize + 1]>);

impl History {
    /// Returns all records, one section after the other.
    pub(in crate::route_info) fn iter(&self) -> impl Iterator<Item = &ChangeRecord> {
        self.0.iter().flat_map(Ring::iter)
    }

    pub(in crate::route_info) fn section(&self, section: Section) -> &Ring {
        &self.0[section as usize]
    }

    /// Returns the oldest record of a section that may have evicted older ones.
    pub(in crate::route_info) fn horizon(&self, section: Section) -> Option<&ChangeRecord> {
        self.section(section).oldest_if_full(SECTION_RECORDS_MAX, SECTION_BYTES_MAX)
    }

    /// Returns `false` if the history omits this kind of record.
    pub(in crate::route_info) fn push(&mut self, record: ChangeRecord) -> bool {
        let Some(section) = Section::of(&record.event) else { return false };
        let ring = &mut Arc::make_mut(&mut self.0)[section as usize];
        ring.push(CountedRecord::truncated(record));
        ring.trim(SECTION_RECORDS_MAX, SECTION_BYTES_MAX);
        true
    }
}
