//! JSON as nearly all peers write it: no white space, double quotes, no escapes. Each function recognises one such piece at
//! the start of its bytes. Where it gives `None`, the lenient reader looks at the same bytes.

/// The length of the text between two double quotes, if it has no escape.
#[inline]
pub(in crate::wire) fn text(bytes: &[u8]) -> Option<usize> {
    let inner = bytes.strip_prefix(b"\"")?;
    let length = text_end(inner, b'"')?;
    (inner.get(length) == Some(&b'"')).then_some(length)
}

/// The same for a key, which its colon follows.
#[inline]
pub(super) fn key(bytes: &[u8]) -> Option<usize> {
    text(bytes).filter(|length| bytes.get(length + 2) == Some(&b':'))
}

/// A whole number and its length: digits, perhaps after a minus, and then a comma or the end of the object.
#[inline]
pub(in crate::wire) fn number(bytes: &[u8]) -> Option<(i64, usize)> {
    /// So many digits always fit.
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

/// The place of the first `quote` or backslash. Looks at eight bytes at a time.
#[inline]
pub(super) fn text_end(bytes: &[u8], quote: u8) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    // Sets the high bit of the first equal byte. A borrow may set it in later bytes too, but never in an earlier one.
    let equal = |word: u64, byte: u8| {
        let difference = word ^ (ONES * u64::from(byte));
        difference.wrapping_sub(ONES) & !difference & (ONES << 7)
    };
    let (words, tail) = bytes.as_chunks::<8>();
    for (number, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let found = equal(word, quote) | equal(word, b'\\');
        if found != 0 {
            return Some(8 * number + found.trailing_zeros() as usize / 8);
        }
    }
    tail.iter().position(|byte| *byte == quote || *byte == b'\\').map(|place| 8 * words.len() + place)
}
