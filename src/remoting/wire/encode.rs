//! Encodes commands into frames.

use super::{Head, Serialization, header_binary, header_json};
use bytes::{BufMut, BytesMut};

/// Appends a complete frame to `out`.
pub fn encode(head: &Head<'_>, body: &[u8], serialization: Serialization, out: &mut BytesMut) {
    encode_head(head, body.len(), serialization, out);
    out.extend_from_slice(body);
}

/// Appends everything in a frame except the body. The caller writes the `body_bytes` of the body next, which
/// avoids copying a large one.
pub fn encode_head(head: &Head<'_>, body_bytes: usize, serialization: Serialization, out: &mut BytesMut) {
    let start = out.len();
    out.put_u64(0); // length and mark, filled in below
    match serialization {
        Serialization::Json => header_json::encode(head, out),
        Serialization::RocketMq => header_binary::encode(head, out),
    }
    let header_bytes = out.len() - start - 8;
    // Headers are far below 16 MiB and frames below 4 GiB, because a request's size bounds that of its
    // response.
    let length = u32::try_from(4 + header_bytes + body_bytes).unwrap_or(u32::MAX);
    let mark = u32::from(serialization.byte()) << 24
        | (u32::try_from(header_bytes).unwrap_or(u32::MAX) & 0x00FF_FFFF);
    if let Some(prefix) = out.get_mut(start..start + 8) {
        prefix.copy_from_slice(&(u64::from(length) << 32 | u64::from(mark)).to_be_bytes());
    }
}
