//! The types of the facts about the past that the tables store.

use crate::Position;
use serde::{Deserialize, Serialize};

/// The last deletion of a topic.
#[derive(Debug, Clone, Copy)]
pub(in crate::route_info) struct Deletion {
    pub(in crate::route_info) at: Position,
    /// A REGISTER_TOPIC_IN_NAMESRV has set the topic since. Before cluster version 8, that erases the record.
    pub(in crate::route_info) is_recreated: bool,
}

/// The period since a process became the master of a broker name. It lasts until the next one does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::route_info) struct Tenure {
    /// Zero if that was before cluster version 8.
    pub(in crate::route_info) since: Position,
    pub(in crate::route_info) permission: PermissionOverride,
}

/// What `wipeWritePerm` and `addWritePerm` have done to a broker name since its master first registered its topics.
/// Stored, so append variants.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PermissionOverride {
    /// The record was lost before cluster version 8, or no master has registered.
    #[default]
    Unknown,
    /// Neither has changed anything.
    Untouched,
    /// Only wipes have.
    Wiped,
    /// The last was an addition.
    Added,
    /// The last was a wipe, which may have followed an addition.
    AddedThenWiped,
}

impl PermissionOverride {
    pub(in crate::route_info) fn after(self, writable: bool) -> Self {
        match self {
            _ if writable => Self::Added,
            Self::Untouched | Self::Wiped => Self::Wiped,
            Self::Unknown | Self::Added | Self::AddedThenWiped => Self::AddedThenWiped,
        }
    }
}
