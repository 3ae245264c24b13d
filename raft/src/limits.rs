//! Limits on queues, connections and buffers. Limits on the size of commands and entries are in
//! `storage::limits`.

// Proposals and replication

/// Commands waiting on the leader to be batched. Additional commands wait for a slot until their deadline.
pub(crate) const QUEUED_COMMANDS_MAX: usize = 65_536;
/// Entries that are proposed and not yet applied.
pub(crate) const ENTRIES_IN_FLIGHT_MAX: usize = 2;
/// Entries in one append. The size in bytes is limited when the entries are read.
pub(crate) const APPEND_ENTRIES_MAX: u64 = 1024;
/// How many applied entries a subscriber may fall behind before it must reread the tables.
pub(crate) const SUBSCRIBER_LAG_MAX: usize = 4096;

// The peer port

/// Connections that have not authenticated yet. Each holds a file descriptor and at most one handshake frame.
pub(crate) const UNAUTHENTICATED_MAX: usize = 24;
/// The same limit, per host. A starting node opens all its channels at about the same time.
pub(crate) const UNAUTHENTICATED_PER_HOST_MAX: usize = 16;
/// Connections from nodes that know the secret but are not members.
pub(crate) const NON_MEMBER_CONNECTIONS_MAX: usize = 24;
/// Connections per node and channel: the one in use, and one that a leader uses to probe a node that it is
/// adding. A third connection means that the node has abandoned the oldest.
pub(crate) const CONNECTIONS_PER_CHANNEL_MAX: usize = 2;
/// The size of a handshake frame, which also bounds the memory that an unauthenticated peer can hold.
pub(crate) const HANDSHAKE_BYTES_MAX: usize = 4 << 10;
/// Requests handled concurrently on one connection.
pub(crate) const CONCURRENT_REQUESTS_MAX: usize = 256;
/// Frames waiting to be written to one connection.
pub(crate) const OUTBOUND_FRAMES_MAX: usize = 256;
/// Resolved addresses that are tried for one peer.
pub(crate) const ADDRESSES_PER_NAME_MAX: usize = 16;
