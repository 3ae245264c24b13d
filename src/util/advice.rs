//! Names the cause behind an error of the system, and its cure. The system's own words often mislead: a link to a
//! missing disk gives "File exists".

use super::paths::absolute;
use rustix::io::Errno;
use rustix::process::geteuid;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Quotes a word of an advised command for the shell, if necessary.
pub(crate) fn shell_word(word: &str) -> String {
    // NUL is the only cause of an error.
    shlex::Quoter::new().allow_nul(true).quote(word).unwrap_or_default().into_owned()
}

/// Describes the failure to read a file that the user has named.
pub(crate) fn unreadable(path: &Path, error: &io::Error) -> String {
    let advice = match error.kind() {
        ErrorKind::NotFound => broken_link(path)
            .or_else(|| path.is_relative().then(|| format!("that is {}", absolute(path).display()))),
        ErrorKind::IsADirectory => Some(
            "name a file instead. Docker creates a directory if a mounted file is missing on the host"
                .to_owned(),
        ),
        ErrorKind::PermissionDenied => no_access(path),
        _ => None,
    };
    format!(
        "cannot read {}: {error}{}",
        path.display(),
        advice.map_or_else(String::new, |it| format!("; {it}"))
    )
}

/// Names a link on the way to `path` whose target is missing.
pub(crate) fn broken_link(path: &Path) -> Option<String> {
    // A trailing slash would make the system follow the link.
    let link = path.ancestors().map(|part| part.components().as_path()).find(|part| part.is_symlink())?;
    let target = fs::read_link(link).ok().filter(|_| link.try_exists().is_ok_and(|exists| !exists))?;
    Some(format!(
        "{} is a link to {}, which does not exist: mount or create that, or correct the link",
        link.display(),
        target.display()
    ))
}

fn no_access(path: &Path) -> Option<String> {
    let (user, path) = (geteuid().as_raw(), absolute(path));
    let (visible, found) = path.ancestors().find_map(|part| Some((part, part.metadata().ok()?)))?;
    if visible != path {
        return Some(format!(
            "the user of this process (uid {user}) may not enter the directory {}: allow that, or move the file",
            visible.display()
        ));
    }
    Some(match other_owner(&path) {
        Some(advice) => advice,
        None if found.mode() & 0o400 == 0 && user != 0 => {
            "its owner may not read it: run chmod 600".to_owned()
        }
        None => "a security module such as SELinux may forbid it, or a missing capability".to_owned(),
    })
}

/// Says how to hand over a file that belongs to another user than that of this process. Root needs no such advice.
pub(crate) fn other_owner(path: &Path) -> Option<String> {
    let (user, owner) = (geteuid().as_raw(), path.metadata().ok()?.uid());
    (user != 0 && user != owner).then(|| {
        format!(
            "it belongs to uid {owner}, but this process runs as uid {user}: run `chown {user} {}` as root, or give it \
             a group of that user and mode 640",
            shell_word(&path.to_string_lossy())
        )
    })
}

/// Describes the failure to start a thread.
pub(crate) fn no_thread(error: &io::Error) -> String {
    let advice = match Errno::from_io_error(error) {
        Some(Errno::PERM) => {
            "; a seccomp profile forbids it, as that of Docker 20.10.9 or older does: upgrade Docker, or allow clone3"
        }
        Some(Errno::AGAIN | Errno::NOMEM) => {
            "; raise the limit on threads (`ulimit -u`, systemd: TasksMax=, Docker: --pids-limit) or on address space \
             (`ulimit -v`)"
        }
        _ => "",
    };
    format!("cannot start a thread: {error}{advice}")
}
