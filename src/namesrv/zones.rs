//! Which broker groups a client in zone mode is shown.

use crate::remoting::protocol::body::RouteEntry;
use storage::command::{MASTER_ID, Name};

/// A zone's name, in which case does not matter.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Zone(Name);

impl Zone {
    pub(super) fn new(name: &str) -> Self {
        Self(name.to_lowercase().into())
    }
}

/// The zones whose routes include a broker group.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum Visibility {
    #[default]
    Nowhere,
    Only(Zone),
    Everywhere,
}

impl Visibility {
    pub(super) fn of(entry: &RouteEntry<'_>) -> Self {
        // Without a master, clients must use the slaves wherever they are.
        if entry.brokers.iter().all(|(id, _)| *id != MASTER_ID) {
            return Self::Everywhere;
        }
        entry.group.zone.as_deref().map(Zone::new).map_or(Self::Nowhere, Self::Only)
    }

    pub(super) fn includes(&self, zone: &Zone) -> bool {
        match self {
            Self::Nowhere => false,
            Self::Only(own) => own == zone,
            Self::Everywhere => true,
        }
    }
}
