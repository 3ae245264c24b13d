//! Escapes untrusted text from brokers, clients and other nodes for display in a log or a terminal.
//! Otherwise, a line break in a name could forge a log line, an escape sequence could control the terminal,
//! and a bidi mark could disguise the name.

use std::borrow::Cow;
use std::fmt::Write;

/// Which of the characters matched by [`is_harmful`] to leave unescaped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keep {
    /// Escape everything, so that the text stays on one line.
    Nothing,
    /// Keep line breaks and tabs, for multi-line text.
    LineBreaks,
}

/// Replaces unprintable characters with escapes such as `\n` and `\u{1b}`.
pub(crate) fn printable(text: &str, keep: Keep) -> Cow<'_, str> {
    escape(text, keep, |c, out| out.extend(c.escape_default()))
}

/// Replaces unprintable characters in a JSON document with escapes such as `\u202e`. They can only occur
/// inside strings, so the document keeps its meaning.
pub(crate) fn printable_json(json: &str) -> Cow<'_, str> {
    escape(json, Keep::LineBreaks, |c, out| {
        for unit in c.encode_utf16(&mut [0; 2]) {
            // Writing to a `String` cannot fail.
            let _ = write!(out, "\\u{unit:04x}");
        }
    })
}

/// Quotes a name whose white space would not be seen, so that it differs from the name without it.
pub(crate) fn distinct(name: &str) -> Cow<'_, str> {
    let is_odd_space = |c: char| c != ' ' && c.is_whitespace() && !c.is_control();
    let is_hidden = name.starts_with(' ') || name.ends_with(' ') || name.contains(is_odd_space);
    if is_hidden { format!("{name:?}").into() } else { name.into() }
}

fn escape(text: &str, keep: Keep, write: impl Fn(char, &mut String)) -> Cow<'_, str> {
    let kept = |c: char| keep == Keep::LineBreaks && matches!(c, '\n' | '\t');
    let needs_escape = |c: char| is_harmful(c) && !kept(c);
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        if needs_escape(c) {
            write(c, &mut out);
        } else {
            out.push(c);
        }
    }
    Cow::Owned(out)
}

/// Matches control characters, line and paragraph separators, and bidi marks.
fn is_harmful(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "a\nb\r\u{1b}[2J\u{9b}c\t\u{7f}\u{202e}d\u{2028}\u{2069}\u{200f}\0";

    #[test]
    fn terminal_control_characters_are_escaped() {
        let shown = printable(HOSTILE, Keep::Nothing);
        let expected = "a\\nb\\r\\u{1b}[2J\\u{9b}c\\t\\u{7f}\\u{202e}d\\u{2028}\\u{2069}\\u{200f}\\u{0}";
        assert_eq!(shown, expected);
        assert_eq!(printable("a\n\tb\r", Keep::LineBreaks), "a\n\tb\\r");
        for plain in ["", "topic-1", "%RETRY%g", "größe 主题 🚀 \\n \"x\""] {
            assert!(matches!(printable(plain, Keep::Nothing), Cow::Borrowed(same) if same == plain));
        }
    }

    #[test]
    fn escaping_preserves_the_json_document() {
        let json = serde_json::to_string_pretty(&[HOSTILE]).unwrap();
        let shown = printable_json(&json);
        assert!(!shown.contains(|c| is_harmful(c) && c != '\n'), "{shown}");
        assert_eq!(serde_json::from_str::<Vec<String>>(&shown).unwrap(), [HOSTILE]);
    }
}
