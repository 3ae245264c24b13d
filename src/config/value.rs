//! Reads the text of a value, wherever it comes from: a file, a variable, `-D`, or the `settings` command.

use crate::text;
use storage::settings::Settings;

/// A value, and a warning if Java would read its text differently or the text is ambiguous.
pub(crate) type Parsed<T> = (T, Option<String>);

/// What a value can contain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    Boolean,
    /// A number, a keyword or addresses. Quotes and comments cannot be part of it.
    Strict,
    /// A path, a name or a secret. Every character counts.
    FreeForm,
}

/// Parses the value of `key`. A warning never shows a free-form value, which may be a secret.
pub(super) fn parse<T>(
    key: &str,
    text: &str,
    syntax: Syntax,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Parsed<T>, String> {
    if syntax == Syntax::FreeForm {
        return Ok((parse(text)?, free_form_warning(key, text)));
    }
    let text = text::trim(text);
    let mut meant = text::undecorated(text).to_owned();
    if meant.is_empty() && !text.is_empty() {
        // An empty `writeNetworks` allows everyone, so a value that is commented out must not count as empty.
        return Err(format!("{key} has only a comment or quotes; give it a value, or remove it"));
    }
    if syntax == Syntax::Boolean {
        meant = text::boolean(&meant).map_or(meant, |value| value.to_string());
    }
    let warning = (!meant.eq_ignore_ascii_case(text))
        .then(|| format!("{key}={text} is read as {key}={meant}; write that instead"));
    Ok((parse(&meant)?, warning))
}

pub(super) fn free_form_warning(key: &str, text: &str) -> Option<String> {
    text::oddity(text)
        .map(|oddity| format!("the value of {key} includes {oddity}; correct it if that is unintended"))
}

/// Parses the value of a replicated setting into the text that a node shows for it.
///
/// # Errors
/// The value is invalid, or `key` is not a replicated setting. A node would not refuse either, as in Java.
pub(crate) fn parse_replicated(key: &str, text: &str) -> Result<Parsed<String>, String> {
    let Some(default) = Settings::default().properties().remove(key) else {
        return Err(format!("{key} is not a cluster setting (`raft-namesrv docs settings` lists them)"));
    };
    let (syntax, expected) = match default.as_str() {
        "true" | "false" => (Syntax::Boolean, "true or false"),
        number if number.parse::<i64>().is_ok() => (Syntax::Strict, "a number in its range"),
        _ => (Syntax::FreeForm, "valid"),
    };
    parse(key, text, syntax, |meant| {
        let number = meant.parse::<i64>().ok().filter(|_| syntax == Syntax::Strict);
        let meant = number.map_or_else(|| meant.to_owned(), |number| number.to_string());
        let (settings, _) = Settings::default().updated(&[(key.into(), meant.as_str().into())]);
        let stored = settings.properties().remove(key).filter(|stored| *stored == meant);
        stored.ok_or_else(|| format!("{key}={text} is not {expected}"))
    })
}
