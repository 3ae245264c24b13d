//! Tolerant text input. Every file that an operator writes is read through this module, so that encoding,
//! line endings and invisible characters never change its meaning.

use std::borrow::Cow;
use std::io::{self, Read};
use std::path::Path;

const BOMS: [&[u8]; 3] = [b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"];
/// Bytes of GBK's full-width space and Latin-1's no-break space.
const LEGACY_SPACES: [u8; 2] = [0xa1, 0xa0];
/// List separators, as they appear after [`ascii_punctuation`].
pub(crate) const LIST_SEPARATORS: [char; 2] = [',', ';'];

/// A line of a file, without its line ending.
pub(crate) struct Line {
    /// The 1-based line number.
    pub(crate) number: usize,
    /// `Err` holds the raw bytes if the line is binary or in a legacy encoding such as GBK.
    pub(crate) content: Result<String, Vec<u8>>,
}

impl Line {
    /// Returns the line with invalid bytes replaced by U+FFFD.
    pub(crate) fn text(&self) -> Cow<'_, str> {
        match &self.content {
            Ok(text) => Cow::Borrowed(text),
            Err(bytes) => String::from_utf8_lossy(bytes),
        }
    }

    /// Returns the line without surrounding whitespace.
    pub(crate) fn trimmed(&self) -> &[u8] {
        match &self.content {
            Ok(text) => trim(text).as_bytes(),
            Err(bytes) => bytes.trim_ascii(),
        }
    }

    pub(crate) fn is_comment(&self) -> bool {
        trim(&self.text()).starts_with(['#', '＃'])
    }
}

/// Reads the lines of a file. Fails if it is larger than `bytes_max`.
pub(crate) fn read(path: &Path, bytes_max: u64) -> Result<Vec<Line>, String> {
    let bytes = std::fs::File::open(path).and_then(|file| read_bounded(file, bytes_max));
    bytes.map(|bytes| lines(&bytes)).map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// Reads to the end of `file`. Fails if it is larger than `bytes_max`.
pub(crate) fn read_bounded(file: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if file.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max {
        return Err(io::Error::other(format!("the file is larger than {bytes_max} bytes")));
    }
    Ok(bytes)
}

/// Splits UTF-8 or UTF-16 input into lines. A line in any other encoding keeps its raw bytes.
pub(crate) fn lines(file: &[u8]) -> Vec<Line> {
    let utf8 = match Utf16::detect(file) {
        Some(order) => Cow::Owned(order.decode(file)),
        None => Cow::Borrowed(file),
    };
    let mut contents = Vec::new();
    for line in utf8.split(|byte| *byte == b'\n') {
        // Strip a BOM from every line, because `cat` preserves the BOM of each file.
        let line = BOMS.iter().find_map(|bom| line.strip_prefix(*bom)).unwrap_or(line);
        match str::from_utf8(line).or_else(|_| str::from_utf8(without_legacy_spaces(line))) {
            Ok(text) => {
                // PowerShell's `>>` appends UTF-16 regardless of the file's encoding.
                let text = text.replace('\0', "");
                let text = text.strip_suffix('\r').unwrap_or(&text);
                contents.extend(text.split('\r').map(|part| Ok(part.to_owned())));
            }
            Err(_) => contents.push(Err(line.strip_suffix(b"\r").unwrap_or(line).to_vec())),
        }
    }
    (1..).zip(contents).map(|(number, content)| Line { number, content }).collect()
}

fn without_legacy_spaces(line: &[u8]) -> &[u8] {
    let is_visible = |byte: &u8| !byte.is_ascii_whitespace() && !LEGACY_SPACES.contains(byte);
    let ends = line.iter().position(is_visible).zip(line.iter().rposition(is_visible));
    ends.and_then(|(first, last)| line.get(first..=last)).unwrap_or_default()
}

/// Encodes `text` so that it can be appended to `file`.
pub(crate) fn encode_like(file: &[u8], text: &str) -> Vec<u8> {
    match Utf16::detect(file).filter(|_| file.iter().rev().take(2).any(|byte| *byte == 0)) {
        Some(Utf16::LittleEndian) => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        Some(Utf16::BigEndian) => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        None => text.as_bytes().to_vec(),
    }
}

#[derive(Clone, Copy)]
enum Utf16 {
    LittleEndian,
    BigEndian,
}

impl Utf16 {
    /// Detects UTF-16 by its BOM. Without one, the first code unit and at least a quarter of all units must
    /// be ASCII, a condition that a random secret does not meet.
    fn detect(file: &[u8]) -> Option<Self> {
        let is_ascii = |unit: &u16| (1..0x80).contains(unit);
        [Self::LittleEndian, Self::BigEndian].into_iter().find(|order| match order.units(file).next() {
            Some(0xfeff) => true,
            Some(first) if is_ascii(&first) => order.units(file).filter(is_ascii).count() * 8 >= file.len(),
            _ => false,
        })
    }

    fn units(self, file: &[u8]) -> impl Iterator<Item = u16> {
        file.as_chunks().0.iter().map(move |pair| match self {
            Self::LittleEndian => u16::from_le_bytes(*pair),
            Self::BigEndian => u16::from_be_bytes(*pair),
        })
    }

    /// Converts to UTF-8. Preserves trailing lines that a shell appended as UTF-8, which contain no NUL byte
    /// and end with a bare newline.
    fn decode(self, file: &[u8]) -> Vec<u8> {
        let last_unit_end = file.iter().rposition(|byte| *byte == 0).map_or(0, |at| (at | 1) + 1);
        let is_appended = |(_, tail): &(&[u8], &[u8])| tail.ends_with(b"\n") && str::from_utf8(tail).is_ok();
        let (utf16, appended) =
            file.split_at_checked(last_unit_end).filter(is_appended).unwrap_or((file, &[]));
        [String::from_utf16_lossy(&self.units(utf16).collect::<Vec<_>>()).as_bytes(), appended].concat()
    }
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
    let ascii = |character| match character {
        '，' | '、' => ',',
        '；' => ';',
        '：' => ':',
        '＝' => '=',
        other => other,
    };
    trim(text).chars().filter(|character| !is_zero_width(*character)).map(ascii).collect()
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
