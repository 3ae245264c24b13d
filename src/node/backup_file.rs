//! Backups as files. One appears under its name only once it is verified and synced.

use std::fs::{self, File};
use std::io::{self, BufReader};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use storage::RouteInfo;
use storage::backup::{self, BackupError, BackupHead, Verified};
use storage::files::{Files, SystemFiles};
use storage::runtime::{Runtime, SystemRuntime};

/// Reads and verifies a backup.
pub(crate) fn read(file: &Path) -> Result<(BackupHead, RouteInfo), BackupError> {
    backup::read(BufReader::new(File::open(file)?))
}

/// Refuses a device or a link, such as /dev/stdout, which a rename would replace instead of writing to it.
pub(crate) fn check_destination(file: &Path) -> Result<(), String> {
    if file.as_os_str() == "-" || fs::symlink_metadata(file).is_ok_and(|found| !found.is_file()) {
        return Err(format!(
            "{} is not a regular file; choose a regular file for the backup",
            file.display()
        ));
    }
    Ok(())
}

/// A temporary file next to the destination. It is removed on drop unless it has been stored.
pub(crate) struct PartialFile {
    path: PathBuf,
    pub(crate) file: File,
}

impl PartialFile {
    /// Creates a file whose name begins with `stem`. Only its owner can read it, since a backup has the users' secrets.
    pub(crate) fn create(stem: &Path) -> io::Result<Self> {
        Self::create_with_mode(stem, 0o600)
    }

    pub(crate) fn create_with_mode(stem: &Path, mode: u32) -> io::Result<Self> {
        let path = stem.with_added_extension(format!("{:x}.part", SystemRuntime.random_u64()));
        let file = File::options().append(true).create_new(true).mode(mode).open(&path)?;
        Ok(Self { path, file })
    }

    pub(crate) fn verify(&self) -> Result<Verified, BackupError> {
        backup::verify(BufReader::new(File::open(&self.path)?))
    }

    /// Renames it durably. `destination` must be in the same directory.
    pub(crate) fn store(self, destination: &Path) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.path, destination)?;
        self.path.parent().map_or(Ok(()), |dir| SystemFiles.sync_dir(dir))
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}
