//! The controller's groups, and the requests that change them.

use crate::controller::{ForeignGroup, GroupStatus, Preview};
use serde::{Deserialize, Serialize};
use storage::command::Name;

/// The groups whose masters this cluster elects.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Controller"))]
pub(crate) struct ControllerView {
    /// The setting `enableControllerInNamesrv`.
    pub(crate) enabled: bool,
    pub(crate) groups: Vec<GroupStatus>,
}

/// A switchover.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Election"))]
pub(crate) struct ElectRequest {
    /// The broker name.
    pub(crate) broker: Name,
    /// The new master; by default, the best other replica.
    #[serde(default)]
    pub(crate) id: Option<i64>,
    /// Allows a winner that may lack acknowledged messages.
    #[serde(default)]
    pub(crate) force: bool,
    /// Stop the master first, and answer once the winner serves, within 7 minutes. With `false`, the election is held at
    /// once, and can lose messages. Ignored with `force`.
    #[serde(default = "fence_by_default")]
    pub(crate) fence: bool,
    /// With `fence`, allows a winner that fails to copy the master's topics.
    // Nodes of 0.3.0 refuse a field that they do not know.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) allow_missing_topics: bool,
    /// Return a preview, and change nothing.
    #[serde(default)]
    pub(crate) dry_run: bool,
}

fn fence_by_default() -> bool {
    true
}

/// A group as another controller reports it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Import"))]
pub(crate) struct ImportRequest {
    /// The broker name.
    pub(crate) broker: Name,
    pub(crate) source: ForeignGroup,
    /// Report the change without making it.
    #[serde(default)]
    pub(crate) dry_run: bool,
}

/// An order for a group. Repeating it changes nothing.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MaintenanceRequest {
    pub(crate) action: MaintenanceAction,
    /// The broker name. A pause of `*` applies to all groups.
    pub(crate) broker: Name,
    /// The replica, except for a pause.
    pub(crate) id: Option<i64>,
    /// One line of up to 255 bytes.
    pub(crate) reason: Option<Name>,
    /// Withdraw the order.
    #[serde(default)]
    pub(crate) undo: bool,
    /// Change nothing.
    #[serde(default)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) enum MaintenanceAction {
    Pause,
    Exclude,
    PrepareStop,
}

/// The result of an election or an import.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "GroupChange"))]
pub(crate) struct GroupResult {
    /// The broker name.
    pub(crate) broker: Name,
    /// What changed, in a sentence; null if nothing did.
    pub(crate) change: Option<String>,
    /// Why a switchover can lose acknowledged messages. Only with `fence` or `dryRun`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) risk: Option<String>,
    /// What the election of a dry run would do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) preview: Option<Preview>,
}
