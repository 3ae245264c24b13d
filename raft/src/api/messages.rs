//! Application messages between nodes, which bypass the log.

use crate::api::NodeId;
use bytes::Bytes;
use std::future::Future;
use std::pin::Pin;

/// The only channel whose messages are handled concurrently, so a handler may wait for an event.
pub const CONCURRENT_CHANNEL: u8 = 2;

/// Handles application messages from other nodes, such as liveness reports.
pub trait PeerMessages: Send + Sync + 'static {
    /// Handles a message and returns the reply. Messages from one sender on one channel are handled in order,
    /// one at a time, except on [`CONCURRENT_CHANNEL`].
    fn handle(&self, from: NodeId, message: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>>;
}

/// The error returned when a message gets no reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("no answer from node {to}: {reason}")]
pub struct MessageError {
    /// The recipient.
    pub to: NodeId,
    /// The cause of the failure.
    pub reason: String,
}
