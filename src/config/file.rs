//! The properties file: Java's keys, and our own for what has no Java name.

use super::table::ALIASES;
use crate::protocol::properties;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const JAVA_TLS_FILE: &str = "/etc/rocketmq/tls.properties";

/// The properties of a file. Each is taken out once; those that are left at the end are not settings of a node.
#[derive(Debug, Default)]
pub struct PropertiesFile {
    path: PathBuf,
    properties: BTreeMap<String, String>,
    /// By key: what gave its value instead of the file.
    sources: BTreeMap<String, String>,
    /// The entries of [`ALIASES`] that any source used.
    used_aliases: BTreeSet<(&'static str, &'static str)>,
}

impl PropertiesFile {
    /// Reads a file.
    ///
    /// # Errors
    /// The file cannot be read, or is not in Java's properties format.
    pub fn read(path: &Path) -> Result<Self, String> {
        let text =
            std::fs::read(path).map_err(|e| format!("cannot read settings from {}: {e}", path.display()))?;
        Self::parse(path, &text)
    }

    pub(super) fn parse(path: &Path, text: &[u8]) -> Result<Self, String> {
        let properties = properties::parse(text)
            .map_err(|_| format!("{} is no properties file: a broken \\u escape", path.display()))?;
        let properties = properties.into_iter().map(|(k, v)| (k.to_string(), v.trim().to_owned())).collect();
        let mut file = Self { path: path.to_owned(), properties, ..Self::default() };
        for (alias, key) in ALIASES {
            if let Some(text) = file.take(alias) {
                file.used_aliases.insert((alias, key));
                file.properties.entry(key.to_owned()).or_insert(text);
            }
        }
        Ok(file)
    }

    /// Puts the `tls.*` keys of the file that `tls.config.file` names over all others, as Java does.
    ///
    /// # Errors
    /// As [`PropertiesFile::read`].
    pub(crate) fn take_tls_file(&mut self) -> Result<(), String> {
        let named = self.properties.get("tls.config.file").filter(|path| !path.is_empty()).map(PathBuf::from);
        let Some(path) = named.or_else(|| Some(PathBuf::from(JAVA_TLS_FILE)).filter(|path| path.exists()))
        else {
            return Ok(());
        };
        for (key, text) in Self::read(&path)?.rest().filter(|(key, _)| key.starts_with("tls.")) {
            self.put(&key, &text, path.display().to_string());
        }
        Ok(())
    }

    /// Sets a key from another source: an environment variable, a flag, another file.
    pub(crate) fn put(&mut self, key: &str, text: &str, source: String) {
        // Resolved here, so that the precedence of the sources holds across both names.
        let alias = ALIASES.into_iter().find(|(alias, _)| *alias == key);
        self.used_aliases.extend(alias);
        let key = alias.map_or(key, |(_, key)| key);
        self.properties.insert(key.to_owned(), text.to_owned());
        self.sources.insert(key.to_owned(), source);
    }

    /// One warning for each deprecated key that was used.
    pub(super) fn deprecation_warnings(&self) -> impl Iterator<Item = String> {
        self.used_aliases.iter().map(|(alias, key)| format!("the setting {alias} is deprecated; use {key}"))
    }

    /// Where the value of a key comes from, for error messages.
    pub(super) fn source(&self, key: &str) -> String {
        self.sources.get(key).cloned().unwrap_or_else(|| self.path.display().to_string())
    }

    /// Whether the file has the key and it was not taken yet.
    pub(super) fn has(&self, key: &str) -> bool {
        self.properties.contains_key(key)
    }

    /// Takes the text of a key.
    pub(super) fn take(&mut self, key: &str) -> Option<String> {
        self.properties.remove(key)
    }

    /// What was not taken, by key.
    pub(super) fn rest(self) -> impl Iterator<Item = (String, String)> {
        self.properties.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_taken_once() {
        let text = b"listenPort=9876\nbindAddress = 0.0.0.0 \nfoo=bar\n";
        let mut file = PropertiesFile::parse(Path::new("ns.conf"), text).unwrap();
        assert!(file.has("listenPort"));
        assert_eq!(file.take("listenPort").as_deref(), Some("9876"));
        assert_eq!(file.take("listenPort"), None);
        assert!(!file.has("listenPort"));
        assert_eq!(file.take("bindAddress").unwrap(), "0.0.0.0");
        let rest: Vec<_> = file.rest().collect();
        assert_eq!(rest, [("foo".to_owned(), "bar".to_owned())]);
    }
}
