//! Writes a command's output to a file, so that a failure leaves the previous file as it was.

use super::Failure;
use crate::node::backup_file::PartialFile;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

pub(super) fn write(file: &Path, text: &str) -> Result<(), Failure> {
    replace(file, text.as_bytes())
        .map_err(|e| Failure::refused(format!("cannot write {}: {e}", file.display())))
}

/// A file that exists keeps its permissions, and a link stays a link.
pub(crate) fn replace(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let former = crate::util::paths::find(file)?;
    // A pipe or a device has nothing to lose.
    if former.as_ref().is_some_and(|former| !former.is_file()) {
        return fs::write(file, bytes);
    }
    let file = if former.is_some() { file.canonicalize()? } else { file.to_owned() };
    let mut partial = PartialFile::create_with_mode(&file, if former.is_some() { 0o600 } else { 0o666 })?;
    if let Some(former) = former {
        // Only root may keep another user as the owner.
        drop(fchown(&partial.file, Some(former.uid()), Some(former.gid())));
        partial.file.set_permissions(former.permissions())?;
    }
    partial.file.write_all(bytes)?;
    partial.store(&file)
}
