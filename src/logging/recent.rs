//! The newest lines of the log, in memory: a debug bundle gets them wherever stderr goes.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

const BYTES_MAX: usize = 1 << 20;

/// Whole lines, the oldest first.
pub(super) struct RecentLines(Mutex<VecDeque<u8>>);

impl RecentLines {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    /// Adds a line with its line break, and forgets the oldest ones to make room.
    pub(super) fn add(&self, line: &str) {
        let mut bytes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        while bytes.len() + line.len() > BYTES_MAX
            && let Some(end) = bytes.iter().position(|byte| *byte == b'\n')
        {
            bytes.drain(..=end);
        }
        bytes.extend(line.as_bytes());
    }

    pub(super) fn text(&self) -> String {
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
