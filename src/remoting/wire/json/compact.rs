//! Fast paths for the JSON that nearly all peers write: no whitespace, double quotes, no escapes. Each
//! function matches one token at the start of its input. If it returns `None`, the lenient reader parses the
//! same bytes.

/// Matches a double-quoted string without escapes. Returns its length, excluding the quotes.
#[inline]
pub(in crate::remoting::wire) fn text(bytes: &[u8]) -> Option<usize> {
    let inner = bytes.strip_prefix(b"\"")?;
    let length = text_end(inner, b'"')?;
    (inner.get(length) == Some(&b'"')).then_some(length)
}

/// Like [`text`], but the string must be followed by a colon.
#[inline]
pub(super) fn key(bytes: &[u8]) -> Option<usize> {
    text(bytes).filter(|length| bytes.get(length + 2) == Some(&b':'))
}

/// Matches an integer followed by a comma or a closing brace. Returns its value and length.
#[inline]
pub(in crate::remoting::wire) fn number(bytes: &[u8]) -> Option<(i64, usize)> {
    /// This many digits always fit in an `i64`.
    const DIGITS_MAX: usize = 18;
    let sign = usize::from(bytes.first() == Some(&b'-'));
    let mut number = 0i64;
    for (digits, byte) in bytes.get(sign..)?.iter().enumerate() {
        match byte {
            b'0'..=b'9' if digits < DIGITS_MAX => number = number * 10 + i64::from(byte - b'0'),
            b',' | b'}' if digits > 0 => {
                return Some((if sign == 1 { -number } else { number }, sign + digits));
            }
            _ => break,
        }
    }
    None
}

/// Returns the index of the first `quote` or backslash, scanning eight bytes at a time.
#[inline]
pub(super) fn text_end(bytes: &[u8], quote: u8) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    // Sets the high bit of the first matching byte. A borrow may also set it in later bytes, but never in
    // earlier ones.
    let equal = |word: u64, byte: u8| {
        let difference = word ^ (ONES * u64::from(byte));
        difference.wrapping_sub(ONES) & !difference & (ONES << 7)
    };
    let (words, tail) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let found = equal(word, quote) | equal(word, b'\\');
        if found != 0 {
            return Some(8 * index + found.trailing_zeros() as usize / 8);
        }
    }
    tail.iter().position(|byte| *byte == quote || *byte == b'\\').map(|offset| 8 * words.len() + offset)
}
