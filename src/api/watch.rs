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
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct WatchQuery {
    /// The last revision that the client has seen. Defaults to the current one.
    pub(crate) from: Option<u64>,
    /// From the `start` event. Send it when you resume, so that a new cluster rejects the old revision.
    pub(crate) cluster_id: Option<String>,
    /// Watch only this topic and its brokers.
    pub(crate) topic: Option<String>,
    /// Send `events` instead of `changes`, as the Rust client needs.
    #[serde(default)]
    pub(crate) typed: bool,
}

/// The data of a server-sent event. `event` repeats its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) enum WatchEvent {
    /// The first event. Changes after `revision` follow.
    Start {
        revision: u64,
        /// The node that serves the watch.
        node: u64,
        /// Send it when you resume.
        cluster_id: String,
    },
    /// The changes in one revision. If `incomplete` is set, some may be missing from the list.
    Changes { revision: u64, changes: Vec<RecordView>, incomplete: bool },
    /// In place of `changes`, with `typed`.
    Events {
        revision: u64,
        /// Each is the Rust type `Event`, as it serializes.
        #[cfg_attr(test, schemars(with = "Vec<serde_json::Map<String, Value>>"))]
        events: Vec<Value>,
        incomplete: bool,
    },
    /// Only with `topic`. Sent once the watch has caught up, and after each change of the route.
    Route {
        revision: u64,
        topic: String,
        #[cfg_attr(test, schemars(extend("$ref" = "#/components/schemas/Route")))]
        route: Value,
    },
    /// Sent every three seconds. You have everything up to `revision`.
    Progress { revision: u64 },
    /// The last event: the next changes are no longer in the history. Reload the state, and watch from its revision.
    Compacted { message: String },
    /// The last event. Resume on another node.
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
