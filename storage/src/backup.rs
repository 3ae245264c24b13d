//! A backup: the tables at one revision, as one stream of bytes that proves that it is whole.
//!
//! ```text
//! backup = magic [u8; 8] · format u16 LE · frame of the head · frame of each chunk · empty frame
//! frame  = length u32 LE · checksum u64 LE · bytes
//! ```
//! The chunks are those of a snapshot, and end with the hash of the state. Each checksum (XXH3) is seeded with the one
//! before it, so a frame that is missing, moved or of another backup shows as well as a changed bit.

use crate::route_info::{LoadError, Loader};
use crate::snapshots::CHUNK_BYTES_MAX;
use crate::{LogId, RouteInfo, format};
use serde::{Deserialize, Serialize};
use std::io::{self, Read};
use twox_hash::XxHash3_64;

/// Format of a backup.
pub const BACKUP_FORMAT: u16 = 1;
const MAGIC: [u8; 8] = *b"rnsback\n";
const HEAD: &str = "head of a backup";

/// Where and when a backup was made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHead {
    /// The cluster whose tables it holds.
    pub cluster_id: u128,
    /// The node that made it.
    pub node_id: u64,
    /// Last entry in the tables.
    pub revision: LogId,
    /// Wall clock of that node, milliseconds since 1970.
    pub unix_ms: u64,
    /// No leader confirmed the revision: the cluster may have acknowledged more by then.
    pub stale: bool,
    /// The release that the node ran.
    pub release: String,
}

/// Why bytes are not a backup that this build can use.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// Some other file.
    #[error("it is not a backup of raft-namesrv")]
    Foreign,
    /// Written by a later release.
    #[error(
        "it has format {0}, and this build reads {BACKUP_FORMAT}: use the release that made it, or a later one"
    )]
    Format(u16),
    /// Not what was written.
    #[error("it is damaged at offset {offset}: {reason}")]
    Damaged {
        /// Where the frame begins, bytes.
        offset: u64,
        /// What is wrong there.
        reason: String,
    },
    /// The frames are whole, and their tables are refused.
    #[error(transparent)]
    Tables(#[from] Box<LoadError>),
    /// The source failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Gives a backup of the tables to `out`, one frame at a time.
///
/// # Errors
/// `out` fails, or the tables do not encode.
pub fn write(
    head: &BackupHead,
    table: &RouteInfo,
    mut out: impl FnMut(Vec<u8>) -> io::Result<()>,
) -> io::Result<()> {
    out([&MAGIC[..], &BACKUP_FORMAT.to_le_bytes()].concat())?;
    let mut checksum = 0;
    for bytes in [format::encode(HEAD, head)].into_iter().chain(table.chunks()).chain([Ok(Vec::new())]) {
        let bytes = bytes.map_err(io::Error::other)?;
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        checksum = XxHash3_64::oneshot_with_seed(checksum, &bytes);
        out([&length.to_le_bytes()[..], &checksum.to_le_bytes(), &bytes].concat())?;
    }
    Ok(())
}

/// Reads a backup to its end, and checks all of it.
///
/// # Errors
/// See [`BackupError`].
pub fn read(source: impl Read) -> Result<(BackupHead, RouteInfo), BackupError> {
    let mut frames = Frames { source, offset: 0, frame_offset: 0, checksum: 0 };
    match frames.array() {
        Ok(MAGIC) => {}
        Err(error @ BackupError::Io(_)) => return Err(error),
        _ => return Err(BackupError::Foreign),
    }
    let found = u16::from_le_bytes(frames.array()?);
    if found != BACKUP_FORMAT {
        return Err(BackupError::Format(found));
    }
    let head: BackupHead =
        format::decode(HEAD, &frames.next()?).map_err(|e| frames.damaged(&e.to_string()))?;
    let mut loader = Loader::new();
    while let Some(chunk) = Some(frames.next()?).filter(|chunk| !chunk.is_empty()) {
        loader.chunk(&chunk).map_err(Box::new)?;
    }
    if frames.source.read(&mut [0])? > 0 {
        return Err(frames.damaged("bytes follow its end"));
    }
    let table = loader.finish().map_err(Box::new)?;
    if table.revision() != Some(head.revision) {
        return Err(frames.damaged("its tables are of another revision than its head names"));
    }
    Ok((head, table))
}

/// Reads frames and compares their checksums.
struct Frames<R> {
    source: R,
    offset: u64,
    /// Where the last frame began.
    frame_offset: u64,
    checksum: u64,
}

impl<R: Read> Frames<R> {
    fn next(&mut self) -> Result<Vec<u8>, BackupError> {
        self.frame_offset = self.offset;
        let length = u32::from_le_bytes(self.array()?) as usize;
        let written = u64::from_le_bytes(self.array()?);
        if length > CHUNK_BYTES_MAX {
            return Err(self.damaged("a frame is longer than any that is written"));
        }
        let mut bytes = vec![0; length];
        self.fill(&mut bytes)?;
        self.checksum = XxHash3_64::oneshot_with_seed(self.checksum, &bytes);
        if self.checksum == written { Ok(bytes) } else { Err(self.damaged("a checksum does not match")) }
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], BackupError> {
        let mut bytes = [0; N];
        self.fill(&mut bytes).map(|()| bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), BackupError> {
        self.offset += bytes.len() as u64;
        self.source.read_exact(bytes).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => self.damaged("it ends too early"),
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
        let (mut table, revision) = (RouteInfo::default(), LogId { term: 2, index: 7 });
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

    #[test]
    fn a_backup_of_several_chunks_is_read_as_it_was_written() {
        let value = "v".repeat(3 * CHUNK_BYTES_MAX);
        let (head, frames) = frames(&value);
        let (found, table) = read(&frames.concat()[..]).unwrap();
        assert_eq!((found, &**table.kv("n", "k").unwrap()), (head, &*value));
    }

    #[test]
    fn each_changed_bit_each_cut_and_each_addition_is_refused() {
        let bytes = frames("v").1.concat();
        for at in 0..bytes.len() {
            assert!(read(&bytes[..at]).is_err(), "cut at {at}");
            for bit in 0..8 {
                let mut changed = bytes.clone();
                changed[at] ^= 1 << bit;
                assert!(read(&changed[..]).is_err(), "bit {bit} at {at}");
            }
        }
        assert!(read(&[&bytes[..], &[0]].concat()[..]).is_err());
    }

    #[test]
    fn the_tables_of_one_backup_do_not_pass_behind_the_head_of_another() {
        let mixed = [&frames("v").1[..2], &frames("other").1[2..]].concat().concat();
        assert!(matches!(read(&mixed[..]), Err(BackupError::Damaged { .. })));
    }

    #[test]
    fn a_later_format_is_not_called_damage() {
        assert!(matches!(read(&b"rnsback\n\x02\0"[..]), Err(BackupError::Format(2))));
    }
}
