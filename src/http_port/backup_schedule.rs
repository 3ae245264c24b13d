//! What scheduled backups report about themselves, for the alert on a backup that is too old.
//!
//! Only the job knows whether a download ended up in a file, so it reports that. The reports are KV entries:
//! they survive restarts and lost disks, every node exports the same values, and `kv delete` disables the alert.

use super::authorize::Operator;
use super::error::ApiError;
use crate::api::{BACKUP_NAMESPACE, ScheduleReport};
use crate::node::RunningNode;
use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};
use std::time::Duration;
use storage::RouteInfo;
use storage::command::{Change, PutKv};
use tokio::time::Instant;

const MAX_AGE_KEY: &str = "maxAgeSeconds";
const STORED_AT_KEY: &str = "storedAtUnixSeconds";
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn report(
    State(running): State<RunningNode>,
    Extension(operator): Extension<Operator>,
    Json(report): Json<ScheduleReport>,
) -> Result<Json<ScheduleReport>, ApiError> {
    if report.max_age_seconds == 0 {
        let message = "maxAgeSeconds must be at least 1".to_owned();
        return Err(ApiError::refused(StatusCode::BAD_REQUEST, message));
    }
    let deadline = Instant::now() + PROPOSAL_TIMEOUT;
    let stored_at = report.stored.then_some((STORED_AT_KEY, running.runtime.unix_ms() / 1000));
    for (key, value) in stored_at.into_iter().chain([(MAX_AGE_KEY, report.max_age_seconds)]) {
        let put = PutKv {
            namespace: BACKUP_NAMESPACE.into(),
            key: key.into(),
            value: Some(value.to_string().into()),
        };
        let proposed = running.commit(operator.0.clone(), Change::PutKv(put), deadline).await;
        proposed.map_err(|error| ApiError::of_write(&error))?;
    }
    Ok(Json(report))
}

/// Returns the age at which the newest backup is too old, or 0 if no job has reported one.
pub(super) fn max_age_seconds(table: &RouteInfo) -> u64 {
    number(table, MAX_AGE_KEY)
}

/// Returns when a job last reported a stored backup, or 0 if none has.
pub(super) fn stored_at_unix_seconds(table: &RouteInfo) -> u64 {
    number(table, STORED_AT_KEY)
}

fn number(table: &RouteInfo, key: &str) -> u64 {
    table.kv(BACKUP_NAMESPACE, key).and_then(|value| value.parse().ok()).unwrap_or(0)
}
