//! The channels of [`raft::Node::message`], all in one place: a channel has one handler.

/// The stream of liveness: its messages arrive in order.
pub(crate) const LIVENESS: u8 = 0;
/// Operators' questions that take no time: status and idle times.
pub(crate) const QUESTIONS: u8 = 1;
/// Questions about a body digest: the leader holds many at once.
pub(crate) const DIGESTS: u8 = raft::CONCURRENT_CHANNEL;
/// Operators' questions that may take long: state hashes and routes.
pub(crate) const SLOW_QUESTIONS: u8 = 3;
