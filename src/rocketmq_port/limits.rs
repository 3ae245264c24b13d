//! Limits for the RocketMQ port.

use std::time::Duration;

/// Limits on peers. Each has a counter in [`super::Counters`] that is incremented when a peer hits it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Maximum open connections; further ones are closed immediately. An idle connection costs about 2 KiB.
    pub connections: usize,
    /// Maximum requests in flight per connection; further ones get SYSTEM_BUSY. Counts only requests that
    /// cannot be answered from the local tables (writes, read barriers).
    pub in_flight_per_connection: usize,
    /// Maximum requests in flight across all connections.
    pub in_flight: usize,
    /// Maximum total size of the requests in flight; further ones get SYSTEM_BUSY. One eighth is reserved for
    /// requests of up to 64 KiB.
    pub in_flight_bytes: usize,
    /// Maximum frame size, including the length field. A larger frame closes the connection.
    pub frame_bytes: usize,
    /// Maximum time from a frame's first byte to its last. A slower frame closes the connection.
    pub frame_time: Duration,
    /// Maximum size of a peer's unread responses. Beyond it, the server stops reading and executing the
    /// peer's requests.
    pub write_buffer_bytes: usize,
    /// A connection over `write_buffer_bytes` is closed if the peer reads nothing for this long.
    pub write_stall: Duration,
    /// A connection with no traffic in either direction for this long is closed.
    pub idle: Duration,
    /// How long a stopping server waits for the requests in flight.
    pub drain: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 20_000,
            in_flight_per_connection: 512,
            in_flight: 65_536,
            in_flight_bytes: 1 << 30,
            frame_bytes: crate::remoting::wire::FRAME_MAX_BYTES,
            frame_time: Duration::from_secs(30),
            write_buffer_bytes: 1 << 20,
            write_stall: Duration::from_secs(10),
            idle: Duration::from_secs(120),
            drain: Duration::from_secs(2),
        }
    }
}

/// TCP settings that detect a broker host that vanished without closing its connections. Applied on a
/// connection's first broker request. Behind a TCP proxy, they monitor only the proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadPeer {
    /// Idle time before the first probe. Zero disables keepalive.
    pub keepalive_idle: Duration,
    /// Interval between probes.
    pub keepalive_interval: Duration,
    /// The connection is closed if data or probes stay unacknowledged for this long. Zero uses the kernel's
    /// default.
    pub user_timeout: Duration,
}

impl Default for DeadPeer {
    fn default() -> Self {
        Self {
            keepalive_idle: Duration::from_secs(4),
            keepalive_interval: Duration::from_secs(2),
            user_timeout: Duration::from_secs(10),
        }
    }
}
