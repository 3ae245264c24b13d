//! Backups and their schedule.

use serde::{Deserialize, Serialize};

/// The KV namespace that holds the reports of scheduled backups.
pub(crate) const BACKUP_NAMESPACE: &str = "RAFT_NAMESRV_BACKUP";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct BackupQuery {
    /// Back up what this node has applied, without contacting the leader.
    #[serde(default)]
    pub(crate) stale: bool,
}

/// The body of `POST /api/v1/backup/schedule`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ScheduleReport {
    /// The age at which the newest backup is too old.
    pub(crate) max_age_seconds: u64,
    /// Whether the job has just stored a backup.
    #[serde(default)]
    pub(crate) stored: bool,
}
