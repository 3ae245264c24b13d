//! Command output, as tables or JSON. If the reader leaves, a command goes on without output, so that it waits
//! and exits as it would have.

use super::{Failure, changes};
use crate::util::printable::{Keep, distinct, printable, printable_json};
use comfy_table::{ContentArrangement, Table, presets};
use serde::Serialize;
use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether a JSON document has been written to stdout.
static HAS_DOCUMENT: AtomicBool = AtomicBool::new(false);
static ENDS_WITH_READER: AtomicBool = AtomicBool::new(false);

/// A command's output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// A table or sentences.
    Text,
    /// One JSON document.
    Json,
}

/// Writes a line to stdout.
///
/// # Errors
/// Fails if the disk is full.
pub(crate) fn line(text: &str) -> io::Result<()> {
    write(&printable(text, Keep::Nothing))
}

/// Writes multi-line text to stdout.
///
/// # Errors
/// Fails if the disk is full.
pub(crate) fn text(text: &str) -> io::Result<()> {
    write(&printable(text, Keep::LineBreaks))
}

/// Writes a list to stdout, one item per line.
///
/// # Errors
/// Fails if the disk is full.
pub(crate) fn lines(items: &[String]) -> io::Result<()> {
    let lines: Vec<_> = items.iter().map(|item| printable(item, Keep::Nothing)).collect();
    write(&lines.join("\n"))
}

/// For a command that has no verdict and no end of its own: a write to a closed pipe fails, which is exit code 0.
pub(crate) fn end_with_reader() {
    ENDS_WITH_READER.store(true, Ordering::Relaxed);
}

fn write(text: &str) -> io::Result<()> {
    bytes(&[text.as_bytes(), b"\n"])
}

/// Writes to stdout unchanged.
///
/// # Errors
/// Fails if the disk is full.
pub(crate) fn bytes(parts: &[&[u8]]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    match parts.iter().try_for_each(|part| out.write_all(part)).and_then(|()| out.flush()) {
        Err(error)
            if error.kind() == io::ErrorKind::BrokenPipe && !ENDS_WITH_READER.load(Ordering::Relaxed) =>
        {
            Ok(())
        }
        written => written,
    }
}

/// Writes a pretty-printed JSON document. After a change, an object gets the field `changed`, unless it has one.
///
/// # Errors
/// Fails if the disk is full.
pub(crate) fn json<T: Serialize>(value: &T) -> io::Result<()> {
    HAS_DOCUMENT.store(true, Ordering::Relaxed);
    let lacks_field =
        || serde_json::json!(value).as_object().is_some_and(|fields| !fields.contains_key("changed"));
    let text = match changes::so_far().filter(|_| lacks_field()) {
        Some(changed) => serde_json::to_string_pretty(&WithChanged { value, changed })?,
        None => serde_json::to_string_pretty(value)?,
    };
    write(&printable_json(&text))
}

#[derive(Serialize)]
struct WithChanged<'a, T> {
    #[serde(flatten)]
    value: &'a T,
    changed: bool,
}

/// Ends a command that has succeeded. No other message on stderr has this word, because scripts look for it.
pub(crate) fn say_if_unchanged() {
    if changes::so_far() == Some(false) {
        warning("unchanged");
    }
}

/// Writes a JSON document on a single line, for streaming output.
///
/// # Errors
/// Fails if the disk is full.
pub(crate) fn json_line<T: Serialize>(value: &T) -> io::Result<()> {
    write(&printable_json(&serde_json::to_string(value)?))
}

/// With `--json`, prints a failure as a document, unless the command has already printed one. Scans the raw
/// arguments for the flag, because the failure may be a parse error.
pub(crate) fn failure_as_json(failure: &Failure) {
    let is_wanted = std::env::args_os().take_while(|word| word != "--").any(|word| word == "--json");
    if is_wanted && !HAS_DOCUMENT.load(Ordering::Relaxed) {
        drop(write(&printable_json(&failure_document(failure).to_string())));
    }
}

/// Returns the JSON form of a failure.
pub(crate) fn failure_document(failure: &Failure) -> serde_json::Value {
    serde_json::json!({
        "error": failure.message,
        "code": failure.code(),
        "advice": failure.advice(),
        "exitCode": failure.exit_code,
    })
}

/// Clears the terminal. Writes an empty line if stdout is not one.
///
/// # Errors
/// Fails if the disk is full.
pub(crate) fn new_screen() -> io::Result<()> {
    const HOME_AND_ERASE: &[u8] = b"\x1b[H\x1b[J";
    if io::stdout().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb") {
        return bytes(&[HOME_AND_ERASE]);
    }
    write("")
}

/// Writes a warning to stderr.
pub(crate) fn warning(text: &str) {
    drop(writeln!(io::stderr(), "raft-namesrv: {}", printable(text, Keep::Nothing)));
}

/// Whether stdout and stderr lead to the same terminal, pipe or file, so that one reader sees both.
pub(crate) fn streams_are_merged() -> bool {
    match (rustix::fs::fstat(io::stdout()), rustix::fs::fstat(io::stderr())) {
        (Ok(out), Ok(err)) => (out.st_dev, out.st_ino) == (err.st_dev, err.st_ino),
        _ => false,
    }
}

/// Writes a borderless table.
///
/// # Errors
/// Fails if the disk is full.
pub(crate) fn table<const N: usize>(header: [&str; N], rows: Vec<[String; N]>) -> io::Result<()> {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(header);
    for row in rows {
        table.add_row(row.iter().map(|cell| printable(&distinct(cell), Keep::Nothing).into_owned()));
    }
    let text = table.to_string();
    let trimmed: Vec<&str> = text.lines().map(str::trim_end).collect();
    write(&trimmed.join("\n"))
}
