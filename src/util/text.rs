//! Text input. Every file that an operator writes is read through this module, so that a BOM, line endings
//! and invisible characters never change its meaning.

use crate::limits::FILE_LINES_MAX;
use encoding_rs::UTF_8;
use std::io::{self, Read};
use std::path::Path;
use std::rc::Rc;

/// List separators, as they appear after [`ascii_punctuation`].
pub(crate) const LIST_SEPARATORS: [char; 2] = [',', ';'];

/// A line of a file, without its line ending.
pub(crate) struct Line {
    /// The 1-based line number.
    pub(crate) number: usize,
    /// Invalid bytes, as in a GBK comment, have become U+FFFD. See [`Line::check`].
    pub(crate) text: String,
    source: Rc<str>,
    /// Whether the file has invalid bytes. Otherwise U+FFFD is a character like any other.
    is_from_lossy_file: bool,
}

impl Line {
    /// Returns the line without surrounding whitespace.
    pub(crate) fn trimmed(&self) -> &str {
        trim(&self.text)
    }

    pub(crate) fn is_comment(&self) -> bool {
        self.trimmed().starts_with(['#', '＃'])
    }

    /// Returns `FILE:LINE`.
    pub(crate) fn place(&self) -> String {
        format!("{}:{}", self.source, self.number)
    }

    /// Returns `used`, a part of this line that is not a comment. Fails if it had invalid bytes.
    pub(crate) fn check<'a>(&self, used: &'a str) -> Result<&'a str, String> {
        let is_lossy = self.is_from_lossy_file && used.contains(char::REPLACEMENT_CHARACTER);
        if is_lossy { Err(self.not_text()) } else { Ok(used) }
    }

    fn not_text(&self) -> String {
        format!("{}: this is not UTF-8, or UTF-16 with a BOM; save the file as UTF-8 text", self.place())
    }
}

/// Reads the lines of a file. Fails if it has more than `bytes_max` or [`FILE_LINES_MAX`], or as [`lines`] does.
pub(crate) fn read(path: &Path, bytes_max: u64) -> Result<Vec<Line>, String> {
    let mut lines = Vec::new();
    read_each(path, bytes_max, |line| {
        if line.number > FILE_LINES_MAX {
            return Err(format!(
                "{} has more than {FILE_LINES_MAX} lines; is it the right file?",
                path.display()
            ));
        }
        lines.push(line);
        Ok(())
    })?;
    Ok(lines)
}

/// Like [`read`], for any number of lines.
pub(crate) fn read_each(
    path: &Path,
    bytes_max: u64,
    take: impl FnMut(Line) -> Result<(), String>,
) -> Result<(), String> {
    let bytes = std::fs::File::open(path).and_then(|file| read_bounded(file, bytes_max));
    each_line(&path.to_string_lossy(), &bytes.map_err(|error| super::advice::unreadable(path, &error))?, take)
}

/// Reads to the end of `file`. Fails if it is larger than `bytes_max`.
pub(crate) fn read_bounded(file: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if file.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max {
        return Err(io::Error::other(format!("the file is larger than {bytes_max} bytes")));
    }
    Ok(bytes)
}

/// Splits UTF-8, or UTF-16 with a BOM, into lines. `source` names the file in errors.
///
/// # Errors
/// The file is binary, is UTF-16 without a BOM, or mixes UTF-8 and UTF-16.
pub(crate) fn lines(source: &str, file: &[u8]) -> Result<Vec<Line>, String> {
    let mut lines = Vec::new();
    each_line(source, file, |line| {
        lines.push(line);
        Ok(())
    })?;
    Ok(lines)
}

fn each_line(source: &str, file: &[u8], take: impl FnMut(Line) -> Result<(), String>) -> Result<(), String> {
    let (text, _, is_from_lossy_file) = UTF_8.decode(file);
    let source = Rc::from(source);
    let texts = text.split('\n').flat_map(|line| line.strip_suffix('\r').unwrap_or(line).split('\r'));
    let line = |(number, text): (usize, &str)| Line {
        number,
        text: text.to_owned(),
        source: Rc::clone(&source),
        is_from_lossy_file,
    };
    let mut lines = (1..).zip(texts);
    // What `echo >>` appends to UTF-16 decodes as other characters, and so does its line ending.
    let has_lost_ending = file.ends_with(b"\n") && !text.ends_with('\n');
    let faulty = match text.contains('\0') {
        true => lines.clone().find(|(_, text)| text.contains('\0')),
        false => has_lost_ending.then(|| lines.clone().last()).flatten(),
    };
    faulty.map_or_else(|| lines.by_ref().map(&line).try_for_each(take), |faulty| Err(line(faulty).not_text()))
}

/// Returns whether a character has zero width. These often come with text pasted from a web page or a chat.
pub(crate) fn is_zero_width(character: char) -> bool {
    matches!(character, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}')
}

/// Returns whether a character is whitespace or has zero width.
pub(crate) fn is_blank(character: char) -> bool {
    character.is_whitespace() || is_zero_width(character)
}

/// Removes blank characters from both ends.
pub(crate) fn trim(text: &str) -> &str {
    text.trim_matches(is_blank)
}

/// Trims an ASCII-only value and replaces the full-width punctuation produced by CJK input methods.
pub(crate) fn ascii_punctuation(text: &str) -> String {
    trim(text).chars().filter(|character| !is_zero_width(*character)).map(ascii_form).collect()
}

/// Returns the ASCII form of full-width punctuation, and any other character as it is.
pub(crate) fn ascii_form(character: char) -> char {
    match character {
        '，' | '、' => ',',
        '；' => ';',
        '：' => ':',
        '＝' => '=',
        other => other,
    }
}

/// Splits a list into its non-empty items.
pub(crate) fn list(text: &str) -> Vec<String> {
    let text = ascii_punctuation(text);
    text.split(LIST_SEPARATORS).map(trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

/// Parses `true`, `yes`, `on` or `1` and their opposites, ignoring case.
pub(crate) fn boolean(text: &str) -> Result<bool, String> {
    match trim(text).to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err(format!("'{text}' is not true or false")),
    }
}

/// Strips an inline comment, then any surrounding quotes.
pub(crate) fn undecorated(value: &str) -> &str {
    const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];
    let starts_comment = |at: &usize| {
        let (before, rest) = value.split_at(*at);
        let follows_gap = before.ends_with(|c| is_blank(c) || LIST_SEPARATORS.contains(&c));
        (rest.starts_with('#') && (follows_gap || before.is_empty()))
            || (rest.starts_with("//") && follows_gap)
    };
    let end = value.char_indices().map(|(at, _)| at).find(starts_comment);
    let value = trim(value.split_at(end.unwrap_or(value.len())).0);
    let unquoted = QUOTES.iter().find_map(|(open, close)| value.strip_prefix(*open)?.strip_suffix(*close));
    unquoted.map_or(value, trim)
}

/// Describes anything in a free-form value, such as a path or a secret, that was probably included by
/// accident.
pub(crate) fn suspicious_content(value: &str) -> Option<&'static str> {
    if value.contains(char::REPLACEMENT_CHARACTER) {
        Some("bytes that are not UTF-8")
    } else if value.contains(|c: char| c.is_control() || is_zero_width(c)) || trim(value) != value {
        Some("an invisible character")
    } else {
        (undecorated(value) != value).then_some("quotes or an inline comment")
    }
}

#[cfg(test)]
pub(crate) mod tests;
