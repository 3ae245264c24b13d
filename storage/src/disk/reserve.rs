//! The reserve file, which holds disk space that the node can release when the disk is full.

use rustix::fs::{FallocateFlags, fallocate};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Space set aside for a full disk: enough to keep voting, to purge, and to open the log and the snapshots.
///
/// The reserve only makes sense on a real disk, so it does not go through the `Files` trait.
#[derive(Debug)]
pub struct ReserveFile {
    path: PathBuf,
    bytes: u64,
    /// Bytes currently allocated on disk.
    held_bytes: u64,
}

impl ReserveFile {
    /// Default size in bytes.
    pub const BYTES: u64 = 64 << 20;

    /// Checks how much of the file is allocated, without creating it. A partial file left by a crash is
    /// counted at its actual size.
    ///
    /// # Errors
    /// Fails if the file's metadata cannot be read.
    pub fn open(path: PathBuf, bytes: u64) -> io::Result<Self> {
        let held_bytes = allocated_bytes(&path).map_err(|error| with_context("stat", &path, error))?;
        Ok(Self { path, bytes, held_bytes: held_bytes.min(bytes) })
    }

    /// Returns the number of bytes needed to bring the reserve to its full size.
    #[must_use]
    pub fn missing_bytes(&self) -> u64 {
        self.bytes - self.held_bytes
    }

    /// Deletes the file to free its space.
    ///
    /// # Errors
    /// Fails if the file cannot be removed.
    pub fn release(&mut self) -> io::Result<()> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(with_context("release", &self.path, error))
            }
            _ => {
                self.held_bytes = 0;
                Ok(())
            }
        }
    }

    /// Allocates the file at its full size.
    ///
    /// # Errors
    /// Fails if there is not enough space, in which case the file is removed.
    pub fn restore(&mut self) -> io::Result<()> {
        if self.missing_bytes() == 0 {
            return Ok(());
        }
        match allocate(&self.path, self.bytes) {
            Ok(()) => {
                self.held_bytes = self.bytes;
                Ok(())
            }
            Err(error) => {
                self.release()?;
                Err(with_context("allocate", &self.path, error))
            }
        }
    }
}

fn allocated_bytes(path: &Path) -> io::Result<u64> {
    match fs::metadata(path) {
        // Count blocks, because a sparse file reserves no space. `st_blocks` is always in 512-byte units.
        Ok(metadata) => Ok(metadata.blocks().saturating_mul(512).min(metadata.len())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(error),
    }
}

fn allocate(path: &Path, bytes: u64) -> io::Result<()> {
    let mut file = File::options().create(true).truncate(false).write(true).open(path)?;
    match fallocate(&file, FallocateFlags::empty(), 0, bytes) {
        Ok(()) => {}
        // Some file systems lack `fallocate`. Fall back to writing zeros.
        Err(rustix::io::Errno::OPNOTSUPP) => {
            let zeros = vec![0; 1 << 20];
            let mut left = bytes;
            while left > 0 {
                let length = left.min(zeros.len() as u64);
                file.write_all(zeros.get(..usize::try_from(length).unwrap_or(0)).unwrap_or_default())?;
                left -= length;
            }
        }
        Err(errno) => return Err(errno.into()),
    }
    file.sync_all()
}

fn with_context(attempt: &str, path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot {attempt} the reserve file {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserve_can_be_released_and_restored_repeatedly() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("reserve");
        let mut reserve = ReserveFile::open(path.clone(), 1 << 20).unwrap();
        assert_eq!(reserve.missing_bytes(), 1 << 20);
        for _ in 0..2 {
            reserve.restore().unwrap();
            assert_eq!(reserve.missing_bytes(), 0);
            assert!(fs::metadata(&path).unwrap().blocks() * 512 >= 1 << 20);
            reserve.release().unwrap();
            assert_eq!(reserve.missing_bytes(), 1 << 20);
            assert!(!path.try_exists().unwrap());
        }
        reserve.release().unwrap();
    }

    #[test]
    fn sparse_file_does_not_count_as_reserved() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("reserve");
        File::create(&path).unwrap().set_len(1 << 20).unwrap();
        let mut reserve = ReserveFile::open(path.clone(), 1 << 20).unwrap();
        assert_eq!(reserve.missing_bytes(), 1 << 20);
        reserve.restore().unwrap();
        assert_eq!(ReserveFile::open(path, 1 << 20).unwrap().missing_bytes(), 0);
    }

    #[test]
    fn failed_allocation_leaves_no_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("reserve");
        let mut reserve = ReserveFile::open(path.clone(), 1 << 50).unwrap();
        let error = reserve.restore().unwrap_err();
        assert!(error.to_string().contains("reserve"), "{error}");
        assert!(!path.try_exists().unwrap());
        assert_eq!(reserve.missing_bytes(), 1 << 50);
    }
}
