//! Data directory ownership and permissions. Only the node's user may access its files.

use super::own_files::Kind;
use crate::node::RunError;
use crate::util::advice;
use rustix::io::Errno;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::Path;

/// Permission bits for group and others.
const GROUP_AND_OTHERS: u32 = 0o077;

/// Removes group and other permissions from a node's files. Format 1 does not restrict them. A directory that
/// also leads to other files keeps its mode, or their users would be locked out.
pub(super) fn keep_private(path: &Path) {
    if let Err(error) = restrict(path, Kind::Data) {
        tracing::warn!(path = %path.display(), %error, "failed to restrict permissions; other users may be able to read the data directory");
    }
}

fn restrict(path: &Path, kind: Kind) -> io::Result<()> {
    let metadata = fs::symlink_metadata(path)?;
    // A symlink has no permissions of its own, and its target may be shared.
    if metadata.is_symlink() {
        return Ok(());
    }
    let mode = metadata.permissions().mode();
    if mode & GROUP_AND_OTHERS != 0 && (!metadata.is_dir() || kind.is_unshared(path)?) {
        fs::set_permissions(path, Permissions::from_mode(mode & !GROUP_AND_OTHERS))?;
    }
    if metadata.is_dir() {
        kind.list(path)?.own.iter().try_for_each(|(path, kind)| restrict(path, *kind))?;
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
pub(super) fn explain(path: &Path, source: &io::Error, error: String) -> RunError {
    let visible = path.ancestors().find_map(|part| Some((part, part.metadata().ok()?)));
    let file = visible.filter(|(_, found)| !found.is_dir()).map(|(part, _)| part);
    let advice = match source.kind() {
        _ if let Some(link) = advice::broken_link(path) => link,
        _ if let Some(file) = file => format!("{} is a file: give --data a directory", file.display()),
        ErrorKind::PermissionDenied => {
            let user = rustix::process::geteuid().as_raw();
            match path.metadata().is_ok() {
                true => format!(
                    "it and the node's files in it must belong to the user of this process (uid {user}): change the owner \
                     (chown -R, unless other programs have files there), or use a different --data"
                ),
                false => format!(
                    "the user of this process (uid {user}) may not create or reach it: create it for that user, in a \
                     directory that it may enter, or use a different --data"
                ),
            }
        }
        ErrorKind::ReadOnlyFilesystem => {
            "remount it for writing (systemd: list it in ReadWritePaths=, Docker: mount a \
                                          volume there), or use a different --data"
                .to_owned()
        }
        ErrorKind::NotADirectory => "move the file away that is in the place of a directory".to_owned(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            return RunError::Failed(format!(
                "{error}; free space or inodes on that disk, or raise the quota"
            ));
        }
        _ if Errno::from_io_error(source) == Some(Errno::NOLCK) => {
            "its file system has no locks: use a directory on a local disk".to_owned()
        }
        _ if Errno::from_io_error(source) == Some(Errno::LOOP) => "correct the link".to_owned(),
        _ => return RunError::Failed(error),
    };
    RunError::Refused(format!("data directory {} cannot be used: {error}; {advice}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEGMENT: &str = "log/00000000000000000001.log";

    #[test]
    fn permission_errors_are_refusals_and_disk_errors_are_failures() {
        let dir = tempfile::tempdir().unwrap();
        let explained = |errno: Errno| explain(dir.path(), &errno.into(), "cannot create x".into());
        for (errno, cure) in
            [(Errno::ACCESS, "chown"), (Errno::ROFS, "remount"), (Errno::NOLCK, "local disk")]
        {
            let RunError::Refused(text) = explained(errno) else { panic!("{errno}") };
            assert!(text.contains("cannot create x") && text.contains(cure), "{text}");
            assert_eq!(text.contains("chown"), errno == Errno::ACCESS, "{text}");
        }
        assert!(matches!(explained(Errno::NOSPC), RunError::Failed(text) if text.contains("free space")));
        assert!(matches!(explained(Errno::IO), RunError::Failed(text) if text == "cannot create x"));
    }

    #[test]
    fn permissions_are_restricted_without_following_symlinks() {
        let dir = tempfile::tempdir().unwrap();
        let shared = dir.path().join("shared");
        fs::write(&shared, "").unwrap();
        fs::set_permissions(&shared, Permissions::from_mode(0o644)).unwrap();
        let data = dir.path().join("data");
        fs::create_dir_all(data.join("log")).unwrap();
        fs::write(data.join(SEGMENT), "").unwrap();
        std::os::unix::fs::symlink(&shared, data.join("reserve")).unwrap();
        for (name, mode) in [("", 0o755), ("log", 0o775), (SEGMENT, 0o644)] {
            fs::set_permissions(data.join(name), Permissions::from_mode(mode)).unwrap();
        }
        keep_private(&data);
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(["", "log", SEGMENT].map(|name| mode(&data.join(name))), [0o700, 0o700, 0o600]);
        assert_eq!(mode(&shared), 0o644);
    }
}
