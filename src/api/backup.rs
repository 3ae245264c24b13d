//! Backups and their schedule.

use serde::{Deserialize, Serialize};

/// The KV namespace that holds the reports of scheduled backups.
pub(crate) const BACKUP_NAMESPACE: &str = "RAFT_NAMESRV_BACKUP";

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct BackupQuery {
    /// Back up what this node has applied, without contacting the leader.
    #[serde(default)]
    pub(crate) stale: bool,
}

/// The body of `POST /api/v1/backup/schedule`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct ScheduleReport {
    /// The age at which the newest backup is too old.
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub(crate) max_age_seconds: u64,
    /// Whether the job has just stored a backup.
    #[serde(default)]
    pub(crate) stored: bool,
}
