//! An in-memory buffer of recent log lines, so that a debug bundle can include them wherever stderr goes.
//! Only the binary fills it.

use crate::limits::RECENT_LOG_BYTES_MAX;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::OnceLock;

/// The most recent lines of this process, including those that never reached stderr.
pub(crate) static RECENT: RecentLines = RecentLines::new();
/// Returns the number of dropped lines. Set when logging starts.
pub(crate) static DROPPED: OnceLock<Box<dyn Fn() -> u64 + Send + Sync>> = OnceLock::new();

/// Returns the number of lines dropped since startup because the log queue was full.
pub(crate) fn dropped_lines() -> u64 {
    DROPPED.get().map_or(0, |count| count())
}

/// A ring buffer of complete lines, oldest first.
pub(crate) struct RecentLines(Mutex<VecDeque<u8>>);

impl RecentLines {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    /// Appends a newline-terminated line, evicting the oldest lines if necessary.
    pub(crate) fn add(&self, line: &str) {
        let mut bytes = self.0.lock();
        while bytes.len() + line.len() > RECENT_LOG_BYTES_MAX
            && let Some(end) = bytes.iter().position(|byte| *byte == b'\n')
        {
            bytes.drain(..=end);
        }
        bytes.extend(line.as_bytes());
    }

    pub(crate) fn text(&self) -> String {
        let mut bytes = self.0.lock().clone();
        String::from_utf8_lossy(bytes.make_contiguous()).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_lines_are_evicted_whole() {
        let recent = RecentLines::new();
        let line = |number| format!("{number:0999}\n");
        for number in 0..2_000 {
            recent.add(&line(number));
        }
        assert!(recent.text() == (2_000 - RECENT_LOG_BYTES_MAX / 1_000..2_000).map(line).collect::<String>());
    }
}
