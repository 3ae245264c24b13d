//! Java's properties format, used by codes 318 and 319 and by configuration files.

use std::collections::BTreeMap;
use std::str::Chars;
use storage::command::Name;

/// The input is not in valid properties format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid unicode escape")]
pub struct BadProperties;

/// The characters that structure the format.
#[derive(Clone, Copy)]
pub(crate) struct Syntax {
    /// What is skipped around keys, separators and continuations, apart from line endings.
    pub(crate) is_space: fn(char) -> bool,
    pub(crate) separators: &'static [char],
    pub(crate) comments: &'static [char],
}

const JAVA: Syntax = Syntax {
    is_space: |c| matches!(c, ' ' | '\t' | '\u{c}'),
    separators: &['=', ':'],
    comments: &['#', '!'],
};

/// A key and its value.
type Entry = Result<(String, String), BadProperties>;

/// Parses UTF-8 input into key-value pairs, sorted by key. The last occurrence of a key wins. Comments,
/// continuation lines, escapes and separators (`=`, `:` and whitespace) follow `java.util.Properties`.
///
/// # Errors
/// A unicode escape is malformed. All other input is valid.
pub fn parse(text: &[u8]) -> Result<Vec<(Name, Name)>, BadProperties> {
    let text = String::from_utf8_lossy(text);
    let mut sorted = BTreeMap::new();
    for (_, entry) in entries(&text, JAVA) {
        let (key, value) = entry?;
        sorted.insert(Name::from(key), Name::from(value));
    }
    Ok(sorted.into_iter().collect())
}

/// Returns the entries in their order, each with the number of newlines before its key.
pub(crate) fn entries(text: &str, syntax: Syntax) -> impl Iterator<Item = (usize, Entry)> {
    let mut rest = Cursor { chars: text.chars(), newlines: 0, syntax };
    std::iter::from_fn(move || {
        loop {
            rest.skip_while(|c| (syntax.is_space)(c) || is_line_end(c));
            if !syntax.comments.contains(&rest.peek()?) {
                return Some((rest.newlines, entry(&mut rest)));
            }
            rest.skip_while(|c| !is_line_end(c));
        }
    })
}

/// Writes `key=value` lines in the given order. Unlike Java's response to code 319, this escapes values that
/// would not round-trip, because a line break could forge additional entries.
pub fn write<'a>(entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    write_escaping(entries, char::is_control)
}

/// Like [`write()`], but with only printable ASCII, since Java reads a file or a request as Latin-1.
pub(crate) fn write_ascii<'a>(entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    write_escaping(entries, |character| !character.is_ascii_graphic())
}

fn write_escaping<'a>(
    entries: impl IntoIterator<Item = (&'a str, &'a str)>,
    escapes: fn(char) -> bool,
) -> String {
    let mut text = String::new();
    for (key, value) in entries {
        text.extend([key, "="]);
        for (at, character) in value.char_indices() {
            match character {
                _ if escapes(character) => {
                    text.extend(
                        character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")),
                    );
                }
                '\\' => text.push_str("\\\\"),
                ' ' if at == 0 => text.push_str("\\ "),
                _ => text.push(character),
            }
        }
        text.push('\n');
    }
    text
}

/// The unread part of the input.
#[derive(Clone)]
struct Cursor<'a> {
    chars: Chars<'a>,
    newlines: usize,
    syntax: Syntax,
}

impl Cursor<'_> {
    fn peek(&self) -> Option<char> {
        self.chars.clone().next()
    }

    fn next(&mut self) -> Option<char> {
        self.chars.next().inspect(|c| self.newlines += usize::from(*c == '\n'))
    }

    fn next_if(&mut self, matches: impl Fn(char) -> bool) -> Option<char> {
        self.peek().filter(|c| matches(*c)).and_then(|_| self.next())
    }

    fn skip_while(&mut self, matches: impl Fn(char) -> bool) {
        while self.next_if(&matches).is_some() {}
    }

    fn skip_spaces(&mut self) {
        let is_space = self.syntax.is_space;
        self.skip_while(|c| is_space(c) && !is_line_end(c));
    }
}

/// Reads a key and its value, up to the end of the logical line.
fn entry(rest: &mut Cursor<'_>) -> Entry {
    let Syntax { is_space, separators, .. } = rest.syntax;
    // A space without width does not end a key.
    let key = token(rest, |c| is_space(c) && c.is_whitespace() || separators.contains(&c))?;
    skip_blank(rest);
    if rest.next_if(|c| separators.contains(&c)).is_some() {
        skip_blank(rest);
    }
    let value = token(rest, |_| false)?;
    Ok((key, value))
}

/// Reads and unescapes a token, up to the end of the logical line or the first character that matches `ends`.
fn token(rest: &mut Cursor<'_>, ends: impl Fn(char) -> bool) -> Result<String, BadProperties> {
    let mut token = String::new();
    while let Some(character) = rest.next_if(|c| !is_line_end(c) && !ends(c)) {
        if character != '\\' {
            token.push(character);
            continue;
        }
        match rest.next() {
            None => break,
            Some(end) if is_line_end(end) => continue_line(end, rest),
            Some('u') => token.push(unicode(rest)?),
            Some('t') => token.push('\t'),
            Some('n') => token.push('\n'),
            Some('r') => token.push('\r'),
            Some('f') => token.push('\u{c}'),
            Some(other) => token.push(other),
        }
    }
    Ok(token)
}

/// Skips whitespace and line continuations.
fn skip_blank(rest: &mut Cursor<'_>) {
    loop {
        rest.skip_spaces();
        let mut ahead = rest.clone();
        if ahead.next() != Some('\\') {
            return;
        }
        match ahead.next() {
            Some(end) if is_line_end(end) => {
                *rest = ahead;
                continue_line(end, rest);
            }
            _ => return,
        }
    }
}

/// Skips the leading whitespace of a continuation line. `end` is the line terminator after the backslash.
fn continue_line(end: char, rest: &mut Cursor<'_>) {
    if end == '\r' {
        rest.next_if(|c| c == '\n');
    }
    rest.skip_spaces();
}

/// Reads the four hex digits of a unicode escape, and the low surrogate that follows a high one.
fn unicode(rest: &mut Cursor<'_>) -> Result<char, BadProperties> {
    let first = hex(rest)?;
    if !(0xD800..0xDC00).contains(&first) {
        return Ok(char::from_u32(first).unwrap_or(char::REPLACEMENT_CHARACTER));
    }
    let mut ahead = rest.clone();
    let escaped = ahead.next() == Some('\\') && ahead.next() == Some('u');
    if escaped && let Ok(second @ 0xDC00..0xE000) = hex(&mut ahead) {
        *rest = ahead;
        let scalar = 0x10000 + ((first - 0xD800) << 10) + (second - 0xDC00);
        return Ok(char::from_u32(scalar).unwrap_or(char::REPLACEMENT_CHARACTER));
    }
    Ok(char::REPLACEMENT_CHARACTER)
}

fn hex(rest: &mut Cursor<'_>) -> Result<u32, BadProperties> {
    (0..4).try_fold(0, |number, _| {
        let digit = rest.next().and_then(|c| c.to_digit(16)).ok_or(BadProperties)?;
        Ok(number << 4 | digit)
    })
}

fn is_line_end(character: char) -> bool {
    matches!(character, '\n' | '\r')
}

#[cfg(test)]
mod tests;
