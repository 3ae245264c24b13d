//! Serialization of commands, outcomes and records. This is the only module that uses bincode directly.
//!
//! Every stored or transmitted value starts with a format number, so that another version can reject or
//! upgrade it.

use crate::limits::VALUE_BYTES_MAX;
use bincode::de::read::{BorrowReader, Reader};
use bincode::de::{BorrowDecode, Decoder, DecoderImpl};
use bincode::error::DecodeError;
use bincode::serde::BorrowCompat;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::hint::select_unpredictable;
use std::io::{self, Write};

/// The format number, which is the first byte of every encoded value.
pub const FORMAT: u8 = 1;

/// An encoding or decoding error.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// The input is empty.
    #[error("empty {what}")]
    Empty {
        /// Name of the value being decoded.
        what: &'static str,
    },
    /// The format number is not supported.
    #[error("{what} has format {found}, but this version reads up to {known}")]
    Version {
        /// Name of the value being decoded.
        what: &'static str,
        /// The format number in the input.
        found: u8,
        /// The newest supported format number.
        known: u8,
    },
    /// The value exceeds the size limit.
    #[error("{what} is too large: the limit is {bytes_max} bytes")]
    TooLarge {
        /// Name of the value being encoded or decoded.
        what: &'static str,
        /// The size limit in bytes.
        bytes_max: usize,
    },
    /// The data is malformed.
    #[error("malformed {what}: {reason}")]
    Broken {
        /// Name of the value being encoded or decoded.
        what: &'static str,
        /// A description of the problem.
        reason: String,
    },
}

/// Bytes of memory that decoding may allocate per input byte. bincode allocates a string before checking that
/// its bytes are present, so the limit must scale with the input size.
///
/// Everything that [`encode`] writes must be decodable. bincode counts an integer by its in-memory size, and
/// the worst case is a `u128`: 16 bytes in memory, as little as one byte encoded.
const GROWTH: usize = 16;

/// The memory limit for short inputs.
const MEMORY_BYTES_MIN: usize = 64 << 10;
/// The memory limit for the longest input.
const MEMORY_BYTES_MAX: usize = GROWTH * VALUE_BYTES_MAX;

/// Initial buffer capacity, large enough for most values.
const INITIAL_CAPACITY: usize = 256;

/// Encodes a value, prefixed with the format number.
///
/// # Errors
/// Fails if the value is larger than [`VALUE_BYTES_MAX`].
pub fn encode<T: Serialize>(what: &'static str, value: &T) -> Result<Vec<u8>, FormatError> {
    encode_as(FORMAT, what, value)
}

/// Like [`encode`], for a value in the tables. That cannot fail, because it was part of a command or a snapshot record.
pub(crate) fn encode_stored<T: Serialize>(what: &'static str, value: &T) -> Vec<u8> {
    let encoded = encode(what, value);
    debug_assert!(encoded.is_ok(), "a stored value does not encode: {encoded:?}");
    encoded.unwrap_or_default()
}

/// Like [`encode`], with a different format number.
///
/// # Errors
/// See [`encode`].
pub fn encode_as<T: Serialize>(format: u8, what: &'static str, value: &T) -> Result<Vec<u8>, FormatError> {
    encode_bytes(format, what, value, VALUE_BYTES_MAX)
}

/// Like [`encode`], with a smaller limit. Encoding stops at the limit, which bounds memory use.
///
/// # Errors
/// Fails if the value is larger than `bytes_max`.
pub fn encode_within<T: Serialize>(
    what: &'static str,
    value: &T,
    bytes_max: usize,
) -> Result<Vec<u8>, FormatError> {
    encode_bytes(FORMAT, what, value, bytes_max)
}

fn encode_bytes<T: Serialize>(
    format: u8,
    what: &'static str,
    value: &T,
    bytes_max: usize,
) -> Result<Vec<u8>, FormatError> {
    let mut out = LimitedBuffer { bytes: Vec::with_capacity(INITIAL_CAPACITY), left: bytes_max, full: false };
    out.bytes.push(format);
    match bincode::serde::encode_into_std_write(value, &mut out, bincode::config::standard()) {
        Ok(_) => Ok(out.bytes),
        Err(_) if out.full => Err(FormatError::TooLarge { what, bytes_max }),
        Err(e) => Err(FormatError::Broken { what, reason: e.to_string() }),
    }
}

/// Appends numbers as [`encode`] writes them. A snapshot has millions of mixed sizes, and bincode's branch on
/// the size is mispredicted for many.
pub(crate) fn append_numbers(out: &mut Vec<u8>, numbers: impl ExactSizeIterator<Item = u32>) {
    /// Precedes a `u16`, and one more precedes a `u32`. Smaller numbers are a single byte.
    const U16_TAG: u64 = 251;
    const NUMBER_BYTES_MAX: usize = 5;
    let mut end = out.len();
    out.resize(end + NUMBER_BYTES_MAX * numbers.len(), 0);
    for number in numbers.map(u64::from) {
        let (is_tagged, is_wide) = (number >= U16_TAG, number > u64::from(u16::MAX));
        let bytes = select_unpredictable(is_tagged, number << 8 | (U16_TAG + u64::from(is_wide)), number);
        out[end..end + NUMBER_BYTES_MAX].copy_from_slice(&bytes.to_le_bytes()[..NUMBER_BYTES_MAX]);
        end += 1 + 2 * (usize::from(is_tagged) + usize::from(is_wide));
    }
    out.truncate(end);
}

/// A buffer that rejects writes beyond a size limit.
struct LimitedBuffer {
    bytes: Vec<u8>,
    left: usize,
    /// Whether a write exceeded the limit.
    full: bool,
}

impl Write for LimitedBuffer {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(left) = self.left.checked_sub(bytes.len()) else {
            self.full = true;
            return Err(io::ErrorKind::FileTooLarge.into());
        };
        self.left = left;
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    /// bincode calls this for each number, and the default loop is not inlined.
    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write(bytes).map(drop)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Decodes the output of [`encode`].
///
/// # Errors
/// Fails if the format number is unsupported, or if the input is too large, malformed, or has trailing bytes.
pub fn decode<T: DeserializeOwned>(what: &'static str, bytes: &[u8]) -> Result<T, FormatError> {
    decode_up_to(FORMAT, what, bytes)
}

/// Like [`decode`], but accepts any format number up to `known`.
///
/// # Errors
/// See [`decode`].
pub fn decode_up_to<T: DeserializeOwned>(
    known: u8,
    what: &'static str,
    bytes: &[u8],
) -> Result<T, FormatError> {
    let (&format, rest) = bytes.split_first().ok_or(FormatError::Empty { what })?;
    if format == 0 || format > known {
        return Err(FormatError::Version { what, found: format, known });
    }
    check_size(what, rest.len())?;
    match decode_bounded(rest).map_err(|e| FormatError::Broken { what, reason: e.to_string() })? {
        (value, []) => Ok(value),
        (_, rest) => Err(FormatError::Broken { what, reason: format!("{} trailing bytes", rest.len()) }),
    }
}

fn decode_bounded<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), DecodeError> {
    // bincode's limit is a const parameter, and each distinct value instantiates every decoder again. So use
    // a single limit, and claim up front whatever exceeds this input's budget.
    let config = bincode::config::standard().with_limit::<MEMORY_BYTES_MAX>();
    let mut decoder = DecoderImpl::new(Unread(bytes), config, ());
    decoder.claim_bytes_read(MEMORY_BYTES_MAX - (GROWTH * bytes.len()).max(MEMORY_BYTES_MIN))?;
    let BorrowCompat(value) = BorrowCompat::borrow_decode(&mut decoder)?;
    Ok((value, decoder.reader().0))
}

/// The remaining input. bincode's own slice reader does not expose it.
struct Unread<'a>(&'a [u8]);

impl Reader for Unread<'_> {
    #[inline]
    fn read(&mut self, bytes: &mut [u8]) -> Result<(), DecodeError> {
        bytes.copy_from_slice(self.take_bytes(bytes.len())?);
        Ok(())
    }

    #[inline]
    fn peek_read(&mut self, length: usize) -> Option<&[u8]> {
        self.0.get(..length)
    }

    #[inline]
    fn consume(&mut self, length: usize) {
        self.0 = self.0.get(length..).unwrap_or_default();
    }
}

impl<'a> BorrowReader<'a> for Unread<'a> {
    #[inline]
    fn take_bytes(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let Some((taken, rest)) = self.0.split_at_checked(length) else {
            return Err(DecodeError::UnexpectedEnd { additional: length - self.0.len() });
        };
        self.0 = rest;
        Ok(taken)
    }
}

/// Checks the size of a value, excluding its format number.
pub(crate) fn check_size(what: &'static str, bytes: usize) -> Result<(), FormatError> {
    let bytes_max = VALUE_BYTES_MAX;
    if bytes > bytes_max { Err(FormatError::TooLarge { what, bytes_max }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An encoded string that declares a length of `bytes` but contains only `after` bytes.
    fn claimed(bytes: u32, after: usize) -> Vec<u8> {
        let mut encoded = vec![FORMAT, 252];
        encoded.extend_from_slice(&bytes.to_le_bytes());
        encoded.resize(encoded.len() + after, b'a');
        encoded
    }

    #[test]
    fn appended_numbers_match_bincode() {
        let numbers: Vec<u32> = (0..70_000).chain([u32::MAX, 0, 1 << 24, 251, 250, u32::MAX]).collect();
        let mut appended = encode("length", &numbers.len()).unwrap();
        append_numbers(&mut appended, numbers.iter().copied());
        assert!(appended == encode("numbers", &numbers).unwrap());
    }

    #[test]
    fn bogus_length_does_not_allocate() {
        for (bytes, after) in [(100_000, 0), (60 << 20, 4_000), (60 << 20, 5_000), (5 << 20, 200_000)] {
            let error = decode::<String>("text", &claimed(bytes, after)).unwrap_err().to_string();
            // The length must be rejected up front. `UnexpectedEnd` would mean that it was allocated first.
            assert!(error.contains("LimitExceeded"), "{bytes} claimed, {after} present: {error}");
        }
    }

    #[test]
    fn value_much_larger_in_memory_round_trips() {
        // Like a registration whose static topics have many queues: 9 MiB encoded, 72 MiB by bincode's count.
        let numbers = vec![0_i64; 9 << 20];
        let bytes = encode("numbers", &numbers).unwrap();
        assert!(decode::<Vec<i64>>("numbers", &bytes).unwrap() == numbers);
    }

    #[test]
    fn encode_and_decode_share_the_size_limit() {
        let text = "a".repeat(VALUE_BYTES_MAX - 5);
        let bytes = encode("text", &text).unwrap();
        assert_eq!(bytes.len() - 1, VALUE_BYTES_MAX);
        assert!(decode::<String>("text", &bytes).unwrap() == text);
        for refused in [encode("text", &(text + "a")).unwrap_err(), {
            decode::<String>("text", &[&*bytes, b"a"].concat()).unwrap_err()
        }] {
            assert!(matches!(refused, FormatError::TooLarge { .. }), "{refused}");
        }
    }

    #[test]
    fn encoding_stops_at_the_limit() {
        let texts = vec!["a".repeat(100); 1_000];
        let bytes = encode("texts", &texts).unwrap();
        assert!(encode_within("texts", &texts, bytes.len() - 1).unwrap() == bytes);
        let refused = encode_within("texts", &texts, bytes.len() - 2).unwrap_err();
        assert!(matches!(refused, FormatError::TooLarge { bytes_max, .. } if bytes_max == bytes.len() - 2));
        let mut out = LimitedBuffer { bytes: Vec::new(), left: 50_000, full: false };
        bincode::serde::encode_into_std_write(&texts, &mut out, bincode::config::standard()).unwrap_err();
        assert!(out.full && out.bytes.capacity() < 101_000, "{} bytes", out.bytes.capacity());
    }

    #[test]
    fn worst_case_expansion_decodes() {
        let at_minimum = MEMORY_BYTES_MIN / GROWTH;
        for count in [0, 1, at_minimum - 10, at_minimum, at_minimum + 1, 1 << 18] {
            // Each element occupies 16 bytes in memory and one byte when encoded.
            let numbers = vec![0_u128; count];
            let bytes = encode("numbers", &numbers).unwrap();
            assert_eq!(decode::<Vec<u128>>("numbers", &bytes).unwrap(), numbers, "{count} numbers");
            let text = "a".repeat(count);
            assert_eq!(decode::<String>("text", &encode("text", &text).unwrap()).unwrap(), text);
        }
    }
}
