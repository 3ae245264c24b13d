//! The newest lines of the log, in memory: a debug bundle gets them wherever stderr goes. Only the binary fills them.

use std::collections::VecDeque;
use std::sync::{Mutex, OnceLock, PoisonError};

const BYTES_MAX: usize = 1 << 20;

/// The newest lines of this process, also those that stderr did not accept.
pub(crate) static RECENT: RecentLines = RecentLines::new();
/// Set by the log, which counts the lines that it drops.
pub(crate) static DROPPED: OnceLock<Box<dyn Fn() -> u64 + Send + Sync>> = OnceLock::new();

/// Lines that were dropped since the process started, because the log's queue was full.
pub(crate) fn dropped_lines() -> u64 {
    DROPPED.get().map_or(0, |count| count())
}

/// Whole lines, the oldest first.
pub(crate) struct RecentLines(Mutex<VecDeque<u8>>);

impl RecentLines {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    /// Adds a line with its line break, and forgets the oldest ones to make room.
    pub(crate) fn add(&self, line: &str) {
        let mut bytes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        while bytes.len() + line.len() > BYTES_MAX
            && let Some(end) = bytes.iter().position(|byte| *byte == b'\n')
        {
            bytes.drain(..=end);
        }
        bytes.extend(line.as_bytes());
    }

    pub(crate) fn text(&self) -> String {
        let mut bytes = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        String::from_utf8_lossy(bytes.make_contiguous()).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_lines_go_whole() {
        let (recent, line) = (RecentLines::new(), |number| format!("{number:0999}\n"));
        (0..2_000).for_each(|number| recent.add(&line(number)));
        assert!(recent.text() == (2_000 - BYTES_MAX / 1_000..2_000).map(line).collect::<String>());
    }
}
