//! Why a connection ended: counted, logged, and reported to liveness.

use crate::liveness::ClosedBy;
use crate::remoting::wire::WireError;
use crate::rocketmq_port::ServerContext;
use crate::rocketmq_port::registry::CloseReason;
use std::net::SocketAddr;

/// Why a connection ended.
#[derive(Debug)]
pub(super) enum EndReason {
    /// The peer closed or reset the connection, or vanished.
    Peer,
    /// The idle timeout expired.
    Idle,
    /// The peer sent a malformed frame.
    BrokenFrame(WireError),
    /// TLS failed, or the TLS mode does not allow the transport. Holds the reason.
    Tls(String),
    /// The peer does not read its responses.
    SlowReader,
    /// A frame was not fully received in time.
    SlowFrame,
    /// Another task in this process closed the connection.
    Closed(CloseReason),
}

impl EndReason {
    pub(super) fn of_tls(error: rustls::Error) -> Self {
        Self::Tls(format!("TLS failed: {error}"))
    }

    pub(super) fn of_read(error: std::io::Error) -> Self {
        error.downcast().map_or(Self::Peer, Self::of_tls)
    }

    pub(super) fn handshake_timeout() -> Self {
        Self::Tls("the TLS handshake timed out".into())
    }

    /// Counts and logs the close. Returns which side closed the connection.
    pub(super) fn record(self, context: &ServerContext, peer: SocketAddr) -> ClosedBy {
        let (counters, warnings) = (&context.counters, &context.warnings);
        match self {
            Self::Peer => {
                counters.closed_by_peer.add_one();
                return ClosedBy::Peer;
            }
            Self::Idle => {
                counters.closed_idle.add_one();
                tracing::debug!(%peer, "connection closed: idle");
            }
            Self::Tls(why) => {
                counters.closed_tls.add_one();
                if let Some(held_back) = warnings.tls.allow() {
                    tracing::warn!(%peer, held_back, "connection closed: {why}");
                }
            }
            Self::BrokenFrame(error) => {
                counters.closed_broken_frame.add_one();
                if let Some(held_back) = warnings.broken_frame.allow() {
                    match other_protocol(&error) {
                        Some(why) => tracing::warn!(%peer, held_back, "connection closed: {why}"),
                        None => {
                            tracing::warn!(%peer, %error, held_back, "connection closed: malformed frame")
                        }
                    }
                }
            }
            Self::SlowReader => {
                counters.closed_slow_reader.add_one();
                if let Some(held_back) = warnings.slow_reader.allow() {
                    tracing::warn!(%peer, held_back, "connection closed: the peer is not reading its responses");
                }
            }
            Self::SlowFrame => {
                counters.closed_slow_frame.add_one();
                if let Some(held_back) = warnings.slow_frame.allow() {
                    let limit = context.options.limits.frame_time;
                    tracing::warn!(%peer, ?limit, held_back, "connection closed: timed out reading a frame");
                }
            }
            Self::Closed(CloseReason::BrokerExpired) => {
                counters.closed_expired.add_one();
                tracing::info!(%peer, "connection closed: its broker expired");
            }
            Self::Closed(CloseReason::NotReady) => {
                counters.closed_not_ready.add_one();
                tracing::debug!(%peer, "connection closed: this node is not ready");
            }
            Self::Closed(CloseReason::Stopping) => {}
        }
        ClosedBy::ThisNode
    }
}

/// Recognizes another protocol by its first four bytes, which were taken for the length of a frame.
fn other_protocol(error: &WireError) -> Option<&'static str> {
    let WireError::FrameLength { claimed, .. } = error else { return None };
    match &claimed.to_be_bytes() {
        b"PRI " => Some(
            "the peer speaks gRPC or HTTP/2 at the RocketMQ port. Give gRPC clients the address of a Proxy",
        ),
        b"GET " | b"HEAD" | b"POST" | b"PUT " | b"DELE" | b"OPTI" | b"PATC" | b"CONN" => {
            Some("the peer speaks HTTP at the RocketMQ port. Send probes and browsers to the HTTP port")
        }
        _ => None,
    }
}
