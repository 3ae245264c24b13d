//! The table of node settings. It drives file parsing, `serve -p`, code 319, `serve --help` and
//! `docs/settings.md`. Each default comes from the options struct that the row points to.

mod security;

use super::LOG_FILE_KEY;
use super::setting::{Group, Setting, Slot};
use super::upstream::{DOMAIN_KEY, ENVIRONMENT_KEY, LIST_KEY, SUBGROUP_KEY};
use storage::settings::replicated_settings;

const DAY_S: u64 = 86_400;
const DAY_MS: u64 = DAY_S * 1000;
/// The largest keep-alive time that the kernel accepts, in seconds.
const KEEP_ALIVE_MAX_S: u64 = 32_767;
const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// Returns all node settings in display order.
pub(crate) fn settings() -> impl Iterator<Item = &'static Setting> {
    GENERAL.iter().chain(security::SECURITY)
}

/// Returns the keys that have an effect.
pub(super) fn keys() -> impl Iterator<Item = &'static str> {
    let keys = settings().map(|setting| setting.key).chain(replicated_settings().map(|setting| setting.name));
    keys.chain([ENVIRONMENT_KEY])
}

const GENERAL: &[Setting] = &[
    Setting::text(
        Group::Node,
        "nodeId",
        |c| Slot::NodeId(&mut c.node.node_id),
        "a positive integer",
        "id of this node; required when members lists more than one",
    )
    .with_flag("--node-id", "RAFT_NAMESRV_NODE_ID"),
    Setting::text(
        Group::Node,
        "dataDirectory",
        |c| Slot::Path(&mut c.node.data),
        "a directory",
        "holds the log, snapshots and the node's identity; created if missing. As mqnamesrv, the default is namesrv/raft-PORT in the home directory, unless ./data holds a node",
    )
    .with_flag("--data", "RAFT_NAMESRV_DATA"),
    Setting::text(
        Group::Node,
        LOG_FILE_KEY,
        |c| Slot::File(&mut c.log_file),
        "a file",
        "`serve` copies its output there, and rotates it by size; empty: no file. As mqnamesrv, the default is logs/rocketmqlogs/namesrv.log in the home directory",
    ),
    Setting::text(
        Group::Node,
        "bindAddress",
        |c| Slot::Ip(&mut c.listen),
        "an IP address or a local hostname",
        "address for brokers and clients; 0.0.0.0: all interfaces",
    )
    .with_flag("--listen", "RAFT_NAMESRV_LISTEN")
    .shown_by_code_319(),
    Setting::text(
        Group::Node,
        "listenPort",
        |c| Slot::Port(&mut c.listen),
        "a port (0: any free port)",
        "port for brokers and clients (the RocketMQ port)",
    )
    .with_flag("--listen", "RAFT_NAMESRV_LISTEN")
    .shown_by_code_319(),
    Setting::text(
        Group::Node,
        "peerListen",
        |c| Slot::Address(&mut c.peer_listen),
        "HOST:PORT",
        "peer port; default: the RocketMQ port + 100, on loopback for a single node without a secret",
    )
    .with_flag("--peer-listen", "RAFT_NAMESRV_PEER_LISTEN"),
    Setting::text(
        Group::Node,
        "httpListen",
        |c| Slot::Address(&mut c.http_listen),
        "HOST:PORT",
        "HTTP port for health, metrics and the API; default: the RocketMQ port + 200, on loopback",
    )
    .with_flag("--http-listen", "RAFT_NAMESRV_HTTP_LISTEN"),
    Setting::text(
        Group::Node,
        "advertiseAddress",
        |c| Slot::Advertised(&mut c.node.advertised.client),
        "HOST:PORT",
        "address at which clients reach the RocketMQ port; empty: the listen address, with 0.0.0.0 replaced by the peer address's host",
    )
    .with_flag("--advertise-address", "RAFT_NAMESRV_ADVERTISE_ADDRESS"),
    Setting::text(
        Group::Node,
        "advertiseHttpAddress",
        |c| Slot::Advertised(&mut c.node.advertised.http),
        "HOST:PORT",
        "address at which operators reach the HTTP port",
    )
    .with_flag("--advertise-http-address", "RAFT_NAMESRV_ADVERTISE_HTTP_ADDRESS"),
    Setting::text(
        Group::Node,
        "members",
        |c| Slot::Members(&mut c.node.members),
        "1=HOST:PEERPORT,2=…",
        "members of a new cluster, identical on every node; empty: this node alone. A node announces its own entry at startup",
    )
    .with_flag("--members", "RAFT_NAMESRV_MEMBERS"),
    Setting::text(
        Group::Node,
        super::POD_NAME_KEY,
        |c| Slot::Text(&mut c.node.pod_name),
        "NAME-ORDINAL",
        "in a StatefulSet: the node's id is the ordinal + 1; a pod that lost its data joins with a new id and replaces the old one",
    ),
    Setting::switch(
        Group::Node,
        "replaceLostData",
        |c| Slot::Switch(&mut c.replaces_lost_data),
        "a node with an empty data directory joins its running cluster with a new id and replaces the old one; needs --token-file",
    ),
    Setting::text(
        Group::Node,
        "serializeType",
        |c| Slot::Serialization(&mut c.node.server.serialization),
        "JSON or ROCKETMQ",
        "header format of responses: JSON, or RocketMQ's binary format",
    )
    .with_flag("--serialize-type", "ROCKETMQ_SERIALIZE_TYPE"),
    Setting::text(
        Group::Node,
        "configBlackList",
        |c| Slot::Text(&mut c.black_list),
        "KEY;KEY;…",
        "keys that code 318 may not change, in addition to Java's list",
    ),
    Setting::number(
        Group::DeadHosts,
        "brokerKeepAliveIdleSeconds",
        |c| Slot::Seconds(&mut c.node.server.dead_peer.keepalive_idle),
        (0, KEEP_ALIVE_MAX_S),
        "seconds",
        "idle time of a broker's connection after which the kernel probes it; 0: no probes",
    ),
    Setting::number(
        Group::DeadHosts,
        "brokerKeepAliveIntervalSeconds",
        |c| Slot::Seconds(&mut c.node.server.dead_peer.keepalive_interval),
        (1, KEEP_ALIVE_MAX_S),
        "seconds",
        "interval between keep-alive probes",
    ),
    Setting::number(
        Group::DeadHosts,
        "brokerTcpUserTimeoutMillis",
        |c| Slot::Millis(&mut c.node.server.dead_peer.user_timeout),
        (0, DAY_MS),
        "ms",
        "the connection is closed when data or probes stay unacknowledged this long; 0: the kernel's default",
    ),
    Setting::number(
        Group::DeadHosts,
        "brokerProbeTimeoutSeconds",
        |c| Slot::Seconds(&mut c.node.probe_timeout),
        (0, 3_600),
        "seconds",
        "a master that accepts connections but answers nothing for this long is suspended; 0: brokers are neither probed nor dialed",
    ),
    Setting::switch(
        Group::Guard,
        "massEvictionGuard",
        |c| Slot::Switch(&mut c.node.liveness.guard),
        "delay removals when many brokers disappear at once",
    ),
    Setting::number(
        Group::Guard,
        "massEvictionSharePercent",
        |c| Slot::Percent(&mut c.node.liveness.guard_share_percent),
        (1, 100),
        "%",
        "percentage of brokers that may be removed within 10 s; the guard keeps the rest for a while",
    ),
    Setting::number(
        Group::Limits,
        "serverChannelMaxIdleTimeSeconds",
        |c| Slot::Seconds(&mut c.node.server.limits.idle),
        (0, DAY_S),
        "seconds",
        "a connection that is idle this long is closed",
    )
    .shown_by_code_319(),
    Setting::number(
        Group::Limits,
        "connectionsMax",
        |c| Slot::Count(&mut c.node.server.limits.connections),
        (1, 10_000_000),
        "connections",
        "additional connections are closed; lowered, with a warning, if the open-file limit is too low",
    ),
    Setting::number(
        Group::Limits,
        "requestsInFlightMax",
        |c| Slot::Count(&mut c.node.server.limits.in_flight),
        (1, 10_000_000),
        "requests",
        "writes and linearizable reads in flight; additional ones get SYSTEM_BUSY",
    ),
    Setting::number(
        Group::Limits,
        "requestsInFlightPerConnectionMax",
        |c| Slot::Count(&mut c.node.server.limits.in_flight_per_connection),
        (1, 1_000_000),
        "requests",
        "like requestsInFlightMax, but per connection",
    ),
    Setting::number(
        Group::Limits,
        "requestsInFlightBytesMax",
        |c| Slot::Count(&mut c.node.server.limits.in_flight_bytes),
        (MIB, 64 * GIB),
        "bytes",
        "total size of requests in flight; additional ones get SYSTEM_BUSY",
    ),
    Setting::number(
        Group::Limits,
        "stateBytesMax",
        |c| Slot::Count(&mut c.node.state_bytes_max),
        (MIB, 64 * GIB),
        "bytes",
        "estimated size of the tables; above it, the leader rejects new topics, brokers and KV entries",
    ),
    Setting::number(
        Group::Limits,
        "incompleteFramesBytesMax",
        |c| Slot::Count(&mut c.node.service.budgets.incomplete_frames),
        (MIB, 64 * GIB),
        "bytes",
        "partially received frames, plus a quarter for clients that may not write; above it, reading from such connections pauses",
    ),
    Setting::number(
        Group::Limits,
        "parsedRegistrationsBytesMax",
        |c| Slot::Count(&mut c.node.service.budgets.parsed_registrations),
        (MIB, 64 * GIB),
        "bytes",
        "decompressed size of registrations being parsed and proposed; above it, registrations wait (large ones without being read), then get SYSTEM_BUSY",
    ),
    Setting::number(
        Group::Limits,
        "unsentRepliesBytesMax",
        |c| Slot::Count(&mut c.node.service.budgets.unsent_replies),
        (MIB, 64 * GIB),
        "bytes",
        "unsent responses of all connections; above it, large responses are replaced by SYSTEM_BUSY",
    ),
    Setting::number(
        Group::Limits,
        "frameTimeoutSeconds",
        |c| Slot::Seconds(&mut c.node.server.limits.frame_time),
        (1, DAY_S),
        "seconds",
        "a connection is closed when a frame is incomplete this long after its first byte",
    ),
    Setting::number(
        Group::Limits,
        "frameBytesMax",
        |c| Slot::Count(&mut c.node.server.limits.frame_bytes),
        (64 * KIB, crate::remoting::wire::FRAME_MAX_BYTES as u64),
        "bytes",
        "a connection that sends a larger request is closed",
    ),
    Setting::number(
        Group::Limits,
        "registrationBytesMax",
        |c| Slot::Number(&mut c.node.service.registration.inflated_bytes),
        (MIB, 64 * GIB),
        "bytes",
        "a registration that is larger after decompression is rejected",
    ),
    Setting::number(
        Group::Limits,
        "registrationTopicsMax",
        |c| Slot::Count(&mut c.node.service.registration.topics),
        (1, 10_000_000),
        "topics",
        "a registration with more topics, or more static topics, is rejected",
    ),
    Setting::number(
        Group::Limits,
        "writeBufferBytesMax",
        |c| Slot::Count(&mut c.node.server.limits.write_buffer_bytes),
        (64 * KIB, GIB),
        "bytes",
        "unsent responses of one connection; above it, reading from it pauses",
    ),
    Setting::number(
        Group::Limits,
        "writeStallMillis",
        |c| Slot::Millis(&mut c.node.server.limits.write_stall),
        (1, DAY_MS),
        "ms",
        "a connection with a full write buffer is closed when its client reads nothing for this long",
    ),
    Setting::number(
        Group::Limits,
        "sessionsMax",
        |c| Slot::Count(&mut c.node.liveness.sessions_max),
        (0, 100_000_000),
        "sessions",
        "tracked (connection, broker) pairs, with at most 8 MiB of names; additional brokers get SYSTEM_BUSY",
    ),
    Setting::number(
        Group::Limits,
        "routeCacheBytesMax",
        |c| Slot::Count(&mut c.node.service.route_cache_bytes),
        (0, 16 * GIB),
        "bytes",
        "encoded routes kept in memory",
    ),
    Setting::text(
        Group::Reads,
        "readMode",
        |c| Slot::ReadMode(&mut c.node.service.read_mode),
        "local or linearizable",
        "local: from this node's memory; linearizable: after confirming with the leader",
    ),
    Setting::text(
        Group::Reads,
        "adoptFrom",
        |c| Slot::Nameservers(&mut c.adopt_from),
        "HOST:PORT;…",
        "nameservers that this cluster replaces: a new node is not ready until all brokers that they list have registered",
    )
    .with_flag("--adopt-from", "RAFT_NAMESRV_ADOPT_FROM"),
    Setting::number(
        Group::Reads,
        "adoptWaitSeconds",
        |c| Slot::Seconds(&mut c.adopt_wait),
        (1, DAY_S),
        "seconds",
        "after this time a node waiting for adoptFrom brokers serves what it has, with an alert that names the missing brokers",
    ),
    Setting::number(
        Group::Reads,
        "recoveryWaitSeconds",
        |c| Slot::Seconds(&mut c.recovery_wait),
        (0, DAY_S),
        "seconds",
        "a restarted node that finds no leader waits this long, then serves what it has",
    ),
    Setting::switch(
        Group::Reads,
        "serveAfterRecoveryWait",
        |c| Slot::Switch(&mut c.serve_after_recovery_wait),
        "false: a restarted node waits for a leader indefinitely",
    ),
    Setting::number(
        Group::Reads,
        "stalenessMaxMillis",
        |c| Slot::OptionalMillis(&mut c.node.service.readiness.staleness_max),
        (0, DAY_MS),
        "ms",
        "a node stops serving after being out of contact with the leader, or behind it, for this long; 0: no limit",
    ),
    Setting::text(
        Group::Upstream,
        LIST_KEY,
        |c| Slot::Text(&mut c.upstream.list),
        "HOST:PORT;…",
        "nameservers that answer lookups of unknown topics while the cluster has clusterTest=true",
    ),
    Setting::text(
        Group::Upstream,
        DOMAIN_KEY,
        |c| Slot::Text(&mut c.upstream.domain),
        "HOST or HOST:PORT (default port: 8080)",
        "without that list, the address server that has it at /rocketmq/SUBGROUP-ENV; ENV is this node's productEnvName",
    ),
    Setting::text(
        Group::Upstream,
        SUBGROUP_KEY,
        |c| Slot::Text(&mut c.upstream.subgroup),
        "a name",
        "SUBGROUP in that path",
    ),
    Setting::number(
        Group::Log,
        "snapshotLogBytes",
        |c| Slot::Number(&mut c.node.snapshots.log_bytes),
        (MIB, 64 * GIB),
        "bytes",
        "take a snapshot after this much log; a large state waits for four times the size of its last snapshot, up to a third of logBytesMax",
    ),
    Setting::number(
        Group::Log,
        "snapshotEntries",
        |c| Slot::Number(&mut c.node.snapshots.entries),
        (1, u64::MAX),
        "entries",
        "take a snapshot after this many log entries",
    ),
    Setting::number(
        Group::Log,
        "snapshotAgeSeconds",
        |c| Slot::Seconds(&mut c.node.snapshots.age),
        (1, 365 * DAY_S),
        "seconds",
        "take a snapshot after this time, if anything changed",
    ),
    Setting::number(
        Group::Log,
        "logBytesMax",
        |c| Slot::Number(&mut c.node.snapshots.log_bytes_max),
        (MIB, 1024 * GIB),
        "bytes",
        "log kept for a lagging member; a member that is further behind gets a snapshot",
    ),
    Setting::number(
        Group::Log,
        "recentLogBytesMax",
        |c| Slot::Count(&mut c.node.recent_log_bytes),
        (0, 64 * GIB),
        "bytes",
        "newest log entries kept in memory",
    ),
    Setting::number(
        Group::Log,
        "batchCommandsMax",
        |c| Slot::Count(&mut c.node.batch_commands_max),
        (1, 65_536),
        "commands",
        "maximum number of commands per log entry",
    ),
    Setting::text(
        Group::Peers,
        "clusterVersionMax",
        |c| Slot::Version(&mut c.node.version_max),
        "a cluster version from 9 on",
        "keeps the cluster from rising above this version, so that the former release can come back; empty: no limit",
    ),
    Setting::number(
        Group::Peers,
        "heartbeatIntervalMillis",
        |c| Slot::Number(&mut c.node.timing.heartbeat_ms),
        (10, 60_000),
        "ms",
        "interval between leader heartbeats",
    ),
    Setting::number(
        Group::Peers,
        "electionTimeoutMinMillis",
        |c| Slot::Number(&mut c.node.timing.election_min_ms),
        (30, 600_000),
        "ms",
        "shortest random wait between the end of the leader's lease and an election; at least two heartbeats",
    ),
    Setting::number(
        Group::Peers,
        "electionTimeoutMaxMillis",
        |c| Slot::Number(&mut c.node.timing.election_max_ms),
        (60, 600_000),
        "ms",
        "length of the leader's lease, and the longest random wait after it; an election starts when both are over",
    ),
];
