//! A small file system abstraction that lets a simulation cut power, fill the disk and fail any operation.
//!
//! [`SystemFiles`] is the real file system. [`MemoryFiles`] models what a disk retains after a power loss.

mod memory;
mod system;

pub use memory::{Fault, MemoryFiles};
pub use system::SystemFiles;

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The file system operations that the log and the marker need.
pub trait Files: Send + Sync + fmt::Debug + 'static {
    /// Creates a directory and its parents, if missing. Durable after [`Files::sync_dir`] on its parent.
    ///
    /// # Errors
    /// Fails if the directory cannot be created.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;

    /// Returns the names in a directory, sorted.
    ///
    /// # Errors
    /// Returns `NotFound` if the directory is missing, or another error if it cannot be read.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Creates a new, empty file.
    ///
    /// # Errors
    /// Returns `AlreadyExists` if the file exists, or another error if it cannot be created.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// Returns `NotFound` if the file is missing, or another error if it cannot be opened.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Renames a file, replacing any file at `to`. Durable after [`Files::sync_dir`].
    ///
    /// # Errors
    /// Returns any file system error.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Unlinks a file. Open handles can still read it. Durable after [`Files::sync_dir`].
    ///
    /// # Errors
    /// Returns `NotFound` if the file is missing, or any other file system error.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes creations, renames and removals in a directory durable.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Locks a file exclusively, creating it if necessary, until the guard is dropped or the process exits.
    /// Waits up to a second for another holder to release it.
    ///
    /// # Errors
    /// Returns `WouldBlock` if another process holds the lock.
    fn lock(&self, path: &Path) -> io::Result<Lock>;
}

/// A held file lock, released on drop.
pub struct Lock {
    _guard: Box<dyn Send + Sync>,
}

impl Lock {
    /// Wraps a guard that releases the lock when dropped.
    pub fn new(guard: impl Send + Sync + 'static) -> Self {
        Self { _guard: Box::new(guard) }
    }
}

impl fmt::Debug for Lock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lock").finish_non_exhaustive()
    }
}

/// An open file.
pub trait File: Send + Sync + fmt::Debug + 'static {
    /// Writes all of `bytes` at an offset, growing the file as needed.
    ///
    /// # Errors
    /// Fails on a full disk or an I/O error, after writing an unknown number of bytes.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Reads into `buffer` from an offset. Returns the number of bytes read, which is 0 at the end of the
    /// file.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Returns the file size in bytes.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn length(&self) -> io::Result<u64>;

    /// Grows the file to at least `length` bytes and reserves the disk space. New bytes read as zero.
    ///
    /// # Errors
    /// Returns `StorageFull` if there is not enough space, or any other I/O error.
    fn allocate(&self, length: u64) -> io::Result<()>;

    /// Truncates the file, or extends it without reserving space.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn set_length(&self, length: u64) -> io::Result<()>;

    /// Makes the file's contents and length durable (`fdatasync`).
    ///
    /// # Errors
    /// Fails on an I/O error. Data written since the last successful sync may be permanently lost.
    fn sync(&self) -> io::Result<()>;
}

/// Returns whether an error shows that a file, or its end, is no longer there. Other errors may pass.
pub(crate) fn is_gone(error: &io::Error) -> bool {
    use io::ErrorKind::{NotADirectory, NotFound, UnexpectedEof};
    matches!(error.kind(), NotFound | NotADirectory | UnexpectedEof)
}

/// Reads exactly `length` bytes at an offset.
///
/// # Errors
/// Returns `UnexpectedEof` if the file is too short, or any other I/O error.
pub fn read_exact_at(file: &dyn File, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let mut filled = 0;
    while filled < length {
        match file.read_at(&mut bytes[filled..], offset + filled as u64) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(n) => filled += n,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(bytes)
}
