//! The writer that runs on the logging thread.

use std::io::{self, Write};
use std::time::Duration;
use tokio::time::Instant;

/// Minimum interval between reports of dropped lines.
const NOTICE_INTERVAL: Duration = Duration::from_secs(1);

/// Writes log lines, and reports dropped lines after the next successful write.
pub(super) struct Stderr<W, D> {
    out: W,
    /// Returns the number of lines dropped since startup.
    dropped: D,
    /// How many of the dropped lines have been reported.
    reported: u64,
    reported_at: Option<Instant>,
}

impl<W: Write, D: Fn() -> u64> Stderr<W, D> {
    pub(super) fn new(out: W, dropped: D) -> Self {
        Self { out, dropped, reported: 0, reported_at: None }
    }

    /// The report goes through the queue like any other line, so it appears where the dropped lines would
    /// have.
    fn report_dropped(&mut self) {
        let dropped = (self.dropped)();
        let is_recent = self.reported_at.is_some_and(|at| at.elapsed() < NOTICE_INTERVAL);
        if dropped == self.reported || is_recent {
            return;
        }
        tracing::warn!("{} log lines dropped: stderr was not read in time", dropped - self.reported);
        // If the report itself was dropped, repeat it later.
        if (self.dropped)() == dropped {
            self.reported = dropped;
            self.reported_at = Some(Instant::now());
        }
    }
}

impl<W: Write, D: Fn() -> u64> Write for Stderr<W, D> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out.write(bytes)
    }

    fn write_all(&mut self, line: &[u8]) -> io::Result<()> {
        self.out.write_all(line)?;
        self.report_dropped();
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
