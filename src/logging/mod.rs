//! The log of a node, on stderr. Logging never blocks the node: lines wait in a bounded queue for a thread of their own,
//! and a line that finds no room is dropped and counted. The CLI writes its results without this module.

mod stderr;
#[cfg(test)]
mod tests;

use crate::printable::{Keep, printable, printable_json};
use crate::recent_log::{DROPPED, RECENT, dropped_lines};
use std::borrow::Cow;
use std::io::{self, Write};
use std::panic;
use std::sync::OnceLock;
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

/// The environment variable that says how much is logged.
pub(crate) const LOG_VARIABLE: &str = "RAFT_NAMESRV_LOG";

/// Lines that wait for stderr: with the next limit 32 MiB at most.
const LINES_MAX: usize = 2_048;
/// A longer line is cut.
const LINE_BYTES_MAX: usize = 16 << 10;
/// How long the end of the process waits for a stderr that takes nothing.
const END_MAX: Duration = Duration::from_millis(1_500);

/// openraft repeats the same line for each message that a dead member does not take, and calls it an error that its own
/// parts end one after the other. The node itself says what matters of this: a member that is not reached, a leader, the
/// end of openraft's core with the reason.
const OPENRAFT: &str = "openraft=off";

/// The crates that log.
const CRATES: [&str; 5] = ["raft_namesrv", "raft", "storage", "openraft", "sled"];

/// The node that this process is.
static NODE: OnceLock<u64> = OnceLock::new();

/// How a line looks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum LogFormat {
    /// For people.
    Text,
    /// One JSON document per line.
    Json,
}

/// The log of this process. When this is dropped, what waits is written, as far as stderr takes it in time.
#[must_use]
pub(crate) struct Logging(Option<WorkerGuard>);

/// Starts to log what `RAFT_NAMESRV_LOG` asks for; by default all but details.
///
/// # Errors
/// The variable cannot be understood.
pub(crate) fn start(format: LogFormat, node_id: u64) -> Result<Logging, String> {
    NODE.get_or_init(|| node_id);
    let filter = filter(&std::env::var_os(LOG_VARIABLE).unwrap_or_default().to_string_lossy())?;
    let (lines, guard) = NonBlockingBuilder::default()
        .buffered_lines_limit(LINES_MAX)
        .lossy(true)
        .thread_name("log")
        .finish(Stderr::new(io::stderr(), dropped_lines));
    // A process starts its log once.
    let dropped = lines.error_counter();
    let _ = DROPPED.set(Box::new(move || dropped.dropped_lines() as u64));
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(Lines { format, lines });
    match format {
        LogFormat::Text => log.with_ansi(false).init(),
        LogFormat::Json => log.json().init(),
    }
    // The hook of the standard library would wait for stderr.
    panic::set_hook(Box::new(|panic| tracing::error!("{panic}")));
    Ok(Logging(Some(guard)))
}

/// What to log: info, unless the text says otherwise; openraft speaks only when the text names it.
///
/// The library takes any word for the name of a module, so a mistyped level would silence the node.
fn filter(asked: &str) -> Result<EnvFilter, String> {
    let wrong = |why: String| {
        format!(
            "set {LOG_VARIABLE} to off, error, warn, info, debug or trace, or to a list like info,raft::leader=debug: {why}"
        )
    };
    let mut directives = vec![OPENRAFT, "info"];
    for directive in asked.split(',').map(str::trim).filter(|directive| !directive.is_empty()) {
        let (module, level) =
            directive.split_once('=').map_or((None, directive), |(module, level)| (Some(module), level));
        if level.is_empty() || level.parse::<LevelFilter>().is_err() {
            return Err(wrong(format!("'{level}' is not a level")));
        }
        if let Some(name) =
            module.and_then(|module| module.split("::").next()).filter(|name| !CRATES.contains(name))
        {
            return Err(wrong(format!("'{name}' is none of {}", CRATES.join(", "))));
        }
        directives.push(directive);
    }
    EnvFilter::try_new(directives.join(",")).map_err(|error| wrong(error.to_string()))
}

/// A message in the form of the JSON lines, for what must be said whatever the level is.
pub(crate) fn json_line(level: Level, message: &str) -> String {
    let mut timestamp = String::new();
    // A string takes every write.
    let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
    let event =
        serde_json::json!({"timestamp": timestamp, "level": level.as_str(), "fields": {"message": message}});
    printable_json(&with_node(&event.to_string(), LogFormat::Json)).into_owned()
}

/// Adds the node id. A span would do that only for the tasks and threads that enter it.
fn with_node(event: &str, format: LogFormat) -> Cow<'_, str> {
    match (NODE.get(), format) {
        (None, _) => event.into(),
        (Some(id), LogFormat::Text) => event.replacen(' ', &format!(" node={id} "), 1).into(),
        (Some(id), LogFormat::Json) => event.replacen('{', &format!("{{\"node\":{id},"), 1).into(),
    }
}

/// Runs something that may wait for a terminal or a pipe, and goes on without its end after a while.
pub(crate) fn briefly(work: impl FnOnce() + Send + 'static) {
    let (done, ended) = channel();
    std::thread::spawn(move || {
        work();
        // After the time limit there is no receiver any more.
        let _ = done.send(());
    });
    let _ = ended.recv_timeout(END_MAX);
}

impl Drop for Logging {
    fn drop(&mut self) {
        let guard = self.0.take();
        // Its own time limits do not hold when stdout is the same pipe.
        briefly(move || drop(guard));
    }
}

/// Gives each event to the queue, as one line.
struct Lines {
    format: LogFormat,
    lines: NonBlocking,
}

/// Takes one event.
struct Line<'a>(&'a Lines);

impl<'a> MakeWriter<'a> for Lines {
    type Writer = Line<'a>;

    fn make_writer(&'a self) -> Line<'a> {
        Line(self)
    }
}

impl Write for Line<'_> {
    /// The formatter writes an event in one call.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let line = line(&String::from_utf8_lossy(event), self.0.format);
        RECENT.add(&line);
        self.0.lines.clone().write_all(line.as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// An event as one line of limited length, without anything that a terminal would obey.
fn line(event: &str, format: LogFormat) -> String {
    let event = &*with_node(event.trim_end_matches('\n'), format);
    let bytes = event.len();
    let line = match format {
        LogFormat::Text if bytes > LINE_BYTES_MAX => {
            let cut = event.get(..event.floor_char_boundary(LINE_BYTES_MAX)).unwrap_or_default();
            Cow::Owned(format!("{} … ({bytes} bytes)", printable(cut, Keep::Nothing)))
        }
        LogFormat::Text => printable(event, Keep::Nothing),
        // A part of a document is none.
        LogFormat::Json if bytes > LINE_BYTES_MAX => {
            Cow::Owned(json_line(Level::WARN, &format!("a line of {bytes} bytes is left out")))
        }
        LogFormat::Json => printable_json(event),
    };
    format!("{line}\n")
}
