//! The seal of a finished snapshot: the name, length and hash of each of its files.
//!
//! When sled opens a corrupt database, it truncates and overwrites everything after the corruption. A
//! snapshot is therefore verified against its seal before sled touches it.

use super::database::io_error;
use super::record::{decode_checked, encode_checked, later_format};
use crate::directory::is_hidden;
use crate::snapshots::SnapshotError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, DirEntry, File};
use std::io::{self, Read, Write};
use std::path::Path;
use std::time::SystemTime;
use twox_hash::XxHash3_128;

const SEAL: &str = "seal";

/// Upper bound on the size of a valid seal.
const SEAL_BYTES_MAX: u64 = 64 << 10;

/// All regular files of a database, sorted by name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Seal {
    files: Vec<SealedFile>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SealedFile {
    name: String,
    bytes: u64,
    /// XXH3, 128 bits.
    hash: u128,
}

impl Seal {
    /// Computes the seal of the directory's current contents.
    pub(super) fn of(directory: &Path) -> Result<Self, SnapshotError> {
        Self::read_files(directory)
            .map_err(|source| io_error("read the files of the snapshot", directory, source))
    }

    fn read_files(directory: &Path) -> io::Result<Self> {
        let mut files = Vec::new();
        for entry in visible_entries(directory)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if !entry.file_type()?.is_file() || name == SEAL {
                continue;
            }
            let (bytes, hash) = hash_file(&entry.path())?;
            files.push(SealedFile { name, bytes, hash });
        }
        files.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(Self { files })
    }

    /// Writes the seal into the directory and syncs it.
    pub(super) fn write(&self, directory: &Path) -> Result<(), SnapshotError> {
        let write = || {
            let bytes = encode_checked("seal", self).map_err(io::Error::other)?;
            let mut file = File::create(directory.join(SEAL))?;
            file.write_all(&bytes)?;
            file.sync_all()?;
            sync_directory(directory)
        };
        write().map_err(|source| io_error("seal the snapshot", directory, source))
    }

    /// Verifies the directory's files against its seal.
    pub(super) fn check(directory: &Path) -> Result<(), SnapshotError> {
        let (sealed, found) = (Self::read(directory)?, Self::of(directory)?);
        let reason = sealed.difference(&found).or_else(|| sealed.addition(&found));
        reason
            .map_or(Ok(()), |reason| Err(SnapshotError::Damaged { directory: directory.to_owned(), reason }))
    }

    /// Returns whether the seal or a sealed file is missing or has changed. An added file destroys nothing.
    pub(super) fn is_broken(directory: &Path) -> io::Result<bool> {
        match Self::read(directory).and_then(|sealed| Ok(sealed.difference(&Self::of(directory)?))) {
            Ok(difference) => Ok(difference.is_some()),
            Err(SnapshotError::Io { source, .. }) => Err(source),
            Err(_) => Ok(true),
        }
    }

    fn read(directory: &Path) -> Result<Self, SnapshotError> {
        let damaged = |reason| SnapshotError::Damaged { directory: directory.to_owned(), reason };
        let mut bytes = Vec::new();
        let file = File::open(directory.join(SEAL));
        match file.and_then(|file| file.take(SEAL_BYTES_MAX).read_to_end(&mut bytes)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(damaged("its seal is missing".to_owned()));
            }
            read => read.map_err(|source| io_error("read the seal", directory, source))?,
        };
        // The seal's format number applies to all files of the snapshot.
        if let Some(found) = later_format(&bytes) {
            return Err(SnapshotError::Format { directory: directory.to_owned(), found });
        }
        decode_checked("seal", &bytes).map_err(damaged)
    }

    /// Describes the first sealed file that does not match.
    fn difference(&self, found: &Self) -> Option<String> {
        // Older releases sealed hidden files too.
        for file in self.files.iter().filter(|file| !is_hidden(&file.name)) {
            let name = &file.name;
            match found.files.iter().find(|other| other.name == *name) {
                None => return Some(format!("file {name} is missing")),
                Some(other) if other.bytes != file.bytes => {
                    return Some(format!("file {name} has {} bytes instead of {}", other.bytes, file.bytes));
                }
                Some(other) if other.hash != file.hash => {
                    return Some(format!("the contents of file {name} have changed"));
                }
                Some(_) => {}
            }
        }
        None
    }

    fn addition(&self, found: &Self) -> Option<String> {
        let foreign = found.files.iter().find(|file| !self.files.iter().any(|own| own.name == file.name));
        foreign.map(|file| format!("unexpected file {}", file.name))
    }
}

/// Each file's name, length and time of last change: cheap to get, and different after any write.
pub(super) type Stamp = BTreeMap<OsString, (u64, SystemTime)>;

pub(super) fn stamp(directory: &Path) -> io::Result<Stamp> {
    let of_file = |entry: io::Result<DirEntry>| {
        let entry = entry?;
        let metadata = entry.metadata()?;
        Ok((entry.file_name(), (metadata.len(), metadata.modified()?)))
    };
    visible_entries(directory)?.map(of_file).collect()
}

/// Syncs a directory and every file in it.
pub(super) fn sync_files(directory: &Path) -> Result<(), SnapshotError> {
    let sync = || {
        for entry in visible_entries(directory)? {
            File::open(entry?.path())?.sync_all()?;
        }
        sync_directory(directory)
    };
    sync().map_err(|source| io_error("sync the snapshot", directory, source))
}

/// Syncs a directory's entries.
pub(super) fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

fn visible_entries(directory: &Path) -> io::Result<impl Iterator<Item = io::Result<DirEntry>>> {
    Ok(fs::read_dir(directory)?
        .filter(|entry| !entry.as_ref().is_ok_and(|entry| is_hidden(entry.file_name()))))
}

fn hash_file(path: &Path) -> io::Result<(u64, u128)> {
    let mut file = File::open(path)?;
    let mut hasher = XxHash3_128::new();
    let mut buffer = vec![0; 256 << 10];
    let mut bytes = 0;
    loop {
        let read = file.read(&mut buffer)?;
        if read == 0 {
            return Ok((bytes, hasher.finish_128()));
        }
        hasher.write(buffer.get(..read).unwrap_or_default());
        bytes += read as u64;
    }
}
