//! Decodes the bytes of a connection into commands.

use super::header_cache::HeaderCache;
use super::{RemotingCommand, Serialization, header_binary, header_json, proxy};
use bytes::{Buf, BytesMut};
use std::net::SocketAddr;

/// How many bytes a new connection must send before decoding starts. The first 12 identify a PROXY header.
const DETECT_BYTES: usize = 12;
/// First byte of a TLS handshake.
pub const TLS_HANDSHAKE: u8 = 0x16;
/// Size of the length field.
const LENGTH_BYTES: usize = 4;
/// Size of the serialization byte and the header length, which is also the minimum frame length.
const MARK_BYTES: usize = 4;

/// A fatal decoding error. The connection must be closed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The peer sent a TLS handshake instead of a frame.
    #[error("received a TLS handshake, but TLS is not enabled on this port")]
    Tls,
    /// The PROXY protocol header cannot be parsed.
    #[error("invalid PROXY protocol header: {0}")]
    Proxy(&'static str),
    /// The length field is above the limit or below the minimum frame length.
    #[error("invalid frame length {claimed}: must be between {MARK_BYTES} and {max} bytes")]
    FrameLength {
        /// Value of the length field.
        claimed: u32,
        /// Largest allowed value.
        max: usize,
    },
    /// The declared header length exceeds the frame.
    #[error("header length {claimed} exceeds the {room} bytes left in the frame")]
    HeaderLength {
        /// The declared header length.
        claimed: usize,
        /// The bytes left in the frame.
        room: usize,
    },
    /// The serialization is neither JSON nor ROCKETMQ.
    #[error("unknown header serialization {0}")]
    Serialization(u8),
    /// The header cannot be parsed.
    #[error("invalid {serialization} header: {reason}")]
    Header {
        /// The header's serialization.
        serialization: Serialization,
        /// The parse error.
        reason: &'static str,
    },
}

/// Decodes the bytes of one connection. Each connection needs its own, because it may start with a PROXY
/// header.
#[derive(Debug)]
pub struct Decoder {
    frame_max_bytes: usize,
    stage: Stage,
    proxied: Option<SocketAddr>,
    cache: HeaderCache,
}

/// The protocol that a connection speaks after its PROXY header, if any.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    /// Plaintext frames.
    Plain,
    /// A TLS handshake.
    Tls,
}

/// How far the connection has been decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// At the first byte of the connection.
    Detect,
    /// After any PROXY header, before the first frame.
    FirstByte,
    /// Decoding frames.
    Frames,
}

impl Decoder {
    /// Creates a decoder for a new server connection. `frame_max_bytes` includes the length field.
    #[must_use]
    pub fn new(frame_max_bytes: usize) -> Self {
        Self { frame_max_bytes, stage: Stage::Detect, proxied: None, cache: HeaderCache::default() }
    }

    /// Creates a decoder for a client's responses, without PROXY or TLS detection.
    #[must_use]
    pub fn for_client() -> Self {
        Self::for_client_within(super::FRAME_MAX_BYTES)
    }

    pub(crate) fn for_client_within(frame_max_bytes: usize) -> Self {
        Self { stage: Stage::Frames, ..Self::new(frame_max_bytes) }
    }

    /// Returns the peer's address from the PROXY header, if there was one.
    #[must_use]
    pub fn proxied(&self) -> Option<SocketAddr> {
        self.proxied
    }

    /// Returns the size of the first frame, including its length field, if that field has arrived and is
    /// valid. The frame itself may be incomplete.
    #[must_use]
    pub fn front_bytes(&self, buf: &BytesMut) -> Option<usize> {
        if self.stage != Stage::Frames {
            return None;
        }
        Some(self.frame_length(buf).ok()?? + LENGTH_BYTES)
    }

    /// Decodes the header of the first frame, whose body may be incomplete. Returns `None` until the header has
    /// arrived.
    pub(crate) fn peek_header(&self, buf: &BytesMut) -> Option<Result<RemotingCommand, WireError>> {
        let (serialization, length) = mark(buf, self.front_bytes(buf)? - LENGTH_BYTES).ok()??;
        Some(decode_header(serialization, buf.get(LENGTH_BYTES + MARK_BYTES..)?.get(..length)?))
    }

    /// Removes the next command from the front of `buf`. Returns `None` if more bytes are needed.
    ///
    /// # Errors
    /// The bytes are not a valid command. The caller must close the connection and discard `buf`.
    pub fn next(&mut self, buf: &mut BytesMut) -> Result<Option<RemotingCommand>, WireError> {
        if !self.has_begun() {
            match self.begin(buf)? {
                None => return Ok(None),
                Some(Transport::Tls) => return Err(WireError::Tls),
                Some(Transport::Plain) => {}
            }
        }
        let Some(length) = self.frame_length(buf)? else { return Ok(None) };
        let Some((serialization, header_length)) = mark(buf, length)? else { return Ok(None) };
        let Some(frame) = buf.get(..LENGTH_BYTES + length) else { return Ok(None) };
        if let Some(command) = self.cache.get(frame) {
            buf.advance(frame.len());
            return Ok(Some(command));
        }
        let rest = frame.get(LENGTH_BYTES + MARK_BYTES..).unwrap_or_default();
        let (header, body) = rest.split_at_checked(header_length).unwrap_or((rest, &[]));
        let body_length = body.len();
        let mut command = decode_header(serialization, header)?;
        self.cache.insert(frame, &command);
        buf.advance(LENGTH_BYTES + MARK_BYTES + header_length);
        if body_length > 0 {
            command.body = buf.split_to(body_length).freeze();
        }
        Ok(Some(command))
    }

    /// Returns whether [`Decoder::begin`] has detected the transport.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        self.stage == Stage::Frames
    }

    /// Decodes the start of a connection. Returns `None` if more bytes are needed. A server that supports TLS
    /// calls this first, and passes the decrypted bytes to [`Decoder::next`].
    ///
    /// # Errors
    /// The PROXY header is invalid.
    pub fn begin(&mut self, buf: &mut BytesMut) -> Result<Option<Transport>, WireError> {
        if self.stage == Stage::Detect {
            if buf.len() < DETECT_BYTES {
                return Ok(None);
            }
            match proxy::parse(buf).map_err(WireError::Proxy)? {
                proxy::Parsed::Incomplete => return Ok(None),
                proxy::Parsed::Absent => {}
                proxy::Parsed::Present { length, source } => {
                    buf.advance(length);
                    self.proxied = source;
                }
            }
            self.stage = Stage::FirstByte;
        }
        let Some(&first) = buf.first() else { return Ok(None) };
        self.stage = Stage::Frames;
        Ok(Some(if first == TLS_HANDSHAKE { Transport::Tls } else { Transport::Plain }))
    }

    /// Returns the first frame's length as soon as its length field has arrived.
    fn frame_length(&self, buf: &BytesMut) -> Result<Option<usize>, WireError> {
        let Some(claimed) = buf.first_chunk().map(|bytes| u32::from_be_bytes(*bytes)) else {
            return Ok(None);
        };
        let max = self.frame_max_bytes.saturating_sub(LENGTH_BYTES);
        match usize::try_from(claimed) {
            Ok(length) if (MARK_BYTES..=max).contains(&length) => Ok(Some(length)),
            _ => Err(WireError::FrameLength { claimed, max }),
        }
    }
}

fn decode_header(serialization: Serialization, header: &[u8]) -> Result<RemotingCommand, WireError> {
    let decoded = match serialization {
        Serialization::Json => header_json::decode(header),
        Serialization::RocketMq => header_binary::decode(header),
    };
    decoded.map_err(|reason| WireError::Header { serialization, reason })
}

/// Returns the first frame's serialization and header length as soon as they have arrived, so that they are
/// validated without waiting for the rest of the frame.
fn mark(buf: &BytesMut, length: usize) -> Result<Option<(Serialization, usize)>, WireError> {
    let mark = buf.get(LENGTH_BYTES..).and_then(<[u8]>::first_chunk::<MARK_BYTES>);
    let Some(&[serialization, high, middle, low]) = mark else { return Ok(None) };
    let serialization =
        Serialization::from_byte(serialization).ok_or(WireError::Serialization(serialization))?;
    let claimed = u32::from_be_bytes([0, high, middle, low]) as usize;
    let room = length - MARK_BYTES;
    if claimed > room {
        Err(WireError::HeaderLength { claimed, room })
    } else {
        Ok(Some((serialization, claimed)))
    }
}

#[cfg(test)]
mod tests;
