//! Parses setting values from any source: a file, an environment variable, `-D`, or the `settings` command.

use crate::util::{paths, text};
use storage::settings::Settings;

/// A value, with a warning if the input is ambiguous or Java would interpret it differently.
pub(crate) type Parsed<T> = (T, Option<String>);

/// Determines how a value is normalized before parsing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    Boolean,
    /// A number, a keyword or addresses. Quotes and comments cannot be part of it.
    Strict,
    /// A name or a secret. Every character is significant.
    FreeForm,
    /// Like `FreeForm`, but it may look like something that a shell or Java would expand.
    Path,
}

/// Parses the value of `key`. Warnings never include a `FreeForm` value, which may be a secret.
pub(super) fn parse<T>(
    key: &str,
    text: &str,
    syntax: Syntax,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Parsed<T>, String> {
    match syntax {
        Syntax::FreeForm => return Ok((parse(text)?, free_form_warning(key, text))),
        Syntax::Path => return Ok((parse(text)?, path_warning(key, text))),
        Syntax::Boolean | Syntax::Strict => {}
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

/// Expanding a path would move the files that earlier releases have put there, so it only gets a warning.
pub(super) fn path_warning(key: &str, path: &str) -> Option<String> {
    let is_variable = |rest: &str| rest.starts_with(|c: char| c.is_ascii_alphabetic() || "{(_".contains(c));
    let is_misread = path.starts_with('~') || path.split('$').skip(1).any(is_variable);
    free_form_warning(key, path).or_else(|| {
        is_misread.then(|| {
            format!(
                "~ and variables are not expanded in {key}, so it means {}; move any files that are there, and \
                 write the full path",
                paths::absolute(path.as_ref()).display()
            )
        })
    })
}

fn free_form_warning(key: &str, text: &str) -> Option<String> {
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

#[cfg(test)]
mod tests {
    use crate::node::config::setting::Form;
    use crate::node::config::{Config, Flags, PropertiesFile, settings};

    fn warns(key: &str, path: &str) -> bool {
        let mut file = PropertiesFile::default();
        file.put(key, path, "test".to_owned());
        let config = Config::new(Flags::default(), file).unwrap();
        assert!(config.shown().contains(&(key, path.to_owned())), "{key} was changed");
        config.warnings.iter().any(|warning| warning.contains("not expanded") && warning.contains(path))
    }

    #[test]
    fn every_path_that_looks_expandable_stays_and_gets_a_warning() {
        let is_path =
            |form| matches!(form, Form::Text(text) if text.contains("file") || text.contains("directory"));
        let keys: Vec<_> =
            settings().filter(|setting| is_path(setting.form)).map(|setting| setting.key).collect();
        assert!(keys.contains(&"dataDirectory") && keys.contains(&"tls.server.keyPath"), "{keys:?}");
        for key in keys {
            for path in ["~", "~/x", "~mq/x", "${user.home}/x", "$HOME/x", "/data/$(POD_NAME)"] {
                assert!(warns(key, path), "{key}={path}");
            }
            for path in ["/x/~y", "x~", "/share$/x", "/price$5"] {
                assert!(!warns(key, path), "{key}={path}");
            }
        }
        let flags = Flags { data: Some("~/x".into()), ..Flags::default() };
        assert!(Config::new(flags, PropertiesFile::default()).unwrap().warnings[0].contains("not expanded"));
    }

    #[test]
    fn unreadable_tls_file_is_explained() {
        let mut file = PropertiesFile::default();
        file.put("tls.config.file", "~/tls.properties", "test".to_owned());
        assert!(file.take_tls_file().unwrap_err().contains("not expanded"));
    }
}
