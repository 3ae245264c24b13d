//! Size limits for client input, commands, entries, peer messages, and log and snapshot records. All are in
//! bytes unless the name indicates otherwise.
//!
//! ```text
//! names, values ─▶ command ─▶ entry ─▶ peer frame
//!   (the edge)    (proposer)  (batcher)    └─▶ any encoded value = log record ─▶ snapshot record
//! ```
//! Each limit leaves headroom above the previous one, so a request accepted at the edge passes every later
//! stage, and a committed entry can always be applied, stored and sent. The assertions below enforce this.
//!
//! Name limits apply only to requests that add data, never to deletions or in apply. A log or snapshot with
//! longer names therefore still loads, and those names can be removed.

/// Maximum number of stored acknowledgments. Apply has no clock, so expired ones stay until they are evicted.
pub const ACKNOWLEDGED_MAX: usize = 128;

/// Maximum client frame size in either direction, including the length field. Matches RocketMQ's clients and
/// brokers.
pub const CLIENT_FRAME_BYTES_MAX: usize = 16 << 20;

/// Maximum header size in a client frame. The header length field is three bytes wide.
pub const CLIENT_HEADER_BYTES_MAX: usize = (1 << 24) - 1;
/// Maximum size of the KV entries in a reply. The rest of the frame is reserved for the header.
pub const KV_REPLY_BYTES_MAX: usize = CLIENT_FRAME_BYTES_MAX - (1 << 20);

/// Maximum length of a topic name. RocketMQ's tools accept 127 characters, but broker-generated names
/// (`%RETRY%` plus a group, light message queues) are longer, so this allows about thirty times that.
pub const TOPIC_BYTES_MAX: usize = 4 << 10;
/// Maximum length of a broker name, zone, HA address, filter server or static topic scope. Hostnames are at
/// most 253 bytes long.
pub const NAME_BYTES_MAX: usize = 1 << 10;
/// Maximum combined size of a broker's cluster name and address, which nodes send to the leader with every
/// heartbeat.
pub const BROKER_KEY_BYTES_MAX: usize = 1 << 10;
/// Maximum length of a KV namespace name or key. The keys in ORDER_TOPIC_CONFIG are topic names.
pub const KV_NAME_BYTES_MAX: usize = TOPIC_BYTES_MAX;
/// Maximum size of a KV value.
pub const KV_VALUE_BYTES_MAX: usize = 1 << 20;
/// Maximum total size of a KV namespace's keys and values, as counted by [`json_bytes_max`]. Ensures that any
/// reply containing the namespace fits in a client frame.
pub const KV_NAMESPACE_BYTES_MAX: usize = 8 << 20;
/// Maximum number of KV namespaces, including emptied ones. A count suffices because their names are bounded.
/// RocketMQ uses only a handful.
pub const KV_NAMESPACES_MAX: usize = 1_024;
/// Maximum number of users on the RocketMQ port.
pub const USERS_MAX: usize = 10_000;
/// Maximum length of an access key or secret key.
pub const USER_KEY_BYTES_MAX: usize = 128;
/// Maximum body size of an UPDATE_NAMESRV_CONFIG request. A full Java nameserver configuration is about 2
/// KiB.
pub const SETTINGS_TEXT_BYTES_MAX: usize = 64 << 10;

/// Maximum text length of an operator alert.
pub const ALERT_BYTES_MAX: usize = 2 << 10;

/// Maximum number of broker groups, and of brokers per group. A single snapshot record can list all of them;
/// a count suffices because their names are bounded.
pub const BROKERS_MAX: usize = 32_768;

/// Maximum number of replica ids in a controlled group. Every update carries all of them.
pub const REPLICAS_MAX: usize = 256;
/// Maximum size of an encoded command, including its origin. Larger than a client frame because compressed
/// registrations expand.
pub const COMMAND_BYTES_MAX: usize = 24 << 20;
/// Maximum encoded size of the commands batched into one entry.
pub const BATCH_BYTES_MAX: usize = 1 << 20;
/// A command larger than this gets its own entry.
pub const ALONE_BYTES: usize = 256 << 10;
/// Maximum encoded size of a node's in-flight commands. Applies separately to commands above [`ALONE_BYTES`]
/// and to the rest.
pub const PROPOSED_BYTES_MAX: usize = 8 << 20;
/// Maximum size of an encoded entry: the command count followed by the commands.
pub const ENTRY_BYTES_MAX: usize = COMMAND_BYTES_MAX + ENCODING_BYTES;
/// Maximum size of the entries read and sent to a peer at once. A single entry may exceed it.
pub const APPEND_BYTES_MAX: usize = 4 << 20;
/// Maximum size of a compressed snapshot chunk.
pub const SNAPSHOT_CHUNK_BYTES_MAX: usize = 64 << 10;
/// Target size of a snapshot message to a peer. It may be exceeded by one chunk.
pub const SNAPSHOT_MESSAGE_BYTES: usize = APPEND_BYTES_MAX / 4;
/// Maximum peer frame size after the handshake.
pub const PEER_FRAME_BYTES_MAX: usize = 32 << 20;
/// Maximum size of any encoded value (message, entry or snapshot record), excluding its format number. See
/// [`crate::format`].
pub const VALUE_BYTES_MAX: usize = 64 << 20;
/// Maximum payload size of a log record.
pub const LOG_PAYLOAD_BYTES_MAX: usize = VALUE_BYTES_MAX + 1;
/// Maximum size of a snapshot record, including its format number.
pub const SNAPSHOT_RECORD_BYTES_MAX: usize = VALUE_BYTES_MAX + 1;

/// Maximum size of the change feed, as counted by [`crate::route_info`]. Ten thousand changes with typical names
/// use a quarter of it.
pub const HISTORY_BYTES_MAX: usize = 16 << 20;
/// Maximum number of records in each section of the history.
pub(crate) const SECTION_RECORDS_MAX: usize = 5_000;
/// Maximum size of each section of the history.
pub(crate) const SECTION_BYTES_MAX: usize = 4 << 20;
/// Maximum length of a name in the history. Longer names, which come from logs written without name limits,
/// are truncated.
pub const HISTORY_NAME_BYTES_MAX: usize = TOPIC_BYTES_MAX;

/// Allowance for encoding overhead around names and payloads: numbers, lengths and variant tags.
const ENCODING_BYTES: usize = 1 << 10;
/// Overhead of an append message: up to 1,024 entries at 64 bytes each.
const APPEND_OVERHEAD_BYTES: usize = 1_024 * 64;

const _: () = {
    // Edge: a client frame fits in a command, and a reply fits in a frame.
    assert!(CLIENT_FRAME_BYTES_MAX < COMMAND_BYTES_MAX);
    assert!(BROKER_KEY_BYTES_MAX <= NAME_BYTES_MAX && NAME_BYTES_MAX <= TOPIC_BYTES_MAX);
    assert!(6 * KV_VALUE_BYTES_MAX + 6 * KV_NAME_BYTES_MAX < KV_NAMESPACE_BYTES_MAX);
    assert!(KV_NAMESPACE_BYTES_MAX < KV_REPLY_BYTES_MAX && KV_REPLY_BYTES_MAX < CLIENT_FRAME_BYTES_MAX);
    assert!(6 * KV_VALUE_BYTES_MAX + (1 << 20) < CLIENT_HEADER_BYTES_MAX);
    // Log: a command fits in an entry, an entry in a message, and both in an encoded value.
    assert!(ALONE_BYTES < BATCH_BYTES_MAX && BATCH_BYTES_MAX < COMMAND_BYTES_MAX);
    assert!(KV_VALUE_BYTES_MAX + 2 * KV_NAME_BYTES_MAX + ENCODING_BYTES < COMMAND_BYTES_MAX);
    assert!(ENTRY_BYTES_MAX + ENCODING_BYTES < PEER_FRAME_BYTES_MAX);
    assert!(APPEND_BYTES_MAX + APPEND_OVERHEAD_BYTES < PEER_FRAME_BYTES_MAX);
    assert!(SNAPSHOT_MESSAGE_BYTES + SNAPSHOT_CHUNK_BYTES_MAX + ENCODING_BYTES < PEER_FRAME_BYTES_MAX);
    assert!(PEER_FRAME_BYTES_MAX <= VALUE_BYTES_MAX);
    assert!(ENTRY_BYTES_MAX < LOG_PAYLOAD_BYTES_MAX && VALUE_BYTES_MAX < LOG_PAYLOAD_BYTES_MAX);
    // Snapshots: a record holds part of a command, or one name per broker (including brokers in in-flight
    // entries).
    assert!(COMMAND_BYTES_MAX + ENCODING_BYTES < VALUE_BYTES_MAX);
    assert!((BROKERS_MAX + 4_096) * (NAME_BYTES_MAX + 64) < VALUE_BYTES_MAX);
    assert!(VALUE_BYTES_MAX < SNAPSHOT_RECORD_BYTES_MAX && SNAPSHOT_RECORD_BYTES_MAX < u32::MAX as usize);
    assert!(HISTORY_NAME_BYTES_MAX >= TOPIC_BYTES_MAX && HISTORY_NAME_BYTES_MAX >= KV_NAME_BYTES_MAX);
};

/// The edits of one setting that the tables remember for a member that has not restarted since.
pub const MISSED_EDITS_MAX: usize = 16;

/// Returns what an entry counts toward [`KV_NAMESPACE_BYTES_MAX`].
#[must_use]
pub fn kv_entry_bytes(key: &str, value: Option<&str>) -> usize {
    json_bytes_max(key) + value.map_or(0, json_bytes_max)
}

/// Returns an upper bound on the JSON size of `text` under any escaping, including quotes and a separator.
#[must_use]
pub fn json_bytes_max(text: &str) -> usize {
    let escaped_len = |byte: u8| match byte {
        b'"' | b'\\' | b'/' => 2,
        // `\u0000`
        0..b' ' | 0x7f => 6,
        // A multibyte character escapes to at most 3 bytes per input byte, even as a surrogate pair.
        0x80.. => 3,
        _ => 1,
    };
    3 + text.bytes().map(escaped_len).sum::<usize>()
}
