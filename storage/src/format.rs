//! How commands, outcomes and records become bytes. The only file that names bincode.
//!
//! Everything stored or sent starts with a format number, so that a later version can refuse or upgrade it.

use crate::limits::VALUE_BYTES_MAX;
use bincode::de::read::{BorrowReader, Reader};
use bincode::de::{BorrowDecode, Decoder, DecoderImpl};
use bincode::error::DecodeError;
use bincode::serde::BorrowCompat;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, Write};

/// Format of encoded values: the first byte of each.
pub const FORMAT: u8 = 1;

/// Bytes that are not what they should be.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// Nothing there.
    #[error("empty {what}")]
    Empty {
        /// What was to be read.
        what: &'static str,
    },
    /// Written by another version.
    #[error("{what} has format {found}, this version reads up to {known}")]
    Version {
        /// What was to be read.
        what: &'static str,
        /// Its format number.
        found: u8,
        /// The newest that is read.
        known: u8,
    },
    /// Too many bytes.
    #[error("{what} is too large: at most {bytes_max} bytes are encoded or decoded")]
    TooLarge {
        /// What was to be written or read.
        what: &'static str,
        /// The limit.
        bytes_max: usize,
    },
    /// Broken.
    #[error("{what} does not decode: {reason}")]
    Broken {
        /// What was to be read.
        what: &'static str,
        /// Why.
        reason: String,
    },
}

/// Decoding may claim this much memory per encoded byte. bincode allocates a string before it checks that the bytes are
/// there, so the limit has to follow the size of the input.
///
/// To ensure correctness: all that [`encode`] writes decodes. bincode counts a number by its size in memory; a `u128` takes
/// 16 bytes there and may take one here. No type grows by more.
const GROWTH: usize = 16;

/// The limit for short inputs.
const MEMORY_BYTES_MIN: usize = 64 << 10;
/// The limit for the longest input.
const MEMORY_BYTES_MAX: usize = GROWTH * VALUE_BYTES_MAX;

/// Most values fit, so that their buffers need not grow.
const USUAL_BYTES: usize = 256;

/// Encodes a value behind its format number.
///
/// # Errors
/// When the value is larger than [`VALUE_BYTES_MAX`].
pub fn encode<T: Serialize>(what: &'static str, value: &T) -> Result<Vec<u8>, FormatError> {
    encode_as(FORMAT, what, value)
}

/// As [`encode`], behind another format number.
///
/// # Errors
/// As [`encode`].
pub fn encode_as<T: Serialize>(format: u8, what: &'static str, value: &T) -> Result<Vec<u8>, FormatError> {
    encode_bytes(format, what, value, VALUE_BYTES_MAX)
}

/// As [`encode`], with a smaller limit. Encoding ends at the limit: a value that is much larger takes no more memory.
///
/// # Errors
/// When the value is larger than `bytes_max`.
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
    let mut out = Within { bytes: Vec::with_capacity(USUAL_BYTES), left: bytes_max, full: false };
    out.bytes.push(format);
    match bincode::serde::encode_into_std_write(value, &mut out, bincode::config::standard()) {
        Ok(_) => Ok(out.bytes),
        Err(_) if out.full => Err(FormatError::TooLarge { what, bytes_max }),
        Err(e) => Err(FormatError::Broken { what, reason: e.to_string() }),
    }
}

/// Bytes with a limit.
struct Within {
    bytes: Vec<u8>,
    left: usize,
    /// Whether the limit was met.
    full: bool,
}

impl Write for Within {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(left) = self.left.checked_sub(bytes.len()) else {
            self.full = true;
            return Err(io::ErrorKind::FileTooLarge.into());
        };
        self.left = left;
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Decodes what [`encode`] wrote. Trailing bytes are an error.
///
/// # Errors
/// Another format number, too many bytes, or broken ones.
pub fn decode<T: DeserializeOwned>(what: &'static str, bytes: &[u8]) -> Result<T, FormatError> {
    decode_up_to(FORMAT, what, bytes)
}

/// As [`decode`], of any format up to `known`.
///
/// # Errors
/// As [`decode`].
pub fn decode_up_to<T: DeserializeOwned>(
    known: u8,
    what: &'static str,
    bytes: &[u8],
) -> Result<T, FormatError> {
    match decode_front(known, what, bytes)? {
        (value, []) => Ok(value),
        (_, rest) => Err(FormatError::Broken { what, reason: format!("{} bytes too many", rest.len()) }),
    }
}

/// As [`decode_up_to`], of the first fields of a value. Gives the bytes of its other fields too.
pub(crate) fn decode_front<'a, T: DeserializeOwned>(
    known: u8,
    what: &'static str,
    bytes: &'a [u8],
) -> Result<(T, &'a [u8]), FormatError> {
    let (&format, rest) = bytes.split_first().ok_or(FormatError::Empty { what })?;
    if format == 0 || format > known {
        return Err(FormatError::Version { what, found: format, known });
    }
    check_size(what, rest.len())?;
    decode_bounded(rest).map_err(|e| FormatError::Broken { what, reason: e.to_string() })
}

fn decode_bounded<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), DecodeError> {
    // bincode's limit is a type parameter, and each value of it compiles every decoder again. So there is one limit, and
    // the part that this input is not entitled to is claimed up front.
    let config = bincode::config::standard().with_limit::<MEMORY_BYTES_MAX>();
    let mut decoder = DecoderImpl::new(Unread(bytes), config, ());
    decoder.claim_bytes_read(MEMORY_BYTES_MAX - (GROWTH * bytes.len()).max(MEMORY_BYTES_MIN))?;
    let BorrowCompat(value) = BorrowCompat::borrow_decode(&mut decoder)?;
    Ok((value, decoder.reader().0))
}

/// The bytes not decoded yet. bincode's own reader of slices does not expose them.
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

/// Checks the size of a value without its format number.
pub(crate) fn check_size(what: &'static str, bytes: usize) -> Result<(), FormatError> {
    let bytes_max = VALUE_BYTES_MAX;
    if bytes > bytes_max { Err(FormatError::TooLarge { what, bytes_max }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A text of which only the length is there.
    fn claimed(bytes: u32, after: usize) -> Vec<u8> {
        let mut encoded = vec![FORMAT, 252];
        encoded.extend_from_slice(&bytes.to_le_bytes());
        encoded.resize(encoded.len() + after, b'a');
        encoded
    }

    #[test]
    fn a_length_that_is_only_claimed_takes_no_memory() {
        for (bytes, after) in [(100_000, 0), (60 << 20, 4_000), (60 << 20, 5_000), (5 << 20, 200_000)] {
            let error = decode::<String>("text", &claimed(bytes, after)).unwrap_err().to_string();
            // Refused by its length; `UnexpectedEnd` means that room was made for it first.
            assert!(error.contains("LimitExceeded"), "{bytes} claimed, {after} there: {error}");
        }
    }

    #[test]
    fn what_was_written_is_read_though_it_takes_much_more_memory() {
        // As in a registration whose static topics have many queues: encoded 9 MiB, counted by bincode 72 MiB.
        let numbers = vec![0_i64; 9 << 20];
        let bytes = encode("numbers", &numbers).unwrap();
        assert!(decode::<Vec<i64>>("numbers", &bytes).unwrap() == numbers);
    }

    #[test]
    fn no_more_is_written_than_is_read() {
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
    fn encoding_ends_at_its_limit() {
        let texts = vec!["a".repeat(100); 1_000];
        let bytes = encode("texts", &texts).unwrap();
        assert!(encode_within("texts", &texts, bytes.len() - 1).unwrap() == bytes);
        let refused = encode_within("texts", &texts, bytes.len() - 2).unwrap_err();
        assert!(matches!(refused, FormatError::TooLarge { bytes_max, .. } if bytes_max == bytes.len() - 2));
        let mut out = Within { bytes: Vec::new(), left: 50_000, full: false };
        bincode::serde::encode_into_std_write(&texts, &mut out, bincode::config::standard()).unwrap_err();
        assert!(out.full && out.bytes.capacity() < 101_000, "{} bytes", out.bytes.capacity());
    }

    #[test]
    fn the_most_that_so_many_bytes_can_hold_is_read() {
        let at_minimum = MEMORY_BYTES_MIN / GROWTH;
        for count in [0, 1, at_minimum - 10, at_minimum, at_minimum + 1, 1 << 18] {
            // In memory each takes 16 bytes, encoded one.
            let numbers = vec![0_u128; count];
            let bytes = encode("numbers", &numbers).unwrap();
            assert_eq!(decode::<Vec<u128>>("numbers", &bytes).unwrap(), numbers, "{count} numbers");
            let text = "a".repeat(count);
            assert_eq!(decode::<String>("text", &encode("text", &text).unwrap()).unwrap(), text);
        }
    }
}
