//! A lenient JSON pull parser.

use super::compact;
use std::borrow::Cow;

/// Maximum nesting depth of a skipped value.
const SKIP_DEPTH_MAX: u32 = 64;

/// The start of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event<'a> {
    /// `{`. Call [`Reader::key`] until it returns `None`.
    Object,
    /// `[`. Call [`Reader::element`] until it returns `false`.
    Array,
    /// `null`.
    Null,
    /// A string, unescaped.
    Text(Cow<'a, str>),
    /// A number, `true` or `false`, verbatim.
    Scalar(&'a str),
}

/// Parses JSON without building a tree. In addition to standard JSON, it accepts unquoted keys, single
/// quotes, repeated commas, and raw control characters in strings. Errors are short descriptions, and the
/// reader must not be used after one.
#[derive(Debug, Clone)]
pub struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// A value has just ended, so a comma or the end of its container must follow.
    after_value: bool,
}

impl<'a> Reader<'a> {
    /// Creates a reader positioned at the start of `text`.
    #[must_use]
    pub fn new(text: &'a str) -> Self {
        Self { text, at: 0, after_value: false }
    }

    /// Reads the next value. An object or array is entered; any other value is consumed.
    ///
    /// # Errors
    /// No valid value starts here.
    pub fn value(&mut self) -> Result<Event<'a>, &'static str> {
        let event = match self.peek().ok_or("a value is missing")? {
            b'{' => Event::Object,
            b'[' => Event::Array,
            quote @ (b'"' | b'\'') => Event::Text(self.quoted(quote)?),
            _ => self.scalar()?,
        };
        self.after_value = !matches!(event, Event::Object | Event::Array);
        if !self.after_value {
            self.at += 1;
        }
        Ok(event)
    }

    /// Reads the next key of the current object and stops before its value. Returns `None` at the end of the
    /// object.
    ///
    /// # Errors
    /// Neither a key nor the end of the object follows.
    #[inline(always)]
    pub fn key(&mut self) -> Result<Option<Cow<'a, str>>, &'static str> {
        let rest = if self.after_value { self.rest().strip_prefix(b",") } else { Some(self.rest()) };
        let Some(length) = rest.and_then(compact::key) else { return self.lenient_key() };
        self.at += usize::from(self.after_value);
        let key = self.take_quoted(length);
        self.at += 1;
        Ok(Some(Cow::Borrowed(key)))
    }

    fn lenient_key(&mut self) -> Result<Option<Cow<'a, str>>, &'static str> {
        if self.entry()? { self.name().map(Some) } else { Ok(None) }
    }

    /// Returns whether the current object has another entry, and stops before its key.
    ///
    /// # Errors
    /// Neither a key nor the end of the object follows.
    pub fn entry(&mut self) -> Result<bool, &'static str> {
        Ok(!self.skip_commas_or_close(b'}')?)
    }

    /// Reads the key found by [`Reader::entry`] and stops before its value.
    ///
    /// # Errors
    /// No valid key starts here.
    pub fn name(&mut self) -> Result<Cow<'a, str>, &'static str> {
        let key = match self.peek().ok_or("unterminated object")? {
            quote @ (b'"' | b'\'') => self.quoted(quote)?,
            _ => Cow::Borrowed(self.token()),
        };
        if self.peek() != Some(b':') {
            return Err("expected a colon after a key");
        }
        self.at += 1;
        Ok(key)
    }

    /// Returns the unread input.
    #[inline]
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.text.as_bytes().get(self.at..).unwrap_or_default()
    }

    /// Returns the input that was read since `earlier` was cloned from this reader.
    #[must_use]
    pub fn read_since(&self, earlier: &Self) -> &'a [u8] {
        self.since(earlier.at).as_bytes()
    }

    /// Skips `bytes` bytes that are known to be valid here. They must end right before or after a value.
    pub fn advance(&mut self, bytes: usize) {
        self.at += bytes;
        self.after_value = true;
    }

    /// Returns whether the current array has another element, and stops before it.
    ///
    /// # Errors
    /// Neither an element nor the end of the array follows.
    pub fn element(&mut self) -> Result<bool, &'static str> {
        Ok(!self.skip_commas_or_close(b']')?)
    }

    /// Reads the next value as a string. Numbers, booleans, objects and arrays are returned verbatim, and
    /// null as `None`.
    ///
    /// # Errors
    /// No valid value starts here.
    #[inline(always)]
    pub fn text(&mut self) -> Result<Option<Cow<'a, str>>, &'static str> {
        let Some(length) = compact::text(self.rest()) else { return self.lenient_text() };
        self.after_value = true;
        Ok(Some(Cow::Borrowed(self.take_quoted(length))))
    }

    fn lenient_text(&mut self) -> Result<Option<Cow<'a, str>>, &'static str> {
        self.peek();
        let start = self.at;
        match self.value()? {
            Event::Null => Ok(None),
            Event::Text(text) => Ok(Some(text)),
            Event::Scalar(text) => Ok(Some(Cow::Borrowed(text))),
            Event::Object => self.skip_container(b'}').map(|()| Some(Cow::Borrowed(self.since(start)))),
            Event::Array => self.skip_container(b']').map(|()| Some(Cow::Borrowed(self.since(start)))),
        }
    }

    /// Reads the next value as an integer, with Java's coercions: quoted numbers are parsed, fractions are
    /// truncated, and booleans become 1 or 0. Returns `None` for null or an empty string.
    ///
    /// # Errors
    /// The value is not a number, or does not fit in `N`.
    #[inline]
    pub fn int<N: TryFrom<i64>>(&mut self) -> Result<Option<N>, &'static str> {
        let number = match compact::number(self.rest()) {
            Some((number, length)) => {
                self.advance(length);
                Some(number)
            }
            None => self.lenient_int()?,
        };
        number.map(N::try_from).transpose().map_err(|_| "number out of range")
    }

    fn lenient_int(&mut self) -> Result<Option<i64>, &'static str> {
        const NOT_A_NUMBER: &str = "expected an integer";
        Ok(Some(match self.value()? {
            Event::Null => return Ok(None),
            Event::Text(text) if text.is_empty() || text == "null" => return Ok(None),
            Event::Text(text) => text.parse().map_err(|_| NOT_A_NUMBER)?,
            Event::Scalar("true") => 1,
            Event::Scalar("false") => 0,
            Event::Scalar(number) => {
                number.parse().or_else(|_| integer_part(number)).map_err(|()| NOT_A_NUMBER)?
            }
            Event::Object | Event::Array => return Err(NOT_A_NUMBER),
        }))
    }

    /// Reads the next value as a boolean, which may be quoted. The number 1 is true and other numbers are
    /// false. Returns `None` for null or an empty string.
    ///
    /// # Errors
    /// The value is not a boolean.
    pub fn boolean(&mut self) -> Result<Option<bool>, &'static str> {
        Ok(match self.value()? {
            Event::Null => None,
            Event::Text(text) if text.is_empty() => None,
            Event::Text(text) if text.eq_ignore_ascii_case("true") || text == "1" => Some(true),
            Event::Text(text) if text.eq_ignore_ascii_case("false") || text == "0" => Some(false),
            Event::Scalar("true" | "1") => Some(true),
            Event::Scalar(_) => Some(false),
            _ => return Err("expected a boolean"),
        })
    }

    /// Skips the next value.
    ///
    /// # Errors
    /// No valid value starts here, or it is nested more than 64 levels deep.
    #[inline]
    pub fn skip(&mut self) -> Result<(), &'static str> {
        if let Some(length) = compact::text(self.rest()) {
            self.advance(length + 2);
            return Ok(());
        }
        match self.value()? {
            Event::Object => self.skip_container(b'}'),
            Event::Array => self.skip_container(b']'),
            _ => Ok(()),
        }
    }

    /// Checks that only whitespace remains.
    ///
    /// # Errors
    /// There are trailing characters.
    pub fn end(&mut self) -> Result<(), &'static str> {
        match self.peek() {
            None => Ok(()),
            Some(_) => Err("trailing characters"),
        }
    }

    /// Skips to the end of the container that was just entered and that ends with `closer`. To avoid
    /// recursion, the open containers are tracked in a bit stack, with 1 for an object.
    fn skip_container(&mut self, closer: u8) -> Result<(), &'static str> {
        let mut depth = 1u32;
        let mut objects = u64::from(closer == b'}');
        while depth > 0 {
            let in_object = objects & 1 == 1;
            let more = if in_object { self.key()?.is_some() } else { self.element()? };
            if !more {
                depth -= 1;
                objects >>= 1;
                continue;
            }
            let entered = match self.value()? {
                Event::Object => 1,
                Event::Array => 0,
                _ => continue,
            };
            if depth == SKIP_DEPTH_MAX {
                return Err("nested too deeply");
            }
            depth += 1;
            objects = objects << 1 | entered;
        }
        Ok(())
    }

    /// Skips the commas before the next key or element. Returns `true` if the container ends instead.
    fn skip_commas_or_close(&mut self, closer: u8) -> Result<bool, &'static str> {
        let mut commas = 0;
        while self.peek() == Some(b',') {
            self.at += 1;
            commas += 1;
        }
        match self.peek() {
            None => Err("unterminated object or array"),
            Some(byte) if byte == closer => {
                self.at += 1;
                self.after_value = true;
                Ok(true)
            }
            Some(_) if self.after_value && commas == 0 => Err("a comma is missing"),
            Some(_) => Ok(false),
        }
    }

    /// Skips whitespace and returns the next byte without consuming it.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        let rest = self.rest();
        let blanks = rest.iter().position(|byte| !matches!(byte, b' ' | b'\t' | b'\r' | b'\n'));
        self.at += blanks.unwrap_or(rest.len());
        rest.get(blanks?).copied()
    }

    /// Consumes a string of `length` bytes and its two quotes.
    #[inline]
    fn take_quoted(&mut self, length: usize) -> &'a str {
        self.at += length + 2;
        self.text.get(self.at - length - 1..self.at - 1).unwrap_or_default()
    }

    fn since(&self, start: usize) -> &'a str {
        self.text.get(start..self.at).unwrap_or_default()
    }

    /// Consumes everything up to the next delimiter.
    #[inline]
    fn token(&mut self) -> &'a str {
        let start = self.at;
        let rest = self.rest();
        let ends = |byte: &u8| {
            matches!(
                byte,
                b' ' | b'\t' | b'\r' | b'\n' | b'"' | b'\'' | b',' | b':' | b'{' | b'}' | b'[' | b']'
            )
        };
        self.at += rest.iter().position(ends).unwrap_or(rest.len());
        self.since(start)
    }

    fn scalar(&mut self) -> Result<Event<'a>, &'static str> {
        match self.token() {
            "null" => Ok(Event::Null),
            token @ ("true" | "false") => Ok(Event::Scalar(token)),
            token if is_number(token) => Ok(Event::Scalar(token)),
            _ => Err("expected a string or a number"),
        }
    }

    /// Reads a string, starting at its opening quote. The result is borrowed unless it contains escapes.
    #[inline]
    fn quoted(&mut self, quote: u8) -> Result<Cow<'a, str>, &'static str> {
        self.at += 1;
        let start = self.at;
        let rest = self.rest();
        let stop = compact::text_end(rest, quote).ok_or("unterminated string")?;
        self.at += stop;
        if rest.get(stop) == Some(&b'\\') {
            return self.escaped(start, quote).map(Cow::Owned);
        }
        let text = self.since(start);
        self.at += 1;
        Ok(Cow::Borrowed(text))
    }

    /// Finishes reading a string that began at `start`, with the reader at its first backslash.
    fn escaped(&mut self, start: usize, quote: u8) -> Result<String, &'static str> {
        let mut text = self.since(start).to_owned();
        loop {
            let plain = self.at;
            let rest = self.text.as_bytes().get(plain..).unwrap_or_default();
            let length = compact::text_end(rest, quote).ok_or("unterminated string")?;
            self.at += length;
            text.push_str(self.since(plain));
            let stop = rest.get(length).copied();
            self.at += 1;
            if stop == Some(quote) {
                return Ok(text);
            }
            text.push(self.escape()?);
        }
    }

    /// Decodes the escape sequence after a backslash.
    fn escape(&mut self) -> Result<char, &'static str> {
        let letter = *self.text.as_bytes().get(self.at).ok_or("unterminated string")?;
        self.at += 1;
        Ok(match letter {
            b'"' | b'\'' | b'\\' | b'/' => char::from(letter),
            b'b' => '\u{8}',
            b'f' | b'F' => '\u{c}',
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'v' => '\u{b}',
            b'0'..=b'7' => char::from(letter - b'0'),
            b'x' => char::from_u32(self.hex(2)?).unwrap_or(char::REPLACEMENT_CHARACTER),
            b'u' => self.unicode()?,
            _ => return Err("unknown escape sequence"),
        })
    }

    /// Decodes a `\u` escape. A lone surrogate has no UTF-8 encoding, so it becomes U+FFFD.
    fn unicode(&mut self) -> Result<char, &'static str> {
        let unit = self.hex(4)?;
        if !(0xD800..0xDC00).contains(&unit) {
            return Ok(char::from_u32(unit).unwrap_or(char::REPLACEMENT_CHARACTER));
        }
        let after_first = self.at;
        if self.text.as_bytes().get(self.at..self.at + 2) == Some(b"\\u") {
            self.at += 2;
            let low = self.hex(4)?;
            if (0xDC00..0xE000).contains(&low) {
                let scalar = 0x10000 + ((unit - 0xD800) << 10) + (low - 0xDC00);
                return Ok(char::from_u32(scalar).unwrap_or(char::REPLACEMENT_CHARACTER));
            }
            self.at = after_first;
        }
        Ok(char::REPLACEMENT_CHARACTER)
    }

    fn hex(&mut self, digits: usize) -> Result<u32, &'static str> {
        let text = self.text.get(self.at..self.at + digits).ok_or("truncated escape sequence")?;
        if !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err("invalid hex digits in an escape sequence");
        }
        self.at += digits;
        u32::from_str_radix(text, 16).map_err(|_| "invalid hex digits in an escape sequence")
    }
}

/// Truncates a decimal number to an integer.
fn integer_part(number: &str) -> Result<i64, ()> {
    let fraction: f64 = number.parse().map_err(|_| ())?;
    // An `f64` is not exact beyond 2^53, and no legitimate value is that large.
    if fraction.abs() > 9_007_199_254_740_992.0 {
        return Err(());
    }
    #[allow(clippy::cast_possible_truncation)]
    let whole = fraction as i64;
    Ok(whole)
}

/// Returns whether `token` consists of digits with an optional sign, decimal point or exponent.
fn is_number(token: &str) -> bool {
    token.bytes().any(|byte| byte.is_ascii_digit())
        && token.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b'-' | b'+' | b'.' | b'e' | b'E'))
}
