//! What has happened to a broker name since its master took that role. Since cluster version 8.

use super::RouteInfo;
use crate::command::Name;
use crate::{ClusterVersion, Position};
use serde::{Deserialize, Serialize};

/// The period since a process became the master of a broker name. It lasts until the next one does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tenure {
    /// Zero if that was before cluster version 8.
    pub(super) since: Position,
}

impl RouteInfo {
    /// Returns the revision at which the last master of a broker name took that role, or 0 if that is not on record.
    #[doc(hidden)]
    #[must_use]
    pub fn master_since(&self, broker: &str) -> u64 {
        self.tenures.get(broker).map_or(0, |tenure| tenure.since.index)
    }

    pub(super) fn begin_tenure(&mut self, at: Position, broker: &Name) {
        if self.cluster_version >= ClusterVersion::EIGHTH {
            self.tenures.insert(self.shared_name(broker), Tenure { since: at });
        }
    }
}
