//! The values in a snapshot's database: the chunks, and a pointer record that describes them.

use crate::format::{self, FORMAT};
use crate::snapshots::{CHUNK_BYTES_MAX, SnapshotMeta};
use serde::{Deserialize, Serialize};

/// Key of the pointer record. Chunk keys are four bytes long, so they cannot collide with it.
pub(super) const POINTER_KEY: &[u8] = b"pointer";

/// The manifest of a complete snapshot. Written only after every chunk is durable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pointer {
    pub(super) meta: SnapshotMeta,
    /// Number of chunks.
    pub(super) chunks: u32,
    /// Total size of all chunks.
    pub(super) bytes: u64,
    /// XXH3 (128 bits) over all chunks in order.
    pub(super) hash: u128,
}

pub(super) fn chunk_key(number: u32) -> [u8; 4] {
    number.to_be_bytes()
}

/// Encodes a chunk as format number, checksum and data. The checksum also covers the chunk number.
pub(super) fn encode_chunk(number: u32, bytes: &[u8]) -> Vec<u8> {
    let mut value = Vec::with_capacity(HEADER_BYTES + bytes.len());
    value.push(FORMAT);
    value.extend_from_slice(&checksum(number, bytes).to_le_bytes());
    value.extend_from_slice(bytes);
    value
}

/// Verifies a stored chunk and returns its data.
pub(super) fn decode_chunk(number: u32, value: &[u8]) -> Result<&[u8], String> {
    let Some((&[found, a, b, c, d], bytes)) = value.split_first_chunk::<HEADER_BYTES>() else {
        return Err(format!("chunk {number} has only {} bytes", value.len()));
    };
    if found != FORMAT {
        return Err(format!("chunk {number} has format {found}, but this version reads {FORMAT}"));
    }
    if bytes.len() > CHUNK_BYTES_MAX {
        return Err(format!("chunk {number} has {} bytes, more than {CHUNK_BYTES_MAX}", bytes.len()));
    }
    if checksum(number, bytes) != u32::from_le_bytes([a, b, c, d]) {
        return Err(format!("the checksum of chunk {number} does not match"));
    }
    Ok(bytes)
}

/// Format number and checksum.
const HEADER_BYTES: usize = 5;

fn checksum(number: u32, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&number.to_le_bytes());
    hasher.update(bytes);
    hasher.finalize()
}

/// Encodes a small record and appends its checksum.
pub(super) fn encode_checked<T: Serialize>(what: &'static str, value: &T) -> Result<Vec<u8>, String> {
    let mut bytes = format::encode(what, value).map_err(|e| e.to_string())?;
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
    Ok(bytes)
}

/// Returns the format number of an intact record written by a newer version. This relies on the format number
/// and checksum keeping their positions.
pub(super) fn later_format(bytes: &[u8]) -> Option<u8> {
    let (body, &sum) = bytes.split_last_chunk::<4>()?;
    let is_intact = crc32fast::hash(body) == u32::from_le_bytes(sum);
    body.first().copied().filter(|format| *format > FORMAT && is_intact)
}

/// Verifies and decodes the output of [`encode_checked`].
pub(super) fn decode_checked<T: for<'a> Deserialize<'a>>(
    what: &'static str,
    bytes: &[u8],
) -> Result<T, String> {
    let Some((body, &sum)) = bytes.split_last_chunk::<4>() else {
        return Err(format!("the {what} has only {} bytes", bytes.len()));
    };
    // Check the format number first, because a newer format may use a different checksum.
    match body.first() {
        Some(&FORMAT) | None => {}
        Some(found) => return Err(format!("the {what} has format {found}, but this version reads {FORMAT}")),
    }
    if crc32fast::hash(body) != u32::from_le_bytes(sum) {
        return Err(format!("the checksum of the {what} does not match"));
    }
    format::decode(what, body).map_err(|e| e.to_string())
}
