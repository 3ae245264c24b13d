//! Fixed limits on what a node holds or accepts. `docs/limits.md` lists those that users can hit.
//!
//! Configurable limits are defined with their options, and limits on replicated data are in
//! `storage::limits`.

// Requests

/// Header fields in a signed request. They are sorted before the peer is authenticated; a registration has
/// about 15.
pub(crate) const SIGNED_FIELDS_MAX: usize = 64;
/// One part of a compressed registration, after decompression. Matches the frame limit for uncompressed
/// bodies.
pub(crate) const COMPRESSED_PART_BYTES_MAX: u32 = 16 << 20;
/// Queue entries in one REGISTER_TOPIC_IN_NAMESRV.
pub(crate) const TOPIC_QUEUES_MAX: usize = 10_000;
/// The body of a controller request, which is a SyncStateSet or a list of broker names.
pub(crate) const CONTROLLER_BODY_BYTES_MAX: usize = 1 << 20;
/// The body of an operator's command, which is an address view.
pub(crate) const OPERATION_BODY_BYTES_MAX: usize = 1 << 20;
/// Queues of a static topic on one broker. A route must carry all of them.
pub(crate) const STATIC_QUEUES_MAX: usize = 32_768;
/// Digests of topics in the tallies of all connections, at four bytes each.
pub(crate) const TALLIED_NAMES_MAX: usize = 16 << 20;

/// A RocketMQ reply that a command or the Rust client reads. The first bytes of an HTTP response must exceed it.
pub(crate) const CLIENT_REPLY_BYTES_MAX: usize = 1 << 30;
/// A broker's answer to a question. The most topics that may register take about 41 MB with ordinary names.
pub(crate) const BROKER_REPLY_BYTES_MAX: usize = 256 << 20;
/// The large answers of brokers that a node holds at once. One that is larger still is read alone.
pub(crate) const BROKER_REPLIES_BYTES_MAX: usize = 64 << 20;

// The upstream of `clusterTest`

/// Lookups that wait for the upstream.
pub(crate) const FORWARDED_LOOKUPS_MAX: usize = 4_096;
/// Connections to the upstream.
pub(crate) const UPSTREAM_CONNECTIONS_MAX: usize = 16;
/// A reply of the upstream: enough for a route with over 10,000 broker names.
pub(crate) const UPSTREAM_REPLY_BYTES_MAX: usize = 4 << 20;
/// The page of an address server.
pub(crate) const UPSTREAM_LIST_BYTES_MAX: usize = 64 << 10;

// Liveness

/// Brokers that one connection may send heartbeats for.
pub(crate) const BROKERS_PER_CONNECTION_MAX: usize = 1_024;
/// Names of all brokers with a session, and of those with a pending disconnect. A full report carries them.
pub(crate) const SESSION_NAMES_BYTES_MAX: usize = 8 << 20;
/// Departed brokers and unsettled disconnects that one node tracks.
pub(crate) const DEPARTED_SESSIONS_MAX: usize = 65_536;
/// Session changes waiting to be reported. Beyond that, a full report replaces them.
pub(crate) const REPORT_CHANGES_MAX: usize = 8_192;
/// Heartbeats in one report.
pub(crate) const REPORT_HEARTBEATS_MAX: usize = 4_096;
/// Brokers in controller mode whose heartbeats one node tracks.
pub(crate) const TRACKED_REPLICAS_MAX: usize = 65_536;
/// Brokers that one command removes.
pub(crate) const REMOVALS_MAX: usize = 4_096;
/// Suspensions that the leader starts or ends at once. The rest follow in the next round.
pub(crate) const SUSPENSIONS_PER_ROUND_MAX: usize = 1_024;
/// Notices waiting to be sent to brokers. Further ones are dropped with a warning.
pub(crate) const QUEUED_NOTICES_MAX: usize = 1_024;

// The HTTP port

/// Request line and headers. A 4 KiB topic name must fit when it is percent-encoded.
pub(crate) const HTTP_HEAD_BYTES_MAX: usize = 32 << 10;
/// A request body.
pub(crate) const HTTP_BODY_BYTES_MAX: usize = 64 << 10;
/// A response body that a client reads into memory in full.
pub(crate) const HTTP_RESPONSE_BYTES_MAX: usize = 256 << 20;
/// Concurrent backups. Each keeps a version of the tables alive.
pub(crate) const BACKUPS_MAX: usize = 2;
/// Queries answered concurrently on behalf of other nodes' HTTP ports.
pub(crate) const PEER_QUERIES_MAX: usize = 8;
/// The maximum time an alert can stay acknowledged, so that it is not forgotten.
pub(crate) const ACKNOWLEDGED_DAYS_MAX: u64 = 30;
/// The topics without a route that a node remembers for the lost brokers.
pub(crate) const LOST_TOPICS_MAX: usize = 1_000_000;

// Logs and files

/// Audit records of each kind, refused and allowed. Each ring stays under 1 MiB.
pub(crate) const AUDIT_RECORDS_MAX: usize = 1_000;
/// The memory of the table of callers. Rows with a connection stay beyond it, without their topics.
pub(crate) const CALLERS_BYTES_MAX: usize = 64 << 20;
/// How long a caller's row outlives its connections.
pub(crate) const CALLERS_KEPT_FOR: std::time::Duration = std::time::Duration::from_hours(7 * 24);
/// Rows per address. Its further callers share one more.
pub(crate) const CALLERS_PER_ADDRESS_MAX: usize = 16;
/// Topics per caller. Beyond this limit, the caller may use any.
pub(crate) const CALLER_TOPICS_MAX: usize = 1_024;
/// Tracked addresses that have sent a signed write. Beyond this limit, all are forgotten.
pub(crate) const KNOWN_WRITERS_MAX: usize = 16_384;
/// The size at which the log file is rotated.
pub(crate) const LOG_FILE_BYTES_MAX: u64 = 20 << 20;
/// Log lines queued for stderr, and for the log file: at most 32 MiB each with [`LOG_LINE_BYTES_MAX`].
pub(crate) const QUEUED_LOG_LINES_MAX: usize = 2_048;
/// A log line. Longer ones are truncated.
pub(crate) const LOG_LINE_BYTES_MAX: usize = 16 << 10;
/// The tail of the log that `/api/v1/log` returns.
pub(crate) const RECENT_LOG_BYTES_MAX: usize = 1 << 20;
/// A settings file.
pub(crate) const SETTINGS_FILE_BYTES_MAX: u64 = 16 << 20;
/// The keys in a settings file. Java's broker has about 600.
pub(crate) const SETTINGS_KEYS_MAX: usize = 10_000;
/// One of those keys.
pub(crate) const SETTINGS_KEY_BYTES_MAX: usize = 4 << 10;
/// The lines of a file of settings or mappings. Each costs about 100 bytes of memory, even if it is empty.
pub(crate) const FILE_LINES_MAX: usize = 1_000_000;
/// A `kvConfig.json`.
pub(crate) const KV_FILE_BYTES_MAX: u64 = 1 << 30;
/// Its entries and namespaces.
pub(crate) const KV_FILE_ENTRIES_MAX: usize = 10_000_000;
/// The nesting of a YAML file with secrets. RocketMQ's have four levels.
pub(crate) const YAML_DEPTH_MAX: usize = 32;
/// Such a file in memory, with its aliases expanded.
pub(crate) const YAML_EXPANDED_BYTES_MAX: usize = 32 << 20;
/// A file with certificates, keys or secrets. A system CA bundle is about a quarter of this.
pub(crate) const CREDENTIALS_FILE_BYTES_MAX: u64 = 1 << 20;
/// Brokers that one node probes.
pub(crate) const PROBED_BROKERS_MAX: usize = 16_384;
