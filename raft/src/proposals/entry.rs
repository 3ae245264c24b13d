//! Commands as the bytes of a log entry.

use crate::util::{Cost, Priority, offload};
use bytes::Bytes;
use std::io;
use storage::limits::ENTRY_BYTES_MAX;
use storage::{Command, entry};

/// The bytes of an entry with these commands.
///
/// # Errors
/// The entry is too large, or cannot be read back. Nothing of it may be appended.
pub(crate) fn encode(commands: &[Command]) -> io::Result<Bytes> {
    check(entry::encode(commands).map_err(io::Error::other)?, commands)
}

/// The same for commands whose changes are encoded already; large ones beside the caller's thread.
pub(super) async fn join(commands: Vec<Command>, changes: Vec<Bytes>) -> io::Result<(Bytes, Vec<Command>)> {
    let cost = Cost::copy(changes.iter().map(Bytes::len).sum());
    let join = move || {
        let bytes = entry::join(&commands, &changes).map_err(io::Error::other)?;
        Ok((check(bytes, &commands)?, commands))
    };
    offload(cost, Priority::Normal, join).await?
}

/// To ensure correctness: what is appended can be applied. The bytes are decoded, by the limits of all later readers,
/// since an entry that does not decode would stop every node that applies it, and stop it again at each start.
fn check(bytes: Vec<u8>, commands: &[Command]) -> io::Result<Bytes> {
    if bytes.len() > ENTRY_BYTES_MAX {
        let (count, bytes) = (commands.len(), bytes.len());
        let reason =
            format!("an entry of {count} commands has {bytes} bytes, at most {ENTRY_BYTES_MAX} are taken");
        return Err(io::Error::other(reason));
    }
    let read = entry::decode(&bytes, entry::needed_version(&bytes)).map_err(io::Error::other)?;
    if read != commands {
        return Err(io::Error::other("the log entry reads back as other commands"));
    }
    // The log counts an entry in memory by its length, so it must hold no spare room.
    Ok(bytes.into_boxed_slice().into())
}

#[cfg(test)]
mod tests;
