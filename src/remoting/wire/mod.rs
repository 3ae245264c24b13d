//! Converts between bytes and [`RemotingCommand`]: RocketMQ's framing, its two header serializations, and the
//! PROXY header that may precede the first frame. This module is pure, and knows nothing about request types,
//! sockets or Raft.
//!
//! ```text
//! length (4) │ serialization (1) │ header length (3) │ header │ body
//! ```
//!
//! - [`Decoder`] decodes a connection's bytes into commands, checking limits first.
//! - [`Template`] matches a header that differs from an earlier one in one field. The decoder caches one.
//! - [`encode()`] appends a command to a buffer.
//!
//! Memory use grows with the bytes actually received, never with a declared length.

mod command;
mod decoder;
mod encode;
mod ext_fields;
mod header_binary;
mod header_cache;
mod header_json;
pub mod json;
mod proxy;
mod template;

pub mod codes;

pub(crate) use command::release_name;
pub use command::{FLAG_ONEWAY, FLAG_RESPONSE, Head, Language, RemotingCommand, Serialization};
pub use decoder::{Decoder, TLS_HANDSHAKE, Transport, WireError};
pub use encode::{encode, encode_head};
pub use ext_fields::ExtFields;
pub use template::{Filled, Template};

/// The maximum frame size in bytes, including the length field.
pub const FRAME_MAX_BYTES: usize = storage::limits::CLIENT_FRAME_BYTES_MAX;

/// The version number in our frames. Matches RocketMQ 5.3.3, whose responses this nameserver reproduces.
pub const OUR_VERSION: i32 = 479;
