//! Data directory ownership and permissions. Only the node's user may access the directory.

use crate::node::RunError;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::Path;
use storage::directory::is_hidden;

/// Permission bits for group and others.
const GROUP_AND_OTHERS: u32 = 0o077;
/// Created by the file system, not by the node.
const LOST_AND_FOUND: &str = "lost+found";

/// Removes group and other permissions from a data directory and its contents. Format 1 does not restrict
/// them.
pub(super) fn keep_private(path: &Path) {
    if let Err(error) = restrict(path) {
        tracing::warn!(path = %path.display(), %error, "failed to restrict permissions; other users may be able to read the data directory");
    }
}

fn restrict(path: &Path) -> io::Result<()> {
    let metadata = fs::symlink_metadata(path)?;
    // A symlink has no permissions of its own, and its target may be shared.
    if metadata.is_symlink() {
        return Ok(());
    }
    let mode = metadata.permissions().mode();
    if mode & GROUP_AND_OTHERS != 0 {
        fs::set_permissions(path, Permissions::from_mode(mode & !GROUP_AND_OTHERS))?;
    }
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            if entry.file_name() != LOST_AND_FOUND && !is_hidden(entry.file_name()) {
                restrict(&entry.path())?;
            }
        }
    }
    Ok(())
}

/// When running as root, recursively changes the owner of `path` to that of `model`. Operators run `restore`
/// and `recover` with sudo, while the node runs as a dedicated user.
pub(crate) fn give_to_owner_of(model: &Path, path: &Path) -> io::Result<()> {
    let owner = fs::metadata(model)?;
    if !rustix::process::geteuid().is_root() || owner.uid() == 0 {
        return Ok(());
    }
    if fs::symlink_metadata(path)?.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| give_to_owner_of(model, &entry?.path()))?;
    }
    lchown(path, Some(owner.uid()), Some(owner.gid()))
}

/// Classifies a file system error. A permission or path problem needs the operator to act; anything else is a
/// disk failure.
pub(super) fn explain(path: &Path, kind: ErrorKind, error: String) -> RunError {
    match kind {
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem | ErrorKind::NotADirectory => {
            let user = rustix::process::geteuid().as_raw();
            RunError::Refused(format!(
                "data directory {} cannot be used: {error}; it and its contents must belong to the user of this process (uid \
                 {user}) and be on a writable file system: change the owner (chown -R), or use a different --data",
                path.display()
            ))
        }
        _ => RunError::Failed(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permission_errors_are_refusals_and_disk_errors_are_failures() {
        let path = Path::new("/var/lib/ns");
        for kind in [ErrorKind::PermissionDenied, ErrorKind::ReadOnlyFilesystem] {
            let RunError::Refused(text) = explain(path, kind, "cannot create x".into()) else { panic!() };
            assert!(
                text.contains("/var/lib/ns") && text.contains("cannot create x") && text.contains("chown"),
                "{text}"
            );
        }
        for kind in [ErrorKind::StorageFull, ErrorKind::Other] {
            assert!(matches!(explain(path, kind, "x".into()), RunError::Failed(text) if text == "x"));
        }
    }

    #[test]
    fn permissions_are_restricted_without_following_symlinks() {
        let dir = tempfile::tempdir().unwrap();
        let shared = dir.path().join("shared");
        fs::write(&shared, "").unwrap();
        fs::set_permissions(&shared, Permissions::from_mode(0o644)).unwrap();
        let data = dir.path().join("data");
        fs::create_dir_all(data.join("log")).unwrap();
        fs::write(data.join("log/1"), "").unwrap();
        std::os::unix::fs::symlink(&shared, data.join("link")).unwrap();
        for (name, mode) in [("", 0o755), ("log", 0o775), ("log/1", 0o644)] {
            fs::set_permissions(data.join(name), Permissions::from_mode(mode)).unwrap();
        }
        keep_private(&data);
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(["", "log", "log/1"].map(|name| mode(&data.join(name))), [0o700, 0o700, 0o600]);
        assert_eq!(mode(&shared), 0o644);
    }
}
