//! Metrics for the RocketMQ port.

use super::response_times::ResponseTimes;
use crate::util::counter::Counter;

/// A server's counters. Fields ending in `_now` are gauges; the rest are monotonic.
#[derive(Debug, Default)]
pub struct Counters {
    /// Open connections.
    pub connections_now: Counter,
    /// Connections accepted.
    pub connections: Counter,
    /// Connections refused because of `Limits::connections`.
    pub connections_refused: Counter,
    /// Connections closed by the peer.
    pub closed_by_peer: Counter,
    /// Connections closed because of `Limits::idle`.
    pub closed_idle: Counter,
    /// Connections closed because of a malformed or oversized frame.
    pub closed_broken_frame: Counter,
    /// Connections that began a TLS handshake.
    pub tls_connections: Counter,
    /// Connections closed because TLS failed, was required, or is disabled.
    pub closed_tls: Counter,
    /// Connections closed because the peer did not read its responses; see `Limits::write_buffer_bytes`.
    pub closed_slow_reader: Counter,
    /// Connections closed because of `Limits::frame_time`.
    pub closed_slow_frame: Counter,
    /// Connections closed because their broker expired.
    pub closed_expired: Counter,
    /// Connections closed because this node was not ready.
    pub closed_not_ready: Counter,
    /// Requests received, by request code.
    pub requests: PerCode,
    /// Responses, and how long they took.
    pub responses: ResponseTimes,
    /// Requests refused with SYSTEM_BUSY because of `Limits::in_flight_per_connection`.
    pub busy_connection: Counter,
    /// Requests refused with SYSTEM_BUSY because of `Limits::in_flight` or `Limits::in_flight_bytes`.
    pub busy_server: Counter,
    /// Requests in flight.
    pub in_flight_now: Counter,
    /// Total size of the requests in flight.
    pub in_flight_bytes_now: Counter,
    /// Bytes received.
    pub received_bytes: Counter,
    /// Bytes sent.
    pub sent_bytes: Counter,
}

/// Codes below this may have a counter of their own.
const CODES: usize = 1024;

/// One counter per supported request code, and one for all others.
#[derive(Debug)]
pub struct PerCode {
    known: Box<[(i32, Counter)]>,
    slots: Box<[u8; CODES]>,
    others: Counter,
}

/// The slot value for a code that has no counter of its own.
const NO_SLOT: u8 = u8::MAX;

impl Default for PerCode {
    fn default() -> Self {
        let mut slots = Box::new([NO_SLOT; CODES]);
        for (slot, code) in (0u8..).zip(crate::namesrv::handlers::CODES) {
            if let Some(entry) = usize::try_from(*code).ok().and_then(|code| slots.get_mut(code)) {
                *entry = slot;
            }
        }
        let known = crate::namesrv::handlers::CODES.iter().map(|code| (*code, Counter::default())).collect();
        Self { known, slots, others: Counter::default() }
    }
}

impl PerCode {
    /// Counts one request.
    pub fn add_one(&self, code: i32) {
        let slot = usize::try_from(code).ok().and_then(|code| self.slots.get(code));
        let counter = slot.and_then(|slot| self.known.get(usize::from(*slot)));
        counter.map_or(&self.others, |(_, counter)| counter).add_one();
    }

    /// Iterates over each known code with its count.
    pub fn iter(&self) -> impl Iterator<Item = (i32, u64)> + '_ {
        self.known.iter().map(|(code, counter)| (*code, counter.get()))
    }

    /// Returns the number of requests with any other code.
    #[must_use]
    pub fn others(&self) -> u64 {
        self.others.get()
    }
}
