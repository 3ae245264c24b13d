//! Watch events and their encoding as server-sent events.

use super::RecordView;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::time::Duration;

/// Interval between progress events. A client that receives nothing for much longer can assume that the node
/// is gone.
pub(crate) const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct WatchQuery {
    /// The last revision that the client has seen. Defaults to the current one.
    pub(crate) from: Option<u64>,
    /// The cluster that `from` refers to.
    pub(crate) cluster_id: Option<String>,
    pub(crate) topic: Option<String>,
    #[serde(default)]
    pub(crate) typed: bool,
}

/// The data of one server-sent event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum WatchEvent {
    /// The first event: changes after this revision follow.
    Start { revision: u64, node: u64, cluster_id: String },
    /// The changes in one revision. If `incomplete` is set, some may be missing from the list.
    Changes { revision: u64, changes: Vec<RecordView>, incomplete: bool },
    /// In place of `Changes`, for a Rust client. Each is an encoded [`Event`](crate::Event).
    Events { revision: u64, events: Vec<Value>, incomplete: bool },
    /// The route of the watched topic as clients receive it; null if there is none.
    Route { revision: u64, topic: String, route: Value },
    /// Nothing more happened up to this revision.
    Progress { revision: u64 },
    /// Final event: the next changes are no longer in the history.
    Compacted { message: String },
    /// Final event: the client can resume on another node.
    Unavailable { message: String },
}

impl WatchEvent {
    /// The revision to resume from after receiving this event.
    pub(crate) fn resume_from(&self) -> Option<u64> {
        match self {
            Self::Start { revision, .. }
            | Self::Changes { revision, .. }
            | Self::Events { revision, .. }
            | Self::Route { revision, .. }
            | Self::Progress { revision } => Some(*revision),
            Self::Compacted { .. } | Self::Unavailable { .. } => None,
        }
    }

    /// The JSON contains no line breaks, so a crafted name cannot forge an event.
    pub(crate) fn encode(&self) -> String {
        let data = serde_json::to_value(self).unwrap_or_default();
        let name = data["event"].as_str().unwrap_or_default();
        let id = self.resume_from().map_or_else(String::new, |revision| format!("id: {revision}\n"));
        format!("event: {name}\n{id}data: {data}\n\n")
    }
}
