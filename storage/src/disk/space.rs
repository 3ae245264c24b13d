//! Queries the free space of a file system.

use std::io;
use std::path::PathBuf;

/// Free and total space of a file system, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Space available to unprivileged processes.
    pub free_bytes: u64,
    /// Size of the file system.
    pub total_bytes: u64,
}

/// Reports the space on the node's disk. Tests provide their own implementation.
pub trait SpaceSource: Send + Sync + 'static {
    /// Returns the current free and total space.
    ///
    /// # Errors
    /// Fails if the file system cannot be queried.
    fn space(&self) -> io::Result<Space>;
}

/// A [`SpaceSource`] for the file system that contains a path.
#[derive(Debug, Clone)]
pub struct FileSystemSpace {
    path: PathBuf,
}

impl FileSystemSpace {
    /// Creates a source for `path`, which must exist by the time [`SpaceSource::space`] is called.
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        Self { path }
    }
}

impl SpaceSource for FileSystemSpace {
    fn space(&self) -> io::Result<Space> {
        let stat = rustix::fs::statvfs(&self.path).map_err(|errno| {
            let error = io::Error::from(errno);
            let message = format!("cannot query the free space of {}: {error}", self.path.display());
            io::Error::new(error.kind(), message)
        })?;
        Ok(Space {
            free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
            total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_space_and_fails_for_a_missing_path() {
        let directory = tempfile::tempdir().unwrap();
        let space = FileSystemSpace::new(directory.path().to_owned()).space().unwrap();
        assert!(space.total_bytes > 0 && space.free_bytes <= space.total_bytes, "{space:?}");
        let error = FileSystemSpace::new(directory.path().join("gone")).space().unwrap_err();
        assert!(error.to_string().contains("gone"), "{error}");
    }
}
