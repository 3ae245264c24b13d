//! Commands as the bytes of a log entry: behind the cluster version that they need, as format number.

use crate::command::Command;
use crate::format::{self, FormatError};
use crate::{ClusterVersion, LogId};
use bytes::Bytes;

const WHAT: &str = "log entry";

/// The bytes of an entry with these commands.
///
/// # Errors
/// They are too many bytes.
pub fn encode(commands: &[Command]) -> Result<Vec<u8>, FormatError> {
    format::encode_as(needed_by(commands).0, WHAT, &commands)
}

/// The same bytes as [`encode`] gives, of commands whose changes [`format::encode`] has encoded already.
///
/// # Errors
/// An origin is too many bytes.
pub fn join(commands: &[Command], changes: &[Bytes]) -> Result<Vec<u8>, FormatError> {
    let mut bytes = format::encode_as(needed_by(commands).0, WHAT, &(commands.len() as u64))?;
    bytes.reserve(changes.iter().map(Bytes::len).sum());
    for (command, change) in commands.iter().zip(changes) {
        for part in [&format::encode(WHAT, &command.origin)?[..], change] {
            // Without its own format number.
            bytes.extend_from_slice(part.get(1..).unwrap_or_default());
        }
    }
    Ok(bytes)
}

/// The commands of an entry. `known`: the newest cluster version that the reader knows.
///
/// # Errors
/// The entry needs a later version ([`FormatError::Version`]), or is damaged.
pub fn decode(bytes: &[u8], known: ClusterVersion) -> Result<Vec<Command>, FormatError> {
    let commands: Vec<Command> = format::decode_up_to(known.0, WHAT, bytes)?;
    let (needed, stated) = (needed_by(&commands), needed_version(bytes));
    if needed > stated {
        let reason = format!("it states cluster version {stated}, and its commands need {needed}");
        return Err(FormatError::Broken { what: WHAT, reason });
    }
    Ok(commands)
}

fn needed_by(commands: &[Command]) -> ClusterVersion {
    commands.iter().map(|command| command.change.needs_version()).max().unwrap_or_default()
}

/// The cluster version that an entry with these bytes needs.
#[must_use]
pub fn needed_version(bytes: &[u8]) -> ClusterVersion {
    bytes.first().map_or(ClusterVersion::FIRST, |format| ClusterVersion(*format))
}

/// Why a node that knows versions up to `known` does not take an entry.
#[must_use]
pub fn not_known(id: LogId, needed: ClusterVersion, known: ClusterVersion) -> String {
    let advice = needed.build_needed();
    format!("entry {id} needs cluster version {needed}, and this build knows {known}: {advice}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Change;
    use crate::command::{DeleteKv, Origin, PutKv};

    fn command(change: Change) -> Command {
        Command { origin: Origin::default(), change }
    }

    #[test]
    fn joined_changes_are_the_bytes_of_their_entry() {
        for count in [0, 1, 250, 251, 512] {
            let delete = |n: u64| DeleteKv { namespace: "n".into(), key: n.to_string().into() };
            let origin = |n| Origin { node: n, peer: "a:1".into(), unix_ms: n << 32 };
            let batch: Vec<_> = (0..count)
                .map(|n| Command { origin: origin(n), change: Change::DeleteKv(delete(n)) })
                .collect();
            let changes: Vec<Bytes> = batch
                .iter()
                .map(|command| format::encode("change", &command.change).unwrap().into())
                .collect();
            assert_eq!(join(&batch, &changes).unwrap(), encode(&batch).unwrap(), "{count} commands");
        }
    }

    #[test]
    fn an_entry_has_the_version_of_the_latest_of_its_commands() {
        let old = || command(Change::DeleteKv(DeleteKv { namespace: "n".into(), key: "k".into() }));
        let put = PutKv { namespace: "n".into(), key: "k".into(), value: None };
        let batch = [old(), command(Change::PutKvOfTheNextVersion(put)), old()];
        let bytes = encode(&batch).unwrap();
        assert_eq!(needed_version(&bytes), ClusterVersion(2));
        assert_eq!(decode(&bytes, ClusterVersion(3)).unwrap(), batch);
        let refused = decode(&bytes, ClusterVersion(1)).unwrap_err();
        assert_eq!(refused.to_string(), "log entry has format 2, this version reads up to 1");
        assert_eq!(encode(&[old()]).unwrap(), format::encode("entry", &[old()].to_vec()).unwrap());
        assert_eq!(needed_version(&encode(&[]).unwrap()), ClusterVersion::FIRST);
    }

    #[test]
    fn the_raise_of_the_version_stops_a_node_that_does_not_know_it() {
        let bytes = encode(&[command(Change::RaiseClusterVersion(ClusterVersion(7)))]).unwrap();
        assert!(matches!(decode(&bytes, ClusterVersion(6)), Err(FormatError::Version { found: 7, .. })));
        assert!(decode(&bytes, ClusterVersion(7)).is_ok());
        assert!(decode(&[0, 0], ClusterVersion(7)).is_err(), "there is no version 0");
        let understated = [&[1], &bytes[1..]].concat();
        let refused = decode(&understated, ClusterVersion(6)).unwrap_err().to_string();
        assert!(refused.contains("it states cluster version 1, and its commands need 7"), "{refused}");
    }
}
