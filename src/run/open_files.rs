//! The open-file limit, and the share that connections may use. A node that runs out of file descriptors
//! cannot create a log segment and exits, so some are reserved for the log and for peers.

use crate::config::NodeConfig;
use crate::limits::UPSTREAM_CONNECTIONS_MAX;
use crate::node::RunError;
use crate::util::platform::OPEN_MAX;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use storage::log::LogOptions;

/// File descriptors reserved in addition to the log's: 64 for the channels to four other members, 24 for
/// unauthenticated connections to the peer port, and 32 for standard streams, runtimes, listeners, the data
/// directory and snapshots.
const RESERVED_FILES: u64 = 120;
/// Log segments beyond `logBytesMax`: the active and preallocated ones, and those behind the last snapshot.
const MORE_SEGMENTS: u64 = 8;
/// The minimum number of file descriptors that a node needs for connections.
const CONNECTION_FILES_MIN: u64 = 16;
/// The default soft limit of Linux.
const USUAL_LIMIT: u64 = 1_024;
const WHAT_TO_DO: &str = "raise `ulimit -n` (systemd: LimitNOFILE=, Docker: --ulimit nofile=)";

/// Raises the open-file limit to the hard limit, or to 10,240 if there is none. Returns the limit in effect.
#[must_use]
pub(crate) fn raise_open_files() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    raise_to(limit, limit.maximum.unwrap_or(OPEN_MAX))
}

/// Raises a limit that is too low for a few test clusters, such as the default of macOS.
pub(crate) fn raise_low_open_files() {
    let limit = getrlimit(Resource::Nofile);
    if limit.current.is_some_and(|files| files < USUAL_LIMIT) {
        raise_to(limit, limit.maximum.map_or(OPEN_MAX, |hard| hard.min(OPEN_MAX)));
    }
}

fn raise_to(limit: Rlimit, files: u64) -> u64 {
    let current = limit.current.unwrap_or(u64::MAX);
    let is_raised =
        current < files && setrlimit(Resource::Nofile, Rlimit { current: Some(files), ..limit }).is_ok();
    if is_raised { files } else { current }
}

/// Lowers the connection limits to fit an open-file limit of `files`. Returns a warning to log if clients and
/// brokers get fewer connections than configured. Notifications to brokers just wait for a free connection.
///
/// # Errors
/// Too few file descriptors would be left for connections.
pub(crate) fn fit_open_files(config: &mut NodeConfig, files: u64) -> Result<Option<String>, RunError> {
    let reserved = reserved_files(config);
    let left = files.saturating_sub(reserved);
    if left < CONNECTION_FILES_MIN {
        return Err(RunError::Refused(format!(
            "this process may open {files} files; a node needs at least {}, {reserved} of them for the log, \
             the snapshots and the other nodes: {WHAT_TO_DO}",
            reserved + CONNECTION_FILES_MIN
        )));
    }
    let left = usize::try_from(left).unwrap_or(usize::MAX);
    let [http, notices] = [config.http_connections_max, config.notice_connections_max];
    config.http_connections_max = http.min(left / 4);
    config.notice_connections_max = notices.min(left / 4);
    let available = left - config.http_connections_max - config.notice_connections_max;
    let wanted = config.server.limits.connections;
    // Probes get what is left. If that is little, they take it from notifications, which can wait.
    if !config.probe_timeout.is_zero() {
        let for_probes = config.notice_connections_max * 3 / 4;
        config.notice_connections_max -= for_probes.saturating_sub(available.saturating_sub(wanted));
    }
    if wanted <= available {
        return Ok(None);
    }
    config.server.limits.connections = available;
    let needed = reserved + [wanted, http, notices].map(|count| count as u64).iter().sum::<u64>();
    Ok(Some(format!(
        "the open-file limit of {files} lowers connectionsMax from {wanted} to {available}; set `ulimit -n` to {needed}"
    )))
}

/// Returns how many files this process may open beyond the node's limits. Probes of brokers use them.
pub(crate) fn spare_files(config: &NodeConfig) -> usize {
    spare_of(config, getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
}

fn spare_of(config: &NodeConfig, files: u64) -> usize {
    let left = usize::try_from(files.saturating_sub(reserved_files(config))).unwrap_or(usize::MAX);
    let limits =
        [config.server.limits.connections, config.http_connections_max, config.notice_connections_max];
    // A test may not have fitted the limits.
    limits.into_iter().try_fold(left, usize::checked_sub).unwrap_or(left / 4)
}

fn reserved_files(config: &NodeConfig) -> u64 {
    let segments = config.snapshots.log_bytes_max / LogOptions::default().segment_bytes + MORE_SEGMENTS;
    // While the node changes to another nameserver, both have connections.
    let upstream = if config.upstream.is_some() { 2 * UPSTREAM_CONNECTIONS_MAX as u64 } else { 0 };
    RESERVED_FILES + segments + upstream
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    /// Returns the client, HTTP, notification and probe connection limits, and the warning.
    fn fitted(files: u64, clients: usize) -> Result<([usize; 4], Option<String>), RunError> {
        let mut config = NodeConfig::new(1, PathBuf::new());
        config.server.limits.connections = clients;
        let warning = fit_open_files(&mut config, files)?;
        let connections = [
            config.server.limits.connections,
            config.http_connections_max,
            config.notice_connections_max,
            spare_of(&config, files),
        ];
        Ok((connections, warning))
    }

    #[test]
    fn connections_leave_files_for_the_log_and_the_other_nodes() {
        assert_eq!(fitted(65_536, 20_000).unwrap(), ([20_000, 32, 1_024, 44_320], None));
        let (connections, warning) = fitted(1_024, 20_000).unwrap();
        assert_eq!(connections, [616, 32, 54, 162]);
        let warning = warning.unwrap();
        for part in ["limit of 1024", "from 20000 to 616;", "`ulimit -n` to 21216"] {
            assert!(warning.contains(part), "{part} in {warning}");
        }
        assert_eq!(fitted(1_024, 616).unwrap(), ([616, 32, 54, 162], None), "as the warning says");
        assert_eq!(fitted(200, 20_000).unwrap().0, [20, 10, 3, 7]);
        let refused = fitted(175, 20_000).unwrap_err().to_string();
        assert!(refused.contains("may open 175 files") && refused.contains("at least 176"), "{refused}");
    }
}
