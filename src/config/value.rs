//! Parses setting values from any source: a file, an environment variable, `-D`, or the `settings` command.

use crate::namesrv::handlers::settings::only_by_command;
use crate::util::{paths, text};
use std::path::{Path, PathBuf};
use storage::access::ACCESS_SETTINGS;
use storage::settings::{Form, ReplicatedSetting};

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
    /// Like `FreeForm`, but the home directory is expanded.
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
        Syntax::Path => {
            let (path, warning) = parse_path(key, text.as_ref())?;
            return Ok((parse(&path.to_string_lossy())?, warning));
        }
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

pub(super) fn parse_path(key: &str, path: &Path) -> Result<Parsed<PathBuf>, String> {
    let (expanded, warning) = paths::expand(key, path)?;
    Ok((expanded, free_form_warning(key, &path.to_string_lossy()).or(warning)))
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
    if ACCESS_SETTINGS.contains(&key) {
        return Err(only_by_command(key));
    }
    let Some(&ReplicatedSetting { form, .. }) = ReplicatedSetting::named(key) else {
        return Err(format!("{key} is not a cluster setting (`raft-namesrv docs settings` lists them)"));
    };
    let (syntax, expected) = match form {
        Form::Boolean => (Syntax::Boolean, "true or false"),
        Form::Integer | Form::Seconds | Form::Long => (Syntax::Strict, "a number in the allowed range"),
        Form::Text => (Syntax::FreeForm, "valid"),
    };
    parse(key, text, syntax, |normalized| {
        // Java would read any other word as false.
        let stored =
            form.canonical(normalized).filter(|stored| form != Form::Boolean || stored == normalized);
        stored.ok_or_else(|| format!("{key}={text} is not {expected}"))
    })
}

#[cfg(test)]
mod tests {
    use crate::config::setting::Form;
    use crate::config::{Config, PropertiesFile, settings};

    fn read(key: &str, path: &str) -> Result<(String, Vec<String>), String> {
        let mut file = PropertiesFile::default();
        file.put(key, path, "test".to_owned());
        let config = Config::new(file)?;
        let (_, shown) = config.shown().into_iter().find(|(shown, _)| *shown == key).unwrap();
        Ok((shown, config.warnings))
    }

    #[test]
    fn every_path_expands_the_home_directory_and_refuses_other_variables() {
        let is_path =
            |form| matches!(form, Form::Text(text) if text.contains("file") || text.contains("directory"));
        let keys: Vec<_> =
            settings().filter(|setting| is_path(setting.form)).map(|setting| setting.key).collect();
        assert!(keys.contains(&"dataDirectory") && keys.contains(&"tls.server.keyPath"), "{keys:?}");
        let (home, dir) = (std::env::home_dir().unwrap(), tempfile::tempdir().unwrap());
        let literal = dir.path().join("$(POD_NAME)").display().to_string();
        std::fs::create_dir(&literal).unwrap();
        for key in keys {
            for (path, rest) in [("~/x", "x"), ("${user.home}/x", "x"), ("~/~x", "~x")] {
                assert_eq!(read(key, path), Ok((home.join(rest).display().to_string(), Vec::new())));
            }
            for path in ["~mq/x", "$HOME/x", "~/${app}", "/data/$(POD_NAME)", "/x/${user.home}"] {
                assert!(read(key, path).unwrap_err().contains("write the full path"), "{key}={path}");
            }
            for path in ["/x/~y", "x~", "/share$/x", "/price$5"] {
                assert_eq!(read(key, path), Ok((path.to_owned(), Vec::new())));
            }
            let (kept, warnings) = read(key, &literal).unwrap();
            assert!(kept == literal && warnings[0].contains("not expanded"), "{key}: {warnings:?}");
        }
        let flag = PropertiesFile { data: Some("~/x".into()), ..PropertiesFile::default() };
        assert_eq!(Config::new(flag).unwrap().node.data, home.join("x"));
    }

    #[test]
    fn tls_file_is_read_from_the_home_directory() {
        let mut file = PropertiesFile::default();
        file.put("tls.config.file", "~/no such file", "test".to_owned());
        let expected = std::env::home_dir().unwrap().join("no such file");
        assert!(file.take_tls_file().unwrap_err().contains(expected.to_str().unwrap()));
    }
}
