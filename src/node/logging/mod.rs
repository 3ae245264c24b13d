//! Logging to stderr. It never blocks the node: lines go through a bounded queue to a dedicated thread, and
//! are dropped and counted when the queue is full. [`mod@file`] gets a copy. The CLI does not use this module for its
//! output.

pub(crate) mod file;
mod rotating_file;
mod stderr;
#[cfg(test)]
mod tests;

use crate::limits::{LOG_LINE_BYTES_MAX, QUEUED_LOG_LINES_MAX};
use crate::node::recent_log::{DROPPED, RECENT, dropped_lines};
use crate::util::printable::{Keep, printable, printable_json};
use std::borrow::Cow;
use std::io::{self, Write};
use std::panic;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;
use stderr::Stderr;
use tracing::Level;
use tracing::level_filters::LevelFilter;
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

/// The environment variable that sets the log level.
pub(crate) const LOG_VARIABLE: &str = "RAFT_NAMESRV_LOG";

/// How long the process waits for a blocked stderr or log file when it exits.
const EXIT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// openraft logs the same line for every message that a dead member fails to receive, and logs errors as its
/// own tasks shut down one by one. The node reports the important events itself: an unreachable member, a new
/// leader, and the exit of openraft's core with its reason.
const OPENRAFT: &str = "openraft=off";

/// The crates that can be named in a filter.
const CRATES: [&str; 5] = ["raft_namesrv", "raft", "storage", "openraft", "sled"];

/// The id of this node, added to every line; 0 in a command.
static NODE: AtomicU64 = AtomicU64::new(0);

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON document per line.
    Json,
}

/// Where a line goes besides the log file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stream {
    Stdout,
    Stderr,
}

/// Keeps logging alive. Dropping it flushes the queued lines, with a timeout in case stderr is blocked.
#[must_use]
pub(crate) struct Logging(Option<WorkerGuard>);

/// Starts logging at the level set by `RAFT_NAMESRV_LOG`, or at info level by default.
///
/// # Errors
/// The variable is invalid.
pub(crate) fn start(format: LogFormat, node_id: u64) -> Result<Logging, String> {
    set_node(node_id);
    let filter = given_filter()?;
    let (lines, guard) = NonBlockingBuilder::default()
        .buffered_lines_limit(QUEUED_LOG_LINES_MAX)
        .lossy(true)
        .thread_name("log")
        .finish(Stderr::new(io::stderr(), dropped_lines));
    // Logging is started only once per process.
    let dropped = lines.error_counter();
    let _ = DROPPED.set(Box::new(move || dropped.dropped_lines() as u64));
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(LineQueue { format, lines });
    match format {
        LogFormat::Text => log.with_ansi(false).init(),
        LogFormat::Json => log.json().init(),
    }
    // The default panic hook would block on stderr.
    panic::set_hook(Box::new(|panic| tracing::error!("{panic}")));
    storage::snapshots::sled_store::mute_guarded_panics();
    Ok(Logging(Some(guard)))
}

/// Changes the id in the log's lines, as a node needs that takes a new one.
pub(crate) fn set_node(id: u64) {
    NODE.store(id, Ordering::Relaxed);
}

/// Returns the filter that `RAFT_NAMESRV_LOG` asks for.
pub(crate) fn given_filter() -> Result<EnvFilter, String> {
    filter(&std::env::var_os(LOG_VARIABLE).unwrap_or_default().to_string_lossy())
}

/// Builds the log filter. The default level is info, and openraft is silent unless it is named explicitly.
///
/// `EnvFilter` treats any unknown word as a module name, so without validation a mistyped level would silence
/// the node.
fn filter(spec: &str) -> Result<EnvFilter, String> {
    let invalid = |why: String| {
        format!(
            "invalid {LOG_VARIABLE}: {why}; use off, error, warn, info, debug or trace, or a list like info,raft::monitor=debug"
        )
    };
    let mut directives = vec![OPENRAFT.to_owned(), "info".to_owned()];
    for directive in spec.split(',').map(str::trim).filter(|directive| !directive.is_empty()) {
        let (module, level) =
            directive.split_once('=').map_or((None, directive), |(module, level)| (Some(module), level));
        if level.is_empty() || level.parse::<LevelFilter>().is_err() {
            return Err(invalid(format!("'{level}' is not a level")));
        }
        if let Some(name) =
            module.and_then(|module| module.split("::").next()).filter(|name| !CRATES.contains(name))
        {
            return Err(invalid(format!("'{name}' is not one of {}", CRATES.join(", "))));
        }
        directives.push(directive.to_owned());
    }
    EnvFilter::try_new(directives.join(",")).map_err(|error| invalid(error.to_string()))
}

/// Formats a message as a JSON log line, for output that must appear regardless of the log level.
pub(crate) fn json_line(level: Level, message: &str) -> String {
    let event = serde_json::json!({"timestamp": timestamp(), "level": level.as_str(), "fields": {"message": message}});
    printable_json(&with_node(&event.to_string(), LogFormat::Json)).into_owned()
}

/// Formats a warning that is for one destination only.
fn notice(message: &str, format: LogFormat) -> String {
    match format {
        LogFormat::Text => line(&format!("{}  WARN {message}", timestamp()), format),
        LogFormat::Json => json_line(Level::WARN, message) + "\n",
    }
}

fn timestamp() -> String {
    let mut timestamp = String::new();
    // Writing to a `String` cannot fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
    timestamp
}

/// Adds the node id to a line. A span would cover only the tasks and threads that enter it.
fn with_node(event: &str, format: LogFormat) -> Cow<'_, str> {
    match (NODE.load(Ordering::Relaxed), format) {
        (0, _) => event.into(),
        (id, LogFormat::Text) => event.replacen(' ', &format!(" node={id} "), 1).into(),
        (id, LogFormat::Json) => event.replacen('{', &format!("{{\"node\":{id},"), 1).into(),
    }
}

/// Runs `work`, which may block on a terminal or a pipe, and stops waiting for it after [`EXIT_TIMEOUT`].
pub(crate) fn briefly<F: FnOnce() + Send + 'static>(work: F) {
    let (sender, given) = channel::<F>();
    let (done, finished) = channel();
    // The receiver is gone if the timeout has expired.
    let thread = std::thread::Builder::new().spawn(move || done.send(given.recv().map(|work| work())));
    if thread.is_err() {
        return work();
    }
    let _ = sender.send(work);
    let _ = finished.recv_timeout(EXIT_TIMEOUT);
}

impl Drop for Logging {
    fn drop(&mut self) {
        let guard = self.0.take();
        // The guard's own timeouts are ineffective when stdout is the same pipe.
        briefly(move || drop(guard));
    }
}

/// Enqueues each event as a single line.
struct LineQueue {
    format: LogFormat,
    lines: NonBlocking,
}

/// The writer for a single event.
struct EventWriter<'a>(&'a LineQueue);

impl<'a> MakeWriter<'a> for LineQueue {
    type Writer = EventWriter<'a>;

    fn make_writer(&'a self) -> EventWriter<'a> {
        EventWriter(self)
    }
}

impl Write for EventWriter<'_> {
    /// The formatter writes an event in one call.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let line = line(&String::from_utf8_lossy(event), self.0.format);
        RECENT.add(&line);
        file::copy(Stream::Stderr, &line);
        self.0.lines.clone().write_all(line.as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Formats an event as a single line of bounded length, with terminal control characters escaped.
fn line(event: &str, format: LogFormat) -> String {
    let event = &*with_node(event.trim_end_matches('\n'), format);
    let bytes = event.len();
    let line = match format {
        LogFormat::Text if bytes > LOG_LINE_BYTES_MAX => {
            let cut = event.get(..event.floor_char_boundary(LOG_LINE_BYTES_MAX)).unwrap_or_default();
            Cow::Owned(format!("{} … ({bytes} bytes)", printable(cut, Keep::Nothing)))
        }
        LogFormat::Text => printable(event, Keep::Nothing),
        // Truncated JSON would be invalid.
        LogFormat::Json if bytes > LOG_LINE_BYTES_MAX => {
            Cow::Owned(json_line(Level::WARN, &format!("omitted a log line of {bytes} bytes")))
        }
        LogFormat::Json => printable_json(event),
    };
    format!("{line}\n")
}
