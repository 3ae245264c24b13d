//! The kinds of messages that nodes exchange outside the log, over [`raft::Node::message`].
//!
//! Messages on one channel are handled one at a time, so slow kinds have a channel of their own. The first
//! byte of a message is its tag. Nodes running different releases exchange these bytes, so neither tags nor
//! channels may change.

/// Liveness reports, which must arrive in order.
pub(crate) const LIVENESS_CHANNEL: u8 = 0;
/// Quick queries: status, idle times, refused brokers and surveys of controlled groups.
pub(crate) const QUERY_CHANNEL: u8 = 1;
/// Queries about a body digest. The leader holds many at once. These queries have no tag, since nothing else
/// uses this channel.
pub(crate) const DIGEST_CHANNEL: u8 = raft::CONCURRENT_CHANNEL;
/// Slow queries: state hashes and routes.
pub(crate) const SLOW_QUERY_CHANNEL: u8 = 3;

/// The kind of a message, which determines the module that handles it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageKind {
    Liveness,
    Status {
        with_hash: bool,
    },
    /// Which brokers a node refuses.
    RefusedBrokers,
    /// A JSON query about routes or the audit log.
    Lookup,
}

impl MessageKind {
    /// Reads the tag of a message. Liveness rejects what it does not understand, so it also gets unknown tags.
    pub(crate) fn of(message: &[u8]) -> Self {
        match message {
            STATUS => Self::Status { with_hash: false },
            STATUS_WITH_HASH => Self::Status { with_hash: true },
            REFUSED_BROKERS => Self::RefusedBrokers,
            [b'{', ..] => Self::Lookup,
            _ => Self::Liveness,
        }
    }
}

const STATUS: &[u8] = b"status";
const STATUS_WITH_HASH: &[u8] = b"status with hash";
/// It looks like a lookup, so that a node which does not know it answers with nothing, and logs no warning.
pub(crate) const REFUSED_BROKERS: &[u8] = b"{refused brokers}";

/// Returns the channel and the bytes of a status query.
pub(crate) fn status_query(with_hash: bool) -> (u8, &'static [u8]) {
    if with_hash { (SLOW_QUERY_CHANNEL, STATUS_WITH_HASH) } else { (QUERY_CHANNEL, STATUS) }
}
