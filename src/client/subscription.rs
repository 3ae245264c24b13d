//! A client's side of a watch, without the connection: it decodes the stream, and knows where to resume.

use crate::api::{WatchEvent, WatchQuery, routes};
use std::collections::VecDeque;

/// Maximum length of an event line. The largest event is a route, which fits in a RocketMQ frame.
const LINE_BYTES_MAX: usize = 2 * storage::limits::CLIENT_FRAME_BYTES_MAX;

/// Why a stream has no more events.
pub(crate) enum Interruption {
    /// No node can continue without a gap.
    Gap(String),
    /// Another connection may continue.
    Lost(String),
}

/// Persists across connections.
#[derive(Default)]
pub(crate) struct Subscription {
    /// The revision up to which all events were returned; `None` for the current one.
    pub(crate) from: Option<u64>,
    topic: Option<String>,
    is_typed: bool,
    /// Set once a node has responded.
    cluster_id: Option<String>,
    lines: VecDeque<Vec<u8>>,
    partial_line: Vec<u8>,
}

impl Subscription {
    pub(crate) fn new(from: Option<u64>, topic: Option<String>) -> Self {
        Self { from, topic, ..Self::default() }
    }

    /// Asks for [`WatchEvent::Events`].
    pub(crate) fn typed(from: u64) -> Self {
        Self { from: Some(from), is_typed: true, ..Self::default() }
    }

    /// Whether any node has responded.
    pub(crate) fn has_started(&self) -> bool {
        self.cluster_id.is_some()
    }

    /// Discards the rest of the last connection, and returns the path for the next.
    pub(crate) fn resume(&mut self) -> String {
        self.lines.clear();
        self.partial_line.clear();
        let (cluster_id, topic) = (self.cluster_id.clone(), self.topic.clone());
        routes::WATCH.request(&WatchQuery { from: self.from, cluster_id, topic, typed: self.is_typed }).target
    }

    /// Adds the next bytes of the response's body.
    pub(crate) fn receive(&mut self, bytes: &[u8]) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.partial_line.extend_from_slice(part);
            if part.ends_with(b"\n") {
                self.lines.push_back(std::mem::take(&mut self.partial_line));
            }
        }
    }

    /// Returns the next event, or `None` if that needs more bytes.
    pub(crate) fn next_event(&mut self) -> Result<Option<WatchEvent>, Interruption> {
        while let Some(line) = self.lines.pop_front() {
            let Some(data) = line.strip_prefix(b"data: ") else { continue };
            let event = serde_json::from_slice(data);
            let event = event.map_err(|error| Interruption::Lost(format!("unexpected event: {error}")))?;
            match event {
                WatchEvent::Compacted { message } => return Err(Interruption::Gap(message)),
                WatchEvent::Unavailable { message } => return Err(Interruption::Lost(message)),
                WatchEvent::Start { ref cluster_id, .. } => self.cluster_id = Some(cluster_id.clone()),
                _ => {}
            }
            self.from = event.resume_from().or(self.from);
            return Ok(Some(event));
        }
        if self.partial_line.len() > LINE_BYTES_MAX {
            return Err(Interruption::Lost(format!("an event exceeds the limit of {LINE_BYTES_MAX} bytes")));
        }
        Ok(None)
    }
}
