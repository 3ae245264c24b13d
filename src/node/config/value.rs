//! Parses setting values from any source: a file, an environment variable, `-D`, or the `settings` command.

use crate::util::text;
use storage::settings::Settings;

/// A value, with a warning if the input is ambiguous or Java would interpret it differently.
pub(crate) type Parsed<T> = (T, Option<String>);

/// Determines how a value is normalized before parsing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    Boolean,
    /// A number, a keyword or addresses. Quotes and comments cannot be part of it.
    Strict,
    /// A path, a name or a secret. Every character is significant.
    FreeForm,
}

/// Parses the value of `key`. Warnings never include a free-form value, which may be a secret.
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
    let mut normalized = text::undecorated(text).to_owned();
    if normalized.is_empty() && !text.is_empty() {
        // An empty `writeNetworks` allows everyone, so a commented-out value must not be treated as empty.
        return Err(format!("{key} has only a comment or quotes; give it a value, or remove it"));
    }
    if syntax == Syntax::Boolean {
        normalized = text::boolean(&normalized).map_or(normalized, |value| value.to_string());
    }
    let warning = (!normalized.eq_ignore_ascii_case(text))
        .then(|| format!("{key}={text} is read as {key}={normalized}; write that instead"));
    Ok((parse(&normalized)?, warning))
}

pub(super) fn free_form_warning(key: &str, text: &str) -> Option<String> {
    text::suspicious_content(text)
        .map(|content| format!("the value of {key} includes {content}; correct it if that is unintended"))
}

/// Parses the value of a replicated setting and returns it in canonical form.
///
/// # Errors
/// The value is invalid, or `key` is not a replicated setting. A node itself rejects neither, as in Java.
pub(crate) fn parse_replicated(key: &str, text: &str) -> Result<Parsed<String>, String> {
    let Some(default) = Settings::default().properties().remove(key) else {
        return Err(format!("{key} is not a cluster setting (`raft-namesrv docs settings` lists them)"));
    };
    let (syntax, expected) = match default.as_str() {
        "true" | "false" => (Syntax::Boolean, "true or false"),
        number if number.parse::<i64>().is_ok() => (Syntax::Strict, "a number in the allowed range"),
        _ => (Syntax::FreeForm, "valid"),
    };
    parse(key, text, syntax, |normalized| {
        let number = normalized.parse::<i64>().ok().filter(|_| syntax == Syntax::Strict);
        let normalized = number.map_or_else(|| normalized.to_owned(), |number| number.to_string());
        let (settings, _) = Settings::default().updated(&[(key.into(), normalized.as_str().into())]);
        let stored = settings.properties().remove(key).filter(|stored| *stored == normalized);
        stored.ok_or_else(|| format!("{key}={text} is not {expected}"))
    })
}
