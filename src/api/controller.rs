//! The controller's groups, and the requests that change them.

use crate::controller::{ForeignGroup, GroupStatus, Preview};
use serde::{Deserialize, Serialize};
use storage::command::Name;

/// `GET /api/v1/controller`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ControllerView {
    /// `enableControllerInNamesrv`.
    pub(crate) enabled: bool,
    pub(crate) groups: Vec<GroupStatus>,
}

/// `POST /api/v1/controller/elect`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ElectRequest {
    pub(crate) broker: Name,
    /// The new master; by default, the best other replica.
    #[serde(default)]
    pub(crate) id: Option<i64>,
    /// Allows a winner that may lack acknowledged messages.
    #[serde(default)]
    pub(crate) force: bool,
    /// Stops the master first, and waits until the winner serves.
    #[serde(default)]
    pub(crate) fence: bool,
    #[serde(default)]
    pub(crate) dry_run: bool,
}

/// `POST /api/v1/controller/import`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ImportRequest {
    pub(crate) broker: Name,
    pub(crate) source: ForeignGroup,
    #[serde(default)]
    pub(crate) dry_run: bool,
}

/// `POST /api/v1/controller/maintenance`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct MaintenanceRequest {
    pub(crate) action: MaintenanceAction,
    /// A pause of `*` applies to all groups.
    pub(crate) broker: Name,
    /// The replica, except for a pause.
    pub(crate) id: Option<i64>,
    pub(crate) reason: Option<Name>,
    #[serde(default)]
    pub(crate) undo: bool,
    #[serde(default)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum MaintenanceAction {
    Pause,
    Exclude,
    PrepareStop,
}

/// The result of an election or an import.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct GroupResult {
    pub(crate) broker: Name,
    /// What changed, in a sentence; null if nothing did.
    pub(crate) change: Option<String>,
    /// Why a switchover can lose acknowledged messages. Only with `fence` or `dryRun`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) risk: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) preview: Option<Preview>,
}
