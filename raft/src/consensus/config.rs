//! Derives openraft's configuration from this node's options.

use crate::api::{OpenError, Options};
use crate::limits::APPEND_ENTRIES_MAX;
use openraft::{Config, SnapshotPolicy};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Delays between retries to an unreachable peer.
const BACKOFF: &str = "50ms 100ms 200ms ...500ms";
/// Only a backstop: the network layer enforces its own timeout on a transfer's progress.
const SNAPSHOT_TIMEOUT_MS: u64 = 3_600_000;

/// Validates the options and returns openraft's configuration.
pub(crate) fn check(options: &Options) -> Result<Arc<Config>, OpenError> {
    let ids: BTreeSet<u64> = options.members.iter().map(|m| m.id).collect();
    if ids.len() != options.members.len() {
        return Err(OpenError::Refused("--members lists a node id twice".into()));
    }
    if let Some(member) = options.members.iter().find(|m| m.address.is_empty()) {
        return Err(OpenError::Refused(format!("--members has no address for node {}", member.id)));
    }
    let timing = options.timing;
    let config = Config {
        cluster_name: "raft-namesrv".into(),
        heartbeat_interval: timing.heartbeat_ms,
        election_timeout_min: timing.election_min_ms,
        election_timeout_max: timing.election_max_ms,
        max_payload_entries: APPEND_ENTRIES_MAX,
        install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
        backoff: Some(BACKOFF.into()),
        // Snapshots and purges are triggered by the snapshot driver only.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        // A node that rejoins after a partition must not bump the term.
        enable_pre_vote: Some(true),
        // See `quorum_loss`.
        quorum_loss_probe_interval: None,
        // A restarted leader has no lease, and has not applied its log yet.
        enable_leader_restore: Some(false),
        allow_log_reversion: Some(false),
        ..Config::default()
    };
    let config = config.validate().map_err(|e| OpenError::Refused(format!("timing: {e}")))?;
    Ok(Arc::new(config))
}
