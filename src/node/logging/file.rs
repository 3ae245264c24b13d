//! Copies the node's output to `logFile`. It has a queue and a thread of its own, so that a slow disk holds up
//! neither the node nor stderr.

use super::rotating_file::RotatingFile;
use super::{EXIT_TIMEOUT, LogFormat, Stream, notice};
use crate::limits::{LOG_FILE_BYTES_MAX, QUEUED_LOG_LINES_MAX};
use crate::util::paths;
use parking_lot::{Condvar, Mutex};
use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use storage::marker::MARKER_FILE;

/// A file can exceed its limit by one batch.
const BATCH_LINES_MAX: usize = 64;

static QUEUE: Mutex<Queue> =
    Mutex::new(Queue { is_open: false, lines: Vec::new(), lost: 0, is_writing: false });
static CHANGED: Condvar = Condvar::new();

struct Queue {
    is_open: bool,
    lines: Vec<(Option<Stream>, String)>,
    /// Lines that are missing from the file, and that it does not mention yet.
    lost: usize,
    /// The thread has taken lines, and not finished with them.
    is_writing: bool,
}

/// Starts the thread. `umask` is the one that the process was started with.
pub(crate) fn start(path: &Path, data: &Path, umask: u32, format: LogFormat) {
    let duplicates = [
        (Stream::Stderr, io::stderr().as_fd().try_clone_to_owned()),
        (Stream::Stdout, io::stdout().as_fd().try_clone_to_owned()),
    ];
    let streams =
        duplicates.into_iter().filter_map(|(stream, file)| Some((stream, file.ok()?.into()))).collect();
    let file = RotatingFile { path: paths::absolute(path), bytes_max: LOG_FILE_BYTES_MAX, umask, streams };
    let data = data.to_owned();
    match std::thread::Builder::new().name("log file".to_owned()).spawn(move || run(&file, &data, format)) {
        Ok(_) => QUEUE.lock().is_open = true,
        Err(error) => warn(path, &error),
    }
}

/// Queues text that goes to `stream`, and ends with a line break. Does nothing without a log file.
pub(crate) fn copy(stream: Stream, text: &str) {
    let mut queue = QUEUE.lock();
    if queue.lines.len() >= QUEUED_LOG_LINES_MAX {
        queue.lost += 1;
    } else if queue.is_open {
        queue.lines.push((Some(stream), text.to_owned()));
        CHANGED.notify_all();
    }
}

/// Waits briefly for the last lines, before the process exits.
pub(crate) fn flush() {
    CHANGED.wait_while_for(
        &mut QUEUE.lock(),
        |queue| queue.is_writing || !queue.lines.is_empty(),
        EXIT_TIMEOUT,
    );
}

fn run(file: &RotatingFile, data: &Path, format: LogFormat) {
    // A new data directory must be empty until the node has its marker there. The next line follows that.
    let is_inside = resolved(&file.path).starts_with(resolved(data));
    while is_inside && data.join(MARKER_FILE).metadata().is_err() {
        CHANGED.wait_for(&mut QUEUE.lock(), EXIT_TIMEOUT);
    }
    let mut has_warned = false;
    loop {
        let mut queue = QUEUE.lock();
        queue.is_writing = false;
        CHANGED.notify_all();
        CHANGED.wait_while(&mut queue, |queue| queue.lines.is_empty());
        let count = queue.lines.len().min(BATCH_LINES_MAX);
        let mut batch: Vec<_> = queue.lines.drain(..count).collect();
        let lost = std::mem::take(&mut queue.lost);
        queue.is_writing = true;
        drop(queue);
        if lost > 0 {
            let text =
                format!("{lost} log lines are missing from this file: it could not be written in time");
            batch.insert(0, (None, notice(&text, format)));
        }
        if let Err(error) = file.append(&batch) {
            QUEUE.lock().lost += lost + count;
            // The warning is a line too, so one for each failure would never end.
            if !std::mem::replace(&mut has_warned, true) {
                warn(&file.path, &error);
            }
        }
    }
}

/// Follows the symlinks in the part of a path that exists.
fn resolved(path: &Path) -> PathBuf {
    let resolve = |start: &Path| Some(start.canonicalize().ok()?.join(path.strip_prefix(start).ok()?));
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.to_owned())
}

fn warn(path: &Path, error: &io::Error) {
    tracing::warn!(
        "cannot write the log file {}: {error}; the log still goes to stderr. Set logFile to another path, or to nothing",
        path.display()
    );
}
