//! What commands print: tables for people, JSON for scripts. A closed pipe ends a command quietly, with exit code 0.

use super::Failure;
use crate::util::printable::{Keep, printable, printable_json};
use comfy_table::{ContentArrangement, Table, presets};
use serde::Serialize;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether stdout has its JSON document.
static HAS_DOCUMENT: AtomicBool = AtomicBool::new(false);

/// How the result of a command is shown.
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
/// The pipe is closed or the disk is full.
pub(crate) fn line(text: &str) -> io::Result<()> {
    write(&printable(text, Keep::Nothing))
}

/// Writes a text of several lines to stdout.
///
/// # Errors
/// The pipe is closed or the disk is full.
pub(crate) fn text(text: &str) -> io::Result<()> {
    write(&printable(text, Keep::LineBreaks))
}

/// Writes a list to stdout, each item a line of its own.
///
/// # Errors
/// The pipe is closed or the disk is full.
pub(crate) fn lines(items: &[String]) -> io::Result<()> {
    let lines: Vec<_> = items.iter().map(|item| printable(item, Keep::Nothing)).collect();
    write(&lines.join("\n"))
}

fn write(text: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    out.write_all(b"\n")?;
    out.flush()
}

/// Writes a JSON document, indented.
///
/// # Errors
/// The pipe is closed or the disk is full.
pub(crate) fn json<T: Serialize>(value: &T) -> io::Result<()> {
    HAS_DOCUMENT.store(true, Ordering::Relaxed);
    write(&printable_json(&serde_json::to_string_pretty(value)?))
}

/// Writes one of many JSON documents, as a line.
///
/// # Errors
/// The pipe is closed or the disk is full.
pub(crate) fn json_line<T: Serialize>(value: &T) -> io::Result<()> {
    write(&printable_json(&serde_json::to_string(value)?))
}

/// With `--json` a failure is a document too, unless the command has printed one. The flag is looked for here, since the
/// failure may be that the command line does not parse.
pub(crate) fn failure_as_json(failure: &Failure) {
    let is_wanted = std::env::args_os().take_while(|word| word != "--").any(|word| word == "--json");
    if is_wanted && !HAS_DOCUMENT.load(Ordering::Relaxed) {
        let document = serde_json::json!({
            "error": failure.message,
            "code": failure.code(),
            "advice": failure.advice(),
            "exitCode": failure.exit_code,
        });
        drop(write(&printable_json(&document.to_string())));
    }
}

/// Writes a line to stderr about something that does not end the command.
pub(crate) fn warning(text: &str) {
    drop(writeln!(io::stderr(), "raft-namesrv: {}", printable(text, Keep::Nothing)));
}

/// Quotes a word of a printed command, unless a shell reads it as it is.
pub(crate) fn shell_word(word: &str) -> String {
    let is_plain = word.chars().all(|c| c.is_alphanumeric() || "-_=/.,:+@%".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', "'\\''")) }
}

/// Writes a table without frames: header, then rows.
///
/// # Errors
/// The pipe is closed or the disk is full.
pub(crate) fn table<const N: usize>(header: [&str; N], rows: Vec<[String; N]>) -> io::Result<()> {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(header);
    for row in rows {
        table.add_row(row.iter().map(|cell| printable(cell, Keep::Nothing)));
    }
    let text = table.to_string();
    let trimmed: Vec<&str> = text.lines().map(str::trim_end).collect();
    write(&trimmed.join("\n"))
}
