//! Encodes commands as the payload of a log entry.

use crate::consensus::verified::VerifiedEntry;
use crate::util::{Cost, Priority, offload};
use bytes::Bytes;
use std::io;
use storage::limits::ENTRY_BYTES_MAX;
use storage::{Command, entry};

/// Encodes `commands` as one entry.
///
/// # Errors
/// The entry is too large or does not round-trip. It must not be appended.
pub(crate) fn encode(commands: &[Command]) -> io::Result<Bytes> {
    Ok(check(entry::encode(commands).map_err(io::Error::other)?, commands)?.bytes)
}

/// Like [`encode`], for commands whose changes are already encoded. Large entries are offloaded.
pub(super) async fn join(commands: Vec<Command>, changes: Vec<Bytes>) -> io::Result<VerifiedEntry> {
    let cost = Cost::parse(changes.iter().map(Bytes::len).sum());
    let join = move || {
        let bytes = entry::join(&commands, &changes).map_err(io::Error::other)?;
        check(bytes, &commands)
    };
    offload(cost, Priority::Normal, join).await?
}

/// Verifies that the entry decodes within the limits that every later reader applies. An undecodable entry
/// would stop every node that applies it, and again on every restart.
fn check(bytes: Vec<u8>, commands: &[Command]) -> io::Result<VerifiedEntry> {
    if bytes.len() > ENTRY_BYTES_MAX {
        let count = commands.len();
        let bytes = bytes.len();
        let reason =
            format!("an entry of {count} commands has {bytes} bytes; the limit is {ENTRY_BYTES_MAX}");
        return Err(io::Error::other(reason));
    }
    let read = entry::decode(&bytes, entry::needed_version(&bytes)).map_err(io::Error::other)?;
    if read != commands {
        return Err(io::Error::other("the log entry does not decode to the original commands"));
    }
    // The log accounts for cached entries by length, so drop any spare capacity.
    Ok(VerifiedEntry { bytes: bytes.into_boxed_slice().into(), commands: read })
}

#[cfg(test)]
mod tests;
