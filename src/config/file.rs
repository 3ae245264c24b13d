//! The properties file. It uses Java's keys where they exist, and our own otherwise.

use super::value::parse_replicated;
use super::{java_keys, table};
use crate::limits::{SETTINGS_FILE_BYTES_MAX, SETTINGS_KEY_BYTES_MAX, SETTINGS_KEYS_MAX};
use crate::remoting::protocol::properties::{self, Syntax};
use crate::util::text::{self, Line};
use crate::util::{advice, paths};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// Java's syntax, plus what a CJK input method or a paste makes of it.
const SYNTAX: Syntax =
    Syntax { is_space: text::is_blank, separators: &['=', ':', '＝', '：'], comments: &['#', '＃', '!'] };

/// A parsed properties file, with what the environment and the flags put over it. Node settings are removed as they are consumed, which leaves all other keys.
#[derive(Debug, Default)]
pub(crate) struct PropertiesFile {
    pub(super) properties: BTreeMap<String, Property>,
    /// `--data`, which overrides `dataDirectory`. It is no property, since a path need not be UTF-8 and may end in a space.
    pub(crate) data: Option<PathBuf>,
    /// `--listen`, which overrides both `bindAddress` and `listenPort`.
    pub(crate) listen: Option<SocketAddr>,
    /// Warnings about ambiguous lines.
    pub(super) warnings: Vec<String>,
}

/// A value and where it came from.
#[derive(Debug)]
pub(super) struct Property {
    pub(super) text: String,
    /// A file and line, an environment variable, or a flag.
    pub(super) source: String,
}

/// Returns whether to read a file of Java that no setting names. A closed directory only brings a warning, since it may be
/// a broker's.
pub(super) fn uses_default_file(path: &Path, warnings: &mut Vec<String>) -> bool {
    paths::exists(path).unwrap_or_else(|error| {
        let is_closed = error.kind() == ErrorKind::PermissionDenied;
        if is_closed {
            warnings.push(format!(
                "this file of Java is ignored, if it exists: {}",
                advice::unreadable(path, &error)
            ));
        }
        !is_closed
    })
}

impl PropertiesFile {
    /// Reads and parses the file at `path`.
    ///
    /// # Errors
    /// The file cannot be read, or is not in Java's properties format.
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        Self::parse(&text::read(path, SETTINGS_FILE_BYTES_MAX)?)
    }

    pub(super) fn parse(lines: &[Line]) -> Result<Self, String> {
        let mut file = Self::default();
        let trimmed: Vec<&str> = lines.iter().map(|line| file.trimmed(line)).collect();
        // By key, because a later line replaces an earlier one.
        let mut checks = BTreeMap::new();
        for (count, (index, entry)) in (1..).zip(properties::entries(&trimmed.join("\n"), SYNTAX)) {
            let Some(line) = lines.get(index) else { break };
            let source = line.place();
            let (key, text) =
                entry.map_err(|_| format!("{source}: invalid \\u escape; write a backslash as \\\\"))?;
            if count > SETTINGS_KEYS_MAX || key.len() > SETTINGS_KEY_BYTES_MAX {
                return Err(format!(
                    "{source}: a settings file may have {SETTINGS_KEYS_MAX} keys of {SETTINGS_KEY_BYTES_MAX} bytes; is it the right file?"
                ));
            }
            let key = key.replace(text::is_blank, "");
            if is_used(&key) {
                let checked = line.check(&key).and_then(|_| line.check(text::undecorated(&text)));
                checks.insert(key.clone(), checked.map(drop));
            }
            file.add(key, Property { text, source });
        }
        checks.into_values().collect::<Result<(), _>>().map(|()| file)
    }

    /// Trims a line, unless that would turn an escaped space into a continuation.
    fn trimmed<'a>(&mut self, line: &'a Line) -> &'a str {
        let trimmed = line.trimmed();
        let ends_with_escape = trimmed.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
        if !ends_with_escape || line.text.ends_with('\\') {
            return trimmed;
        }
        if !trimmed.starts_with(SYNTAX.comments) {
            let text =
                "the backslash at the end does not continue the line; remove it, or the space after it";
            self.warnings.push(format!("{}: {text}", line.place()));
        }
        &line.text
    }

    /// As in Java, the last occurrence of a key wins.
    fn add(&mut self, key: String, property: Property) {
        if let Some(earlier) = self.properties.get(&key).filter(|earlier| earlier.text != property.text) {
            let (source, earlier) = (&property.source, &earlier.source);
            self.warnings
                .push(format!("{source}: {key} overrides its value at {earlier}; remove one of them"));
        }
        self.properties.insert(key, property);
    }

    /// Sets a key from another source: an environment variable or a flag.
    pub(crate) fn put(&mut self, key: &str, text: &str, source: String) {
        self.properties.insert(key.to_owned(), Property { text: text::trim(text).to_owned(), source });
    }

    /// Returns whether `key` is present and not yet consumed.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.properties.contains_key(key)
    }

    pub(super) fn take(&mut self, key: &str) -> Option<Property> {
        self.properties.remove(key)
    }

    /// Returns the unconsumed properties, sorted by key.
    pub(super) fn rest(self) -> impl Iterator<Item = (String, Property)> {
        self.properties.into_iter()
    }
}

/// Returns whether a key has an effect, or would have one if its invalid bytes were a space or a separator. A node
/// ignores all other lines, so they may be in any encoding.
fn is_used(key: &str) -> bool {
    let name = key.split(char::REPLACEMENT_CHARACTER).find(|part| !part.is_empty());
    table::keys().chain([java_keys::KV_FILE_KEY]).any(|used| Some(used) == name)
}

/// Reads a file that contains only replicated settings. Returns their values and any warnings.
///
/// # Errors
/// The file cannot be read, or contains some other key or an invalid value.
pub(crate) fn read_replicated(path: &Path) -> Result<(BTreeMap<String, String>, Vec<String>), String> {
    let mut file = PropertiesFile::read(path)?;
    let mut values = BTreeMap::new();
    let mut warnings = std::mem::take(&mut file.warnings);
    for (key, property) in file.rest() {
        let located = |message| format!("{}: {message}", property.source);
        let (value, warning) = parse_replicated(&key, &property.text).map_err(located)?;
        warnings.extend(warning.map(located));
        values.insert(key, value);
    }
    Ok((values, warnings))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(bytes: &[u8]) -> Result<(Vec<String>, Vec<String>), String> {
        let mut file = PropertiesFile::parse(&text::lines("f", bytes)?)?;
        let warnings = std::mem::take(&mut file.warnings);
        let shown = file.rest().map(|(key, Property { text, source })| format!("{source} {key}={text}"));
        Ok((shown.collect(), warnings))
    }

    #[test]
    fn separators_and_continuation_lines_match_java() {
        let text = "a 1:2\n# c \\\nb\u{a0}=\u{a0}x,\\\n  #y\nc：z:1\nd＝C:\\\\\ne\u{200b}e: 5\nf\u{a0}6\n";
        let expected = ["f:1 a=1:2", "f:3 b=x,#y", "f:5 c=z:1", "f:6 d=C:\\", "f:7 ee=5", "f:8 f=6"];
        assert_eq!(parse(text.as_bytes()).unwrap(), (expected.map(String::from).to_vec(), Vec::new()));
    }

    #[test]
    fn only_what_is_used_must_be_text() {
        let mut forms = text::tests::refused_forms("nodeId=1\nlistenPort=2\n");
        forms.push(("GBK value", b"dataDirectory=/\xd7\xd7\n".into()));
        forms.push(("GBK continuation", b"kvConfigPath=/x\\\n\xd7\xd7\n".into()));
        forms.push(("GBK equals sign", b"members\xa3\xbd1=a:1\n".into()));
        forms.push(("GBK space", b"\xa1\xa1listenPort=1\n".into()));
        for (form, bytes) in forms {
            assert!(parse(&bytes).is_err_and(|error| text::tests::is_not_text(&error)), "{form}");
        }
        assert_eq!(parse(b"# \xd7\xd7\ra=1 # \xd7\xd7\r").unwrap().0, ["f:2 a=1 # \u{fffd}\u{fffd}"]);
        for note in [&b"\xd7\xd7"[..], b"// \xd7\xd7", b"rocketmqHome=/\xd7\xd7", b"nodeId=\xd7\xd7"] {
            let (read, _) = parse(&[note, b"\nnodeId=1\n"].concat()).unwrap();
            assert!(read.contains(&"f:2 nodeId=1".to_owned()), "{read:?}");
        }
    }

    #[test]
    fn keys_are_limited_in_number_and_length() {
        for (count, length, is_read) in [
            (SETTINGS_KEYS_MAX, 1, true),
            (SETTINGS_KEYS_MAX + 1, 1, false),
            (1, SETTINGS_KEY_BYTES_MAX, true),
            (1, SETTINGS_KEY_BYTES_MAX + 1, false),
        ] {
            let text = format!("{}=1\n", "k".repeat(length)).repeat(count);
            assert_eq!(parse(text.as_bytes()).is_ok(), is_read, "{count} of {length}");
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "\n".repeat(crate::limits::FILE_LINES_MAX + 1)).unwrap();
        assert!(PropertiesFile::read(file.path()).unwrap_err().contains("lines"));
    }

    #[test]
    fn ambiguous_lines_are_reported() {
        let (_, warnings) = parse(b"a=1\na=1\na=2\nb=x,\\ \ny\n").unwrap();
        let [backslash, twice] = &warnings[..] else { panic!("{warnings:?}") };
        assert!(twice.starts_with("f:3: a overrides its value at f:2"), "{twice}");
        assert!(backslash.starts_with("f:4: the backslash"), "{backslash}");
        assert!(parse(b"\npath=C:\\users\n").unwrap_err().starts_with("f:2: invalid \\u escape"));
    }
}
