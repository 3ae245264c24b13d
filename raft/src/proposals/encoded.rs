//! A command is encoded once, at the node that was asked. These bytes are measured, hashed, forwarded and put into the entry.

use crate::local::background;
use bytes::Bytes;
use storage::Command;
use storage::command::Origin;
use storage::format::{self, FormatError};
use storage::limits::COMMAND_BYTES_MAX;

/// A command's origin without the address of the peer, encoded, bytes.
const ORIGIN_BYTES: usize = 32;
/// A command of no more parts is encoded at once; one of no more bytes is decoded at once.
const INLINE_PARTS_MAX: usize = 500;
const INLINE_BYTES_MAX: usize = 64 << 10;

/// A command with the bytes of its change. Errors are reasons to refuse it.
#[derive(Clone)]
pub(crate) struct EncodedCommand {
    pub(super) command: Command,
    pub(super) change: Bytes,
}

impl EncodedCommand {
    /// Encodes a command, unless it is too large.
    pub(super) fn new(command: Command) -> Result<Self, String> {
        let bytes_max = COMMAND_BYTES_MAX.saturating_sub(origin_bytes(&command.origin));
        match format::encode_within("command", &command.change, bytes_max) {
            Ok(change) => Ok(Self { command, change: change.into_boxed_slice().into() }),
            Err(FormatError::TooLarge { .. }) => {
                Err(format!("the command is too large: of its bytes at most {COMMAND_BYTES_MAX} are taken"))
            }
            Err(other) => Err(other.to_string()),
        }
    }

    /// The same; a large command is encoded beside the caller's thread.
    pub(crate) async fn encode(command: Command) -> Result<Self, String> {
        beside_if(command.change.parts() > INLINE_PARTS_MAX, move || Self::new(command)).await
    }

    /// A command that another node has encoded and forwarded.
    pub(crate) async fn decode(origin: Origin, bytes: Bytes) -> Result<Self, String> {
        let is_large = bytes.len() > INLINE_BYTES_MAX;
        let decode = move || {
            let change = format::decode("command", &bytes).map_err(|e| e.to_string())?;
            Ok(Self { command: Command { origin, change }, change: bytes })
        };
        beside_if(is_large, decode).await
    }

    /// Its size in an entry, at most.
    pub(super) fn bytes(&self) -> usize {
        origin_bytes(&self.command.origin) + self.change.len()
    }
}

fn origin_bytes(origin: &Origin) -> usize {
    ORIGIN_BYTES + origin.peer.len()
}

async fn beside_if(
    is_large: bool,
    work: impl FnOnce() -> Result<EncodedCommand, String> + Send + 'static,
) -> Result<EncodedCommand, String> {
    if is_large { background(work).await.map_err(|e| e.to_string())? } else { work() }
}
