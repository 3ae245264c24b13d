//! Backups: the tables at one revision, as a self-verifying byte stream.
//!
//! ```text
//! backup = magic [u8; 8] · format u16 LE · header frame · one frame per chunk · empty frame
//! frame  = length u32 LE · checksum u64 LE · bytes
//! ```
//!
//! The chunks are snapshot chunks and end with the state hash. Each checksum (XXH3) is seeded with the
//! previous one, which detects missing, reordered and foreign frames as well as flipped bits. The first seed is
//! the format minus 1.
//!
//! A later format may change only the chunks, so that a backup job can [`verify`] what upgraded nodes send.

use crate::route_info::{LoadError, Loader};
use crate::snapshots::CHUNK_BYTES_MAX;
use crate::{LogId, RouteInfo, format};
use serde::{Deserialize, Serialize};
use std::io::{self, Read};
use twox_hash::XxHash3_64;

/// The backup format version.
pub const BACKUP_FORMAT: u16 = 1;
const MAGIC: [u8; 8] = *b"rnsback\n";
const HEAD: &str = "backup header";

/// The backup header, which records where and when the backup was taken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHead {
    /// The cluster that was backed up.
    pub cluster_id: u128,
    /// The node that took the backup.
    pub node_id: u64,
    /// Last entry applied to the tables.
    pub revision: LogId,
    /// Wall-clock time on that node, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// Set if no leader confirmed the revision, so the cluster may already have acknowledged later writes.
    pub stale: bool,
    /// The release that the node was running.
    pub release: String,
}

/// An error reading a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The input is not a backup.
    #[error("it is not a backup of raft-namesrv")]
    Foreign,
    /// The backup was written by a newer release.
    #[error(
        "it has format {0}, but this build reads {BACKUP_FORMAT}; use the release that wrote it, or a later one"
    )]
    Format(u16),
    /// The backup is corrupt or truncated.
    #[error("it is damaged at offset {offset}: {reason}")]
    Damaged {
        /// Byte offset of the affected frame.
        offset: u64,
        /// The check that failed.
        reason: String,
    },
    /// The frames are intact, but the tables in them are invalid.
    #[error(transparent)]
    Tables(#[from] Box<LoadError>),
    /// Reading the input failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Writes a backup of the tables to `out`, one frame at a time.
///
/// # Errors
/// Fails if `out` fails or the tables cannot be encoded.
pub fn write(
    head: &BackupHead,
    table: &RouteInfo,
    mut out: impl FnMut(Vec<u8>) -> io::Result<()>,
) -> io::Result<()> {
    out([&MAGIC[..], &BACKUP_FORMAT.to_le_bytes()].concat())?;
    let mut checksum = first_seed(BACKUP_FORMAT);
    for bytes in [format::encode(HEAD, head)].into_iter().chain(table.chunks()).chain([Ok(Vec::new())]) {
        let bytes = bytes.map_err(io::Error::other)?;
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        checksum = XxHash3_64::oneshot_with_seed(checksum, &bytes);
        out([&length.to_le_bytes()[..], &checksum.to_le_bytes(), &bytes].concat())?;
    }
    Ok(())
}

/// Reads and verifies a whole backup.
///
/// # Errors
/// See [`BackupError`].
pub fn read(source: impl Read) -> Result<(BackupHead, RouteInfo), BackupError> {
    let Verified { head, table, .. } = verify(source)?;
    Ok((head, table?))
}

/// A backup that is complete, and whose checksums are right.
#[derive(Debug)]
pub struct Verified {
    /// Its format version.
    pub format: u16,
    /// Its header.
    pub head: BackupHead,
    /// Its tables, or why only a newer release can read them.
    pub table: Result<RouteInfo, BackupError>,
}

/// Like [`read`], but also accepts a backup of a newer release.
///
/// # Errors
/// See [`BackupError`].
pub fn verify(source: impl Read) -> Result<Verified, BackupError> {
    let mut frames = Frames { source, offset: 0, frame_offset: 0, checksum: 0 };
    match frames.array() {
        Ok(MAGIC) => {}
        Err(error @ BackupError::Io(_)) => return Err(error),
        _ => return Err(BackupError::Foreign),
    }
    let format = u16::from_le_bytes(frames.array()?);
    frames.checksum = first_seed(format);
    let head: BackupHead =
        format::decode(HEAD, &frames.next()?).map_err(|e| frames.damaged(&e.to_string()))?;
    let mut loading =
        if format == BACKUP_FORMAT { Ok(Loader::new()) } else { Err(BackupError::Format(format)) };
    while let Some(chunk) = Some(frames.next()?).filter(|chunk| !chunk.is_empty()) {
        let Ok(loader) = &mut loading else { continue };
        match loader.chunk(&chunk) {
            Err(newer @ (LoadError::Version { .. } | LoadError::Format { .. })) => {
                loading = Err(Box::new(newer).into());
            }
            loaded => loaded.map_err(Box::new)?,
        }
    }
    if frames.source.read(&mut [0])? > 0 {
        return Err(frames.damaged("unexpected data after the last frame"));
    }
    let table = match loading {
        Ok(loader) => Ok(loader.finish().map_err(Box::new)?),
        Err(newer) => Err(newer),
    };
    if table.as_ref().is_ok_and(|table| table.revision() != Some(head.revision)) {
        return Err(frames.damaged("the revision of the tables does not match the header"));
    }
    Ok(Verified { format, head, table })
}

/// Makes the checksums cover the format, so that a flipped bit in it does not pass for a newer release.
fn first_seed(format: u16) -> u64 {
    u64::from(format).wrapping_sub(1)
}

/// Reads frames and verifies their checksums.
struct Frames<R> {
    source: R,
    offset: u64,
    /// Offset of the most recent frame.
    frame_offset: u64,
    checksum: u64,
}

impl<R: Read> Frames<R> {
    fn next(&mut self) -> Result<Vec<u8>, BackupError> {
        self.frame_offset = self.offset;
        let length = u32::from_le_bytes(self.array()?) as usize;
        let written = u64::from_le_bytes(self.array()?);
        if length > CHUNK_BYTES_MAX {
            return Err(self.damaged("frame exceeds the maximum length"));
        }
        let mut bytes = vec![0; length];
        self.fill(&mut bytes)?;
        self.checksum = XxHash3_64::oneshot_with_seed(self.checksum, &bytes);
        if self.checksum == written { Ok(bytes) } else { Err(self.damaged("checksum mismatch")) }
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], BackupError> {
        let mut bytes = [0; N];
        self.fill(&mut bytes).map(|()| bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), BackupError> {
        self.offset += bytes.len() as u64;
        self.source.read_exact(bytes).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => self.damaged("unexpected end of file"),
            _ => error.into(),
        })
    }

    fn damaged(&self, reason: &str) -> BackupError {
        BackupError::Damaged { offset: self.frame_offset, reason: reason.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Change, Command, Origin, PutKv};

    fn frames(value: &str) -> (BackupHead, Vec<Vec<u8>>) {
        let mut table = RouteInfo::default();
        let revision = LogId { term: 2, index: 7 };
        let put = PutKv { namespace: "n".into(), key: "k".into(), value: Some(value.into()) };
        table.apply_entry(revision, &[Command { origin: Origin::default(), change: Change::PutKv(put) }]);
        let unix_ms = value.len() as u64;
        let head =
            BackupHead { cluster_id: 9, node_id: 3, revision, unix_ms, stale: false, release: "1".into() };
        let mut frames = Vec::new();
        let out = |frame| {
            frames.push(frame);
            Ok(())
        };
        write(&head, &table, out).unwrap();
        (head, frames)
    }

    /// Its chunks are in a format that this build does not know.
    fn of_newer_release(format: u16) -> Vec<u8> {
        let mut bytes = [&MAGIC[..], &format.to_le_bytes()].concat();
        let mut checksum = first_seed(format);
        for frame in [&format::encode(HEAD, &frames("v").0).unwrap()[..], &[9; 20], &[9; 30], &[]] {
            checksum = XxHash3_64::oneshot_with_seed(checksum, frame);
            bytes.extend([&(frame.len() as u32).to_le_bytes()[..], &checksum.to_le_bytes(), frame].concat());
        }
        bytes
    }

    #[test]
    fn multi_chunk_backup_round_trips() {
        let value = "v".repeat(3 * CHUNK_BYTES_MAX);
        let (head, frames) = frames(&value);
        let (found, table) = read(&frames.concat()[..]).unwrap();
        assert_eq!((found, &**table.kv("n", "k").unwrap()), (head, &*value));
    }

    #[test]
    fn bit_flips_truncation_and_trailing_bytes_are_rejected() {
        for bytes in [frames("v").1.concat(), of_newer_release(1), of_newer_release(2)] {
            verify(&bytes[..]).unwrap();
            for at in 0..bytes.len() {
                assert!(verify(&bytes[..at]).is_err(), "truncated at {at}");
                for bit in 0..8 {
                    let mut changed = bytes.clone();
                    changed[at] ^= 1 << bit;
                    assert!(verify(&changed[..]).is_err(), "bit {bit} at {at}");
                }
            }
            assert!(verify(&[&bytes[..], &[0]].concat()[..]).is_err());
        }
    }

    #[test]
    fn frames_from_another_backup_are_rejected() {
        let mixed = [&frames("v").1[..2], &frames("other").1[2..]].concat().concat();
        assert!(matches!(read(&mixed[..]), Err(BackupError::Damaged { .. })));
    }

    #[test]
    fn newer_format_is_not_reported_as_corruption() {
        assert!(matches!(read(&of_newer_release(2)[..]), Err(BackupError::Format(2))));
    }
}
