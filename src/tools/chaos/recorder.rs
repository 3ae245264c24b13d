//! Appends records to the history file, and owns the run's clock.

use super::history::{Micros, Note, Record};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use storage::runtime::{Runtime, SystemRuntime};
use tokio::time::Instant;

pub(super) struct Recorder {
    started: Instant,
    pub(super) started_unix_ms: u64,
    /// Holds the error after a failed write, because a history with a gap could show a false violation.
    file: Mutex<io::Result<BufWriter<File>>>,
}

impl Recorder {
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let file = Mutex::new(Ok(BufWriter::new(File::create_new(path)?)));
        Ok(Self { started: Instant::now(), started_unix_ms: SystemRuntime.unix_ms(), file })
    }

    pub(super) fn now(&self) -> Micros {
        Micros::try_from(self.started.elapsed().as_micros()).unwrap_or(Micros::MAX)
    }

    pub(super) fn record(&self, record: &Record) {
        let line = serde_json::to_string(record);
        let mut file = lock(&self.file);
        if let Ok(writer) = &mut *file
            && let Err(error) = line.map_err(io::Error::from).and_then(|line| writeln!(writer, "{line}"))
        {
            *file = Err(error);
        }
    }

    pub(super) fn problem(&self, text: String) {
        self.record(&Record::Problem(Note { at: self.now(), text }));
    }

    /// Ends the history. Later records are dropped.
    pub(super) fn finish(&self) -> io::Result<()> {
        let mut file =
            std::mem::replace(&mut *lock(&self.file), Err(io::Error::other("the history has ended")))?;
        writeln!(file, "{}", serde_json::to_string(&Record::End(self.now()))?)?;
        file.flush()
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
