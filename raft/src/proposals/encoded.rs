//! A command is encoded once, on the node that received it. The same bytes are then measured, hashed,
//! forwarded and appended.

use crate::util::{Cost, Priority, offload};
use bytes::Bytes;
use storage::Command;
use storage::command::Origin;
use storage::format::{self, FormatError};
use storage::limits::COMMAND_BYTES_MAX;
use twox_hash::XxHash3_128;

/// Encoded size of a command's origin, excluding the peer address.
const ORIGIN_BYTES: usize = 32;

/// A command and its encoded change. Errors are reasons for refusing the command.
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
            Err(FormatError::TooLarge { .. }) => Err(too_large()),
            Err(other) => Err(other.to_string()),
        }
    }

    /// Like [`Self::new`], but offloads large commands.
    pub(crate) async fn encode(command: Command) -> Result<Self, String> {
        let cost = Cost::rows(command.change.parts());
        offload(cost, Priority::Low, move || Self::new(command)).await.map_err(|e| e.to_string())?
    }

    /// Decodes a command forwarded by another node.
    pub(crate) async fn decode(origin: Origin, bytes: Bytes) -> Result<Self, String> {
        // As in `new`, the format number does not count.
        if origin_bytes(&origin) + bytes.len().saturating_sub(1) > COMMAND_BYTES_MAX {
            return Err(too_large());
        }
        let cost = Cost::parse(bytes.len());
        let decode = move || {
            let change = format::decode("command", &bytes).map_err(|e| e.to_string())?;
            Ok(Self { command: Command { origin, change }, change: bytes })
        };
        offload(cost, Priority::Low, decode).await.map_err(|e| e.to_string())?
    }

    /// Hashes the change for deduplication. Large changes are offloaded.
    pub(super) async fn hash(&self, seed: u64) -> Result<u128, String> {
        let change = self.change.clone();
        let hash = move || XxHash3_128::oneshot_with_seed(seed, &change);
        // Not at low priority: the command holds capacity that others are waiting for.
        offload(Cost::copy(self.change.len()), Priority::Normal, hash).await.map_err(|e| e.to_string())
    }

    /// Returns an upper bound on the command's size in an entry.
    pub(super) fn bytes(&self) -> usize {
        origin_bytes(&self.command.origin) + self.change.len()
    }
}

fn origin_bytes(origin: &Origin) -> usize {
    ORIGIN_BYTES + origin.peer.len()
}

fn too_large() -> String {
    format!("the command is too large: the limit is {COMMAND_BYTES_MAX} bytes")
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::Change;
    use storage::command::PutKv;

    #[tokio::test]
    async fn forwarded_and_local_commands_have_the_same_size_limit() {
        let put = |bytes| {
            Change::PutKv(PutKv {
                namespace: "n".into(),
                key: "k".into(),
                value: Some("v".repeat(bytes).into()),
            })
        };
        let around_value = format::encode("command", &put(1 << 20)).unwrap().len() - 1 - (1 << 20);
        let largest = COMMAND_BYTES_MAX - ORIGIN_BYTES - around_value;
        let mut results = Vec::new();
        for change in [put(largest), put(largest + 1)] {
            let forwarded = format::encode("command", &change).unwrap().into();
            let there = EncodedCommand::decode(Origin::default(), forwarded).await.map(drop);
            assert_eq!(there, EncodedCommand::new(Command { origin: Origin::default(), change }).map(drop));
            results.push(there);
        }
        assert_eq!(results, [Ok(()), Err(too_large())]);
    }
}
